package console

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// maxPackedProtoBytes bounds the parameter "protos". Uploaded files are kept in the page's address, because the next request may
// go to another gateway.
const maxPackedProtoBytes = 16 << 10

// decoding is the user's choice of decoders for keys and values. It may include messages of .proto files that the user has uploaded.
// Those are packed into the page's address: stripped of comments, compressed, and in base64.
type decoding struct {
	browse.Decoders
	// Names are the decoders on offer.
	Names []string
	// Protos are the packed .proto files, and Query passes the whole choice on to another page.
	Protos string
	Query  template.URL
	err    error
}

func (r *request) decoding() decoding {
	d := decoding{Names: browse.DecoderNames()}
	var protos *browse.Protos
	if packed := r.FormValue("protos"); packed != "" {
		files, err := unpackProtos(packed)
		if err == nil {
			protos, err = browse.CompileProtos(r.Context(), files)
		}
		if err != nil {
			d.err = badInput("The .proto files in this address cannot be read (%v). Choose them again.", err)
			return d
		}
		d.Names = append(d.Names, protos.Messages()...)
		d.Protos = packed
	}
	var keyErr, valueErr error
	d.Key, keyErr = browse.NewDecoder(r.FormValue("key-as"), protos)
	d.Value, valueErr = browse.NewDecoder(r.FormValue("value-as"), protos)
	d.err = errors.Join(keyErr, valueErr)
	if d.Chosen() {
		choice := url.Values{}
		for _, name := range []string{"key-as", "value-as", "protos"} {
			if value := r.FormValue(name); value != "" {
				choice.Set(name, value)
			}
		}
		d.Query = template.URL("?" + choice.Encode()) //nolint:gosec // It is encoded.
	}
	return d
}

// uploadProtos returns to the search with the files in its address.
func uploadProtos(r *request, t *kafkaadmin.Topic, form *page) (*page, error) {
	return r.submit(form, func() (*page, error) {
		files, err := r.uploadedFiles()
		if err != nil {
			return nil, badInput("Cannot read the files: %v.", err)
		}
		protos, err := browse.CompileProtos(r.Context(), files)
		if err != nil {
			return nil, badInput("Cannot use the files: %v.", err)
		}
		packed := packProtos(files)
		messages := protos.Messages()
		if len(messages) == 0 {
			return nil, badInput("The files define no message.")
		}
		if len(packed) > maxPackedProtoBytes {
			return nil, badInput("Compressed and without comments the files have %s, and an address has room for %s. Choose only those that the message needs, or use chancery consume.",
				formatBytes(len(packed)), formatBytes(maxPackedProtoBytes))
		}
		stillKnown := func(param string) string {
			if name := r.FormValue(param); name != "auto" && slices.Contains(append(browse.DecoderNames(), messages...), name) {
				return name
			}
			return ""
		}
		value := stillKnown("value-as")
		notice := fmt.Sprintf("The files define %s. Choose one for keys or values.", plural(len(messages), "message"))
		if len(messages) == 1 {
			value = messages[0]
			notice = "Values are decoded as " + clip(messages[0], 200) + "."
		}
		return &page{redirect: topicPath(t.Name) + "/records" + r.query("protos", packed, "key-as", stillKnown("key-as"), "value-as", value), Notice: notice}, nil
	})
}

// uploadedFiles reads the parts itself, because ParseMultipartForm may write them to the disk.
func (r *request) uploadedFiles() (map[string]string, error) {
	parts, err := r.MultipartReader()
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) {
			return files, nil
		} else if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(part)
		if err != nil {
			return nil, err
		}
		if _, twice := files[part.FileName()]; twice {
			return nil, fmt.Errorf("two of them are called %.100q", part.FileName())
		}
		if part.FileName() != "" {
			files[part.FileName()] = string(text)
		}
	}
}

// protoFiller matches runs of comments and white space. It matches strings too, so that what is in them stays.
var protoFiller = regexp.MustCompile(`(?s)("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')|(?:\s|//[^\n]*|/\*.*?\*/)+`)

func packProtos(files map[string]string) string {
	bare := map[string]string{}
	for name, text := range files {
		bare[name] = protoFiller.ReplaceAllString(text, "$1 ")
	}
	// None of these can fail with a valid level, strings and a buffer.
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestCompression)
	_ = json.NewEncoder(w).Encode(bare)
	_ = w.Close()
	return base64.RawURLEncoding.EncodeToString(packed.Bytes())
}

func unpackProtos(packed string) (files map[string]string, err error) {
	if len(packed) > maxPackedProtoBytes {
		return nil, fmt.Errorf("more than %s", formatBytes(maxPackedProtoBytes))
	}
	text := flate.NewReader(base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(packed)))
	err = json.NewDecoder(io.LimitReader(text, 2*browse.MaxProtoBytes)).Decode(&files)
	return files, err
}
