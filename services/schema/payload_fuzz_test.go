package schema

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

func FuzzFraming(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x07\x04\x02\x04rest"), []byte(nil))
	f.Add([]byte("rest"), []byte("\x010123456789abcdef\x00"))
	f.Fuzz(func(t *testing.T, data, header []byte) {
		id, payload, err := Unframe(data, header)
		if err != nil {
			return
		}
		if whole := slices.Concat(header, data); id.GUID == "" && !bytes.Equal(append(Frame(id.Number), payload...), whole) {
			t.Errorf("%q: got id %s and %q, want the same bytes together", whole, id, payload)
		}
		if path, rest, err := MessagePath(payload); err == nil {
			if again, same, _ := MessagePath(append(AppendMessagePath(nil, path), rest...)); !slices.Equal(again, path) || !bytes.Equal(same, rest) {
				t.Errorf("got %v and %q, want %v and %q", again, same, path, rest)
			}
		}
	})
}

// FuzzCheckAvro wants a payload that passes to be exactly one value.
func FuzzCheckAvro(f *testing.F) {
	s := parse(f, Avro, record(`{"name":"u","type":["null","R","double",{"type":"enum","name":"E","symbols":["A"]}]},
		{"name":"a","type":{"type":"array","items":"boolean"}},{"name":"m","type":{"type":"map","values":"int"}},
		{"name":"f","type":{"type":"fixed","name":"F","size":2}},{"name":"s","type":"string"}`))
	f.Add([]byte("\x06\x00\x01\x02\x01\x00\x02\x02k\x0e\x00ff\x02s"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if s.Check(payload) == nil && (s.Check(payload[:len(payload)-1]) == nil || s.Check(append(slices.Clip(payload), 0)) == nil) {
			t.Errorf("%q also passes with a byte less or more, want those refused", payload)
		}
	})
}

// FuzzCheckProtobuf wants a payload that passes to be readable for a consumer.
func FuzzCheckProtobuf(f *testing.F) {
	s := parse(f, Protobuf, proto3(`repeated sint64 n = 1; map<string, M> m = 2; oneof o { string s = 3; M inner = 4; } repeated fixed32 f = 5;`))
	f.Add([]byte("\x00\x0a\x02\x01\x02\x12\x05\x0a\x01k\x12\x00\x22\x03\x1a\x01s\x2d1234"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if s.Check(payload) != nil {
			return
		}
		message, rest, err := Message(s.Protobuf(), payload)
		if err == nil {
			err = proto.Unmarshal(rest, dynamicpb.NewMessage(message))
		}
		if err != nil {
			t.Errorf("%q passes, and the library says: %v", payload, err)
		}
	})
}
