package browse

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/schema"
)

func testProtos(t testing.TB) *Protos {
	p, err := CompileProtos(t.Context(), map[string]string{
		"order.proto": `syntax = "proto3"; package shop; import "shop/item.proto"; import "google/protobuf/struct.proto";
			message Order { string z = 1; repeated Item items = 2; google.protobuf.Struct more = 3; } // {{{`,
		"item.proto": `syntax = "proto3"; package shop; message Item { uint64 id = 1; }`,
	})
	check(t, err)
	return p
}

func TestChosenDecoders(t *testing.T) {
	protos := testProtos(t)
	for _, c := range []struct{ name, bytes, want, failure string }{
		{"auto", `["\u00fc\ud83d\ude00 \u202e\u001b\u0022\\u00fc\ud83d"]`, `["ü😀 \u202e\u001b\u0022\\u00fc\ud83d"]`, ""},
		{"text", "\x00\xff", "\x00\xff", ""}, {"hex", "ab", "6162", ""}, {"json", "42", "42", ""}, {"json", "{", "{", "not json"},
		{"int16", "\xff\xfe", "-2", ""}, {"int32", "\x00\x00\x01\x00", "256", ""}, {"int32", "abc", "abc", "expected 4 bytes"},
		{"int64", "\x7f\xff\xff\xff\xff\xff\xff\xff", "9223372036854775807", ""},
		{"float", "\x3d\xcc\xcc\xcd", "0.1", ""}, {"double", "\x7f\xf0\x00\x00\x00\x00\x00\x00", `"+Inf"`, ""},
		{"uuid", testGUID, "30313233-3435-3637-3839-616263646566", ""}, {"uuid", "x", "x", "not uuid"},
		{"Order", "\x0a\x01a\x12\x02\x08\x07", `{"z":"a","items":[{"id":7}]}`, ""},
		{"shop.Item", idPrefix + "\x09\x00\x08\x07", `{"id":7}`, ""},
		{"Item", "\x10\x07", "\x10\x07", "none of the record's fields"},
	} {
		d, err := NewDecoder(c.name, protos)
		check(t, err)
		r := NewRecord(&kgo.Record{Value: []byte(c.bytes)}, nil).With(Decoders{d, d})
		got := r.DecodedValue(t.Context())
		if got.Text != c.want || (got.Err != nil) != (c.failure != "") || got.Err != nil && !strings.Contains(got.Err.Error(), c.failure) {
			t.Errorf("%s %q: got %+v, want %q, %q", c.name, c.bytes, got, c.want, c.failure)
		}
		if key := r.DecodedKey(t.Context()); key.Format != Null || key.Err != nil {
			t.Errorf("%s: null became %+v", c.name, key)
		}
	}
}

func TestCompileProtosRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"syntax = \"proto3\";\nmessage A { B b = 1; }": "a.proto:2:13",
		`import "decoder.go";`:                         `"decoder.go" is missing`,
		strings.Repeat("message A {", 90_000):          "nested more than",
		strings.Repeat(" ", MaxProtoBytes+1):           "at most",
	} {
		if _, err := CompileProtos(t.Context(), map[string]string{"a.proto": text}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", text, err, want)
		}
	}
}

func FuzzChosenDecoders(f *testing.F) {
	protos := testProtos(f)
	f.Add([]byte(`{"\u00fc":"\ud83d\ude00\\u0041\ud83d\u0041"}`))
	f.Add([]byte("\x0a\x01a\x12\x02\x08\x07"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, name := range append(DecoderNames(), "Order") {
			d, _ := NewDecoder(name, protos)
			got := NewRecord(&kgo.Record{Value: b}, nil).With(Decoders{Value: d}).DecodedValue(t.Context())
			if got.Structured() && (!json.Valid([]byte(got.Text)) || !utf8.ValidString(got.Text)) {
				t.Errorf("%s: %q is not JSON", name, got.Text)
			}
			before, _ := schema.Unmarshal(string(b))
			if after, _ := schema.Unmarshal(got.Text); got.Format == JSON && !reflect.DeepEqual(before, after) {
				t.Errorf("%s became %s", b, got.Text)
			}
		}
	})
}
