package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// The headers in which Confluent's serializers can name the schema, in place of a prefix.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// ErrUnframed marks a key or value that names no schema.
var ErrUnframed = errors.New("it names no schema: expected a zero byte and the schema's id first, as a registry's serializers write them")

// ID is how a record names its schema: by number or by GUID.
type ID struct {
	Number int32
	// GUID is in lower case, with hyphens.
	GUID string
}

func (id ID) String() string {
	if id.GUID != "" {
		return id.GUID
	}
	return strconv.Itoa(int(id.Number))
}

// Frame returns the prefix that names a schema.
func Frame(id int32) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(id)) }

// Unframe splits a key or value into its schema's id and the payload. The header is the value of the record's last KeyHeader or
// ValueHeader, and takes precedence unless it is empty. A payload of Protobuf starts with the path to its message.
func Unframe(data, header []byte) (id ID, payload []byte, err error) {
	b := data
	if len(header) > 0 {
		b = header
	}
	switch {
	case len(b) >= 5 && b[0] == 0 && int32(binary.BigEndian.Uint32(b[1:])) > 0:
		id.Number = int32(binary.BigEndian.Uint32(b[1:]))
		payload = b[5:]
	case len(b) >= 17 && b[0] == 1:
		id.GUID = fmt.Sprintf("%x-%x-%x-%x-%x", b[1:5], b[5:7], b[7:9], b[9:11], b[11:17])
		payload = b[17:]
	default:
		return ID{}, nil, ErrUnframed
	}
	switch {
	case len(header) == 0:
		return id, payload, nil
	case len(payload) == 0:
		return id, data, nil
	}
	return id, slices.Concat(payload, data), nil
}

// MessagePath splits a payload of Protobuf. The path has the message's index in the file, and in each message that it is nested in.
func MessagePath(payload []byte) (path []int, rest []byte, err error) {
	count, n := binary.Varint(payload)
	for n > 0 && count <= MaxNesting && int64(len(path)) < count {
		var index int64
		payload = payload[n:]
		index, n = binary.Varint(payload)
		path = append(path, int(index))
	}
	if n <= 0 || int64(len(path)) != count {
		return nil, nil, errors.New("the record does not say which message it is")
	}
	if count == 0 { // The first message is an empty path.
		path = []int{0}
	}
	return path, payload[n:], nil
}

// AppendMessagePath is the reverse of MessagePath.
func AppendMessagePath(dst []byte, path []int) []byte {
	if slices.Equal(path, []int{0}) {
		path = nil
	}
	dst = binary.AppendVarint(dst, int64(len(path)))
	for _, index := range path {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}
