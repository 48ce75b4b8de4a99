package browse

import (
	"bytes"
	"encoding/hex"
	"slices"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// Format is what a key, value or header turned out to be.
type Format string

// The formats. Hex is everything that is none of the others.
const (
	Null       Format = "null"
	Text       Format = "text"
	Hex        Format = "hex"
	JSON       Format = "json"
	Avro       Format = "avro"
	Protobuf   Format = "protobuf"
	JSONSchema Format = "json-schema"
	Internal   Format = "internal"
	Number     Format = "number"
	UUID       Format = "uuid"
)

// Decoded is a key, value or header in readable form.
type Decoded struct {
	Format Format
	// Text is JSON if Structured. Pass it through Escape before showing it.
	Text string
	// SchemaID or SchemaGUID is set if a schema registry was asked.
	SchemaID   int32
	SchemaGUID string
	// Err says why the bytes could not be decoded with the schema that they name, or with the chosen decoder.
	Err error

	// compact is Text without its layout, if that came as a by-product of telling the format.
	compact string
}

// Structured reports whether Text is JSON.
func (d Decoded) Structured() bool {
	return d.Format != Null && d.Format != Text && d.Format != Hex && d.Format != UUID
}

// Decode tells the format of bytes by their look. Only objects and arrays count as JSON, so the key 42 is text.
func Decode(b []byte) Decoded {
	switch {
	case b == nil:
		return Decoded{Format: Null}
	case !isText(b):
		return asHex(b)
	case opensBracket(b):
		var scratch [scratchBytes]byte
		if compact, err := appendCompact(scratch[:0], b); err == nil {
			return asJSON(b, compact)
		}
	}
	return Decoded{Format: Text, Text: string(b)}
}

func opensBracket(b []byte) bool {
	b = bytes.TrimSpace(b)
	return len(b) > 0 && (b[0] == '{' || b[0] == '[')
}

// scratchBytes is the size of a buffer on the stack, which spares small records an allocation.
const scratchBytes = 1024

// appendCompact appends JSON without its layout, and changes nothing else. It fails for the same texts as encoding/json.
func appendCompact(dst, text []byte) ([]byte, error) {
	return jsontext.AppendFormat(dst, text, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
}

func asJSON(b, compact []byte) Decoded {
	d := Decoded{Format: JSON, Text: unescapeJSON(string(b))}
	d.compact = d.Text
	if len(compact) < len(b) {
		d.compact = unescapeJSON(string(compact))
	}
	return d
}

// AppendLine appends the text as one line that is safe for a terminal. JSON stays valid.
func (d Decoded) AppendLine(dst []byte) []byte {
	switch {
	case d.Format == Null:
		return append(dst, "null"...)
	case d.Format == Hex:
		return append(append(dst, "0x"...), d.Text...)
	case d.compact != "":
		return AppendSafeJSON(dst, []byte(d.compact))
	case d.Structured():
		var scratch [scratchBytes]byte
		if compact, err := appendCompact(scratch[:0], []byte(d.Text)); err == nil {
			return AppendSafeJSON(dst, compact)
		}
	}
	return append(dst, Escape(d.Text)...)
}

func asHex(b []byte) Decoded { return Decoded{Format: Hex, Text: hex.EncodeToString(b)} }

// isText excludes the lowest control characters, because small binary integers are valid UTF-8.
func isText(b []byte) bool {
	b = b[PrintablePrefix(b):]
	return !slices.ContainsFunc(b, func(c byte) bool { return c < '\a' }) && utf8.Valid(b)
}
