package records

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The values of --input, beside formatJSON and formatRaw.
const (
	inputAuto  = "auto"
	inputLines = "lines"
)

// maxInputBytes bounds one line, or all input of --input raw.
const maxInputBytes = 128 << 20

// recordReader turns the input of 'chancery produce' into records. With --input lines each line is a value, with json each line is a
// record as 'consume -o json' prints it, and with raw all input is one value. With auto, the first line decides between lines and json.
type recordReader struct {
	replayFlags
	schemas             schemaFlags
	input, keySeparator string
	key                 []byte
	headers             []kgo.RecordHeader
	partition           int32
	tombstone           bool
	// topic is the stored name of the topic that gets the records. With anyTenant, their lines may name another tenant's.
	topic     string
	anyTenant bool
	// detected is what the first line of automatic input looked like.
	detected string
}

// pieces calls each with every line, or with all of raw input. A line that a read error cut short is never passed on.
func (p *recordReader) pieces(in io.Reader, each func([]byte) error) (err error) {
	lines := p.input != formatRaw
	if lines {
		in, err = crLines(config.UTF8(in))
		if err != nil {
			return err
		}
	}
	r := bufio.NewReaderSize(in, 64<<10)
	for piece := []byte{}; ; {
		part, err := r.ReadSlice('\n')
		piece = append(piece, part...)
		end := errors.Is(err, io.EOF)
		switch {
		case len(piece) > maxInputBytes:
			return fmt.Errorf("a record's input is longer than %s", phrase.SizeCell(int64(maxInputBytes)))
		case errors.Is(err, bufio.ErrBufferFull), err == nil && !lines:
			continue
		case err != nil && !end:
			return err
		case lines && len(piece) == 0:
			return nil
		case p.input == inputAuto && !end && bytes.IndexByte(piece, 0) >= 0:
			return errors.New("the input is not text: choose --input raw to send it as one record, or --input lines to split it at its line ends")
		case lines:
			// Files that were joined with cat keep their byte order marks.
			piece = bytes.TrimSuffix(bytes.TrimSuffix(bytes.TrimPrefix(piece, []byte("\ufeff")), []byte("\n")), []byte("\r"))
		}
		if err := each(piece); err != nil || end {
			return err
		}
		piece = []byte{}
	}
}

// crLines reads input whose lines end in CR alone as if they ended in LF. Input counts as such if its first MiB has a CR and no LF.
func crLines(in io.Reader) (io.Reader, error) {
	const probeBytes = 1 << 20
	r := bufio.NewReader(in)
	var first []byte
	for err := bufio.ErrBufferFull; errors.Is(err, bufio.ErrBufferFull) && len(first) < probeBytes; {
		var part []byte
		part, err = r.ReadSlice('\n')
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
		first = append(first, part...)
	}
	all := io.MultiReader(bytes.NewReader(first), r)
	if bytes.ContainsAny(first, "\n\x00") || !bytes.Contains(first, []byte("\r")) {
		return all, nil
	}
	return crReader{all}, nil
}

type crReader struct{ io.Reader }

func (c crReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	for i, b := range p[:n] {
		if b == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// record turns a piece of input into a record, applies the flags to it, and takes ownership of the piece. It returns nil for an empty
// line of automatic or JSON input, which editors and Enter add by accident. It is safe for concurrent use once detect has seen the piece.
func (p *recordReader) record(piece []byte) (r *kgo.Record, err error) {
	if len(piece) == 0 && p.input == inputAuto {
		return nil, nil
	}
	if p.detected == inputLines && nearlyFromConsume(piece) {
		return nil, errors.New("this looks like edited output of consume: choose --input json, or --input lines to send the line as a value")
	}
	r = &kgo.Record{Value: piece, Partition: browse.AnyPartition}
	if p.isJSON() {
		if len(bytes.TrimSpace(piece)) == 0 {
			return nil, nil
		}
		r, err = browse.ParseJSON(p.schemas.quoteDecoded(piece))
		if err == nil {
			err = p.checkTenant(r.Topic)
		}
		if err != nil {
			return nil, err
		}
	} else if p.keySeparator != "" {
		var found bool
		r.Key, r.Value, found = bytes.Cut(piece, []byte(p.keySeparator))
		if !found {
			return nil, fmt.Errorf("no key separator %q", p.keySeparator)
		}
	}
	if p.key != nil {
		r.Key = p.key
	}
	if p.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	if p.repartition || p.partition != browse.AnyPartition {
		r.Topic = ""
		r.Partition = p.partition
	}
	if p.timestamps == timestampsNow {
		r.Timestamp = time.Time{}
	}
	r.Headers = append(r.Headers, p.headers...)
	return r, p.schemas.encode(r)
}

func (p *recordReader) isJSON() bool {
	return p.input == output.FormatJSON || p.detected == output.FormatJSON
}

// checkTenant refuses a line that was read from a topic of another tenant. One file can have the records of all tenants, and many
// of those have topics of the same name.
func (p *recordReader) checkTenant(origin string) error {
	if owner := tenant.PrefixOf(origin); owner != "" && owner != tenant.PrefixOf(p.topic) && !p.anyTenant {
		return fmt.Errorf("the record is from topic %q, whose tenant is not known to own %q: select other lines, or add --any-tenant", origin, p.topic)
	}
	return nil
}

// detect settles the format of automatic input at its first line that is not empty, and refuses what was probably not meant to be sent
// line by line.
func (p *recordReader) detect(line []byte) error {
	if p.input != inputAuto || p.detected != "" || len(line) == 0 {
		return nil
	}
	p.detected = inputLines
	switch first := string(bytes.TrimSpace(line)); {
	case fromConsume(line):
		p.detected = output.FormatJSON
	case browse.FromKcat(line):
		return errors.New("this looks like a dump of kcat -J: choose --input json to send the records in it, or --input lines to send each line as a value")
	case first == "{" || first == "[":
		return errors.New("this looks like JSON over several lines: put each record on one line (jq -c), or choose --input raw or --input lines")
	}
	return nil
}

// fromConsume tells the output of consume -o json from a value that happens to be JSON, by having all its fields.
func fromConsume(line []byte) bool {
	var object map[string]json.RawMessage
	fields := []string{"topic", "partition", "offset", "timestamp", "key", "value", "headers"}
	return json.Unmarshal(line, &object) == nil && present(object, fields...) == len(fields)
}

func present(object map[string]json.RawMessage, fields ...string) int {
	return len(lists.Filter(fields, func(field string) bool { return object[field] != nil }))
}

// nearlyFromConsume reports whether a line is more likely a whole record than a value: it has "value" and another of consume's
// fields, and no field of its own. Only "value" and "timestamp" could be a measurement. A line that is cut short counts too.
func nearlyFromConsume(line []byte) bool {
	line = bytes.TrimSpace(line)
	if !bytes.HasPrefix(line, []byte("{")) || !bytes.Contains(line, []byte(`"value"`)) {
		return false
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(line, &object) != nil {
		return bytes.HasPrefix(line, []byte(`{"topic":`)) && bytes.Contains(line, []byte(`"partition":`)) || bytes.Contains(line, []byte(`,"headers":[`))
	}
	has := func(fields ...string) int { return present(object, fields...) }
	telling := has("topic", "partition", "offset", "key", "headers")
	return has("value") == 1 && (telling >= 3 || telling > 0 && telling+has("value", "timestamp", "decoded_key", "decoded_value") == len(object))
}
