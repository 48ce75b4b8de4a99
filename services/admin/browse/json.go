package browse

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// AppendJSON appends a record as one line of JSON, without the line end, from which ParseJSON restores every byte. What only a
// schema makes readable is added as decoded_key and decoded_value.
func (r *Record) AppendJSON(ctx context.Context, dst []byte) []byte {
	dst = appendBytes(append(dst, `{"topic":`...), []byte(r.Topic))
	dst = strconv.AppendInt(append(dst, `,"partition":`...), int64(r.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), r.Offset, 10)
	dst = strconv.AppendInt(append(dst, `,"timestamp":`...), r.Timestamp.UnixMilli(), 10)
	dst = appendBytes(append(dst, `,"key":`...), r.Key)
	dst = appendBytes(append(dst, `,"value":`...), r.Value)
	dst = append(dst, `,"headers":[`...)
	for i, h := range r.Headers {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendBytes(append(dst, `{"key":`...), []byte(h.Key))
		dst = append(appendBytes(append(dst, `,"value":`...), h.Value), '}')
	}
	dst = append(dst, ']')
	if r.Transaction != Committed {
		dst = appendString(append(dst, `,"transaction":`...), string(r.Transaction))
	}
	if r.Decodes() {
		dst = appendDecoded(dst, `,"decoded_key":`, r.DecodedKey(ctx))
		dst = appendDecoded(dst, `,"decoded_value":`, r.DecodedValue(ctx))
	}
	return append(dst, '}')
}

func appendDecoded(dst []byte, name string, d Decoded) []byte {
	if d.Format == UUID {
		return appendString(append(dst, name...), d.Text)
	}
	if !d.Structured() || d.Format == JSON {
		return dst
	}
	return AppendSafeJSON(append(dst, name...), []byte(d.Text))
}

func appendBytes(dst, b []byte) []byte {
	switch {
	case b == nil:
		return append(dst, "null"...)
	case !isText(b):
		return append(base64.StdEncoding.AppendEncode(append(dst, `{"base64":"`...), b), `"}`...)
	}
	return appendQuoted(dst, b)
}

// appendString appends text as a string of JSON, in which U+FFFD replaces what is not UTF-8.
func appendString(dst []byte, text string) []byte {
	return appendQuoted(dst, []byte(strings.ToValidUTF8(text, "\uFFFD")))
}

func appendQuoted(dst, b []byte) []byte {
	dst = append(dst, '"')
	start := 0
	ascii := true
	flush := func(end int) {
		if ascii {
			dst = append(dst, b[start:end]...)
		} else {
			dst = AppendSafeJSON(dst, b[start:end])
		}
		start = end + 1
		ascii = true
	}
	for i, c := range b {
		switch {
		case c == '"', c == '\\':
			flush(i)
			dst = append(dst, '\\', c)
		case c == '\n':
			flush(i)
			dst = append(dst, `\n`...)
		case c < ' ':
			flush(i)
			dst = fmt.Appendf(dst, `\u%04x`, c)
		case c >= unicode.MaxASCII:
			ascii = false
		}
	}
	flush(len(b))
	return append(dst, '"')
}

// AnyPartition is the partition of a parsed record that names none.
const AnyPartition = -1

// ParseJSON reads what AppendJSON or kcat -J wrote.
// Every field is optional but the value; offset, transaction and decoded fields are ignored.
func ParseJSON(line []byte) (*kgo.Record, error) {
	if FromKcat(line) {
		return parseKcat(line)
	}
	j, ok := usualFields(line)
	if ok {
		return j.record()
	}
	j, err := decodeFields(line)
	if err != nil {
		return nil, err
	}
	return j.record()
}

// jsonFields are the fields of a line. Keys and values are in a form that parseBytes takes.
type jsonFields struct {
	Topic             string
	Transaction       Outcome
	Partition         *int32
	Offset, Timestamp *int64
	Key, Value        any
	Headers           []jsonHeader
	DecodedKey        json.RawMessage `json:"decoded_key"`
	DecodedValue      json.RawMessage `json:"decoded_value"`
}

type jsonHeader struct{ Key, Value any }

// missingValue tells a line without a value from one whose value is null.
type missingValue struct{}

func decodeFields(line []byte) (*jsonFields, error) {
	if !utf8.Valid(line) {
		return nil, errors.New(`not UTF-8: write other bytes as {"base64": "..."}`)
	}
	j := &jsonFields{Value: missingValue{}}
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	err := d.Decode(j)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := strings.ToLower(wrong.Field)
		if field == "partition" || field == "offset" || field == "timestamp" {
			return nil, fmt.Errorf("%s: unexpected %s: expected a whole number, without quotes or a point", field, wrong.Value)
		}
		err = fmt.Errorf("unexpected %s at byte %d", wrong.Value, wrong.Offset)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf(`%w: expected one object a line, such as {"key":"k","value":"v","headers":[{"key":"h","value":"x"}]}`, err)
	case len(bytes.TrimSpace(line[d.InputOffset():])) > 0:
		return nil, errors.New("text after the record: expected one object a line")
	}
	return j, nil
}

func (j *jsonFields) record() (_ *kgo.Record, err error) {
	switch {
	case j.Value == missingValue{}:
		return nil, errors.New(`no "value": a tombstone is "value": null`)
	case j.Timestamp != nil && (*j.Timestamp > kafkaadmin.MaxTimestampMs || *j.Timestamp < -kafkaadmin.MaxTimestampMs):
		return nil, fmt.Errorf("timestamp %d: expected Unix milliseconds before the year 2262, or none for the current time", *j.Timestamp)
	case j.Partition != nil && *j.Partition < 0:
		return nil, fmt.Errorf("partition %d: expected 0 or more", *j.Partition)
	}
	field := func(name string, v any) []byte {
		b, ok := parseBytes(v)
		if !ok {
			err = fmt.Errorf(`%s: expected a string, null or {"base64": "..."}`, name)
		}
		return b
	}
	r := &kgo.Record{Topic: j.Topic, Partition: AnyPartition, Key: field("key", j.Key), Value: field("value", j.Value)}
	for _, h := range j.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(field("header key", h.Key)), Value: field("header value", h.Value)})
	}
	if j.Partition != nil {
		r.Partition = *j.Partition
	}
	if j.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	return r, err
}

func parseBytes(v any) ([]byte, bool) {
	switch v := v.(type) {
	case []byte:
		return v, true
	case string:
		return []byte(v), true
	case map[string]any:
		text, ok := v["base64"].(string)
		b, err := base64.StdEncoding.DecodeString(text)
		return b, ok && len(v) == 1 && err == nil
	}
	return nil, v == nil
}
