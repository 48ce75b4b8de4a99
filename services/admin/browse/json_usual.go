package browse

import (
	"encoding/base64"
	"errors"
	"strconv"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// This file reads a record's fields from JSON that is spelled as AppendJSON spells it, in any order and layout. That takes a quarter of
// the time of decodeFields, which defines what a line means, and gets each line that is declined here.

var errUnusual = errors.New("not spelled as usual")

// usualFields reports false for a line that has a mistake, a name in capitals, or anything else that AppendJSON never writes.
func usualFields(line []byte) (*jsonFields, bool) {
	u := &usualReader{fields: jsonFields{Value: missingValue{}}}
	err := jsonv2.Unmarshal(line, u, jsontext.AllowDuplicateNames(true))
	return &u.fields, err == nil
}

// usualReader keeps its first error, after which it reads nothing.
type usualReader struct {
	fields jsonFields
	in     *jsontext.Decoder
	err    error
}

func (u *usualReader) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	u.in = in
	j := &u.fields
	for u.token('{'); u.before('}'); {
		switch string(u.value('"')) {
		case `"topic"`:
			j.Topic = string(u.text())
		case `"partition"`:
			j.Partition = new(int32(u.integer(32)))
		case `"offset"`:
			u.integer(64)
		case `"timestamp"`:
			j.Timestamp = new(u.integer(64))
		case `"key"`:
			j.Key = u.bytes()
		case `"value"`:
			j.Value = u.bytes()
		case `"headers"`:
			u.require(j.Headers == nil)
			for u.token('['); u.before(']'); {
				j.Headers = append(j.Headers, u.header())
			}
		case `"transaction"`:
			u.value('"')
		case `"decoded_key"`, `"decoded_value"`:
			u.value(in.PeekKind())
		default:
			u.require(false)
		}
	}
	return u.err
}

func (u *usualReader) header() (h jsonHeader) {
	for u.token('{'); u.before('}'); {
		switch string(u.value('"')) {
		case `"key"`:
			h.Key = u.bytes()
		case `"value"`:
			h.Value = u.bytes()
		default:
			u.require(false)
		}
	}
	return h
}

// bytes returns nil for null, and otherwise a []byte.
func (u *usualReader) bytes() any {
	switch u.in.PeekKind() {
	case 'n':
		u.token('n')
		return nil
	case '{':
		u.token('{')
		u.require(string(u.value('"')) == `"base64"`)
		b, err := base64.StdEncoding.AppendDecode([]byte{}, u.text())
		u.require(err == nil)
		u.token('}')
		return b
	default:
		return u.text()
	}
}

// text has no spare capacity, since its record may be held back for long.
func (u *usualReader) text() []byte {
	var scratch [scratchBytes]byte
	b, err := jsontext.AppendUnquote(scratch[:0], u.value('"'))
	u.require(err == nil)
	return append([]byte{}, b...)
}

func (u *usualReader) integer(bits int) int64 {
	n, err := strconv.ParseInt(string(u.value('0')), 10, bits)
	u.require(err == nil)
	return n
}

// before reports whether something precedes a closing bracket. If not, it reads the bracket.
func (u *usualReader) before(bracket jsontext.Kind) bool {
	if u.in.PeekKind() != bracket {
		return u.err == nil
	}
	u.token(bracket)
	return false
}

func (u *usualReader) token(kind jsontext.Kind) {
	if u.err == nil {
		token, err := u.in.ReadToken()
		u.require(err == nil && token.Kind() == kind)
	}
}

// value returns the text of the next value, which is valid until the next read.
func (u *usualReader) value(kind jsontext.Kind) []byte {
	if u.err != nil {
		return nil
	}
	value, err := u.in.ReadValue()
	u.require(err == nil && value.Kind() == kind)
	return value
}

func (u *usualReader) require(usual bool) {
	if !usual {
		u.err = errUnusual
	}
}
