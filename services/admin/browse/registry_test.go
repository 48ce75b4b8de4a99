package browse

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func testRegistry(t testing.TB) (*Registry, *atomic.Int32) {
	serialized := func(text string) string {
		var file descriptorpb.FileDescriptorProto
		if err := prototext.Unmarshal([]byte(`name:"default" syntax:"proto3" `+text), &file); err != nil {
			t.Fatal(err)
		}
		b, _ := proto.Marshal(&file)
		return base64.StdEncoding.EncodeToString(b)
	}
	schemas := map[string]source{
		"/schemas/ids/1": {References: []reference{{"Who", "a/who", 1}}, Schema: `{"type":"record","name":"Order","fields":[
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}},{"name":"who","type":["null","Who"]}]}`},
		"/subjects/a%2Fwho/versions/1": {Schema: `{"type":"record","name":"Who","fields":[{"name":"name","type":"string"}]}`},
		"/schemas/ids/2": {SchemaType: "PROTOBUF", References: []reference{{"who.proto", "who", 3}}, Schema: serialized(`
			dependency:"who.proto" dependency:"google/protobuf/timestamp.proto"
			message_type{name:"A" field{name:"unit_count" number:1 type:TYPE_INT64}}
			message_type{name:"B" nested_type{name:"C"
				field{name:"who" number:1 type_name:"Who"} field{name:"at" number:2 type_name:"google.protobuf.Timestamp"}}}`)},
		"/subjects/who/versions/3": {SchemaType: "PROTOBUF", Schema: serialized(`message_type{name:"Who" field{name:"name" number:1 type:TYPE_STRING}}`)},
		"/schemas/ids/3":           {SchemaType: "JSON"},
	}
	requests := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		s, found := schemas[r.URL.EscapedPath()]
		if _, password, _ := r.BasicAuth(); !found || password != "secret" {
			http.NotFound(w, r)
			return
		}
		if s.SchemaType == "PROTOBUF" && r.FormValue("format") != "serialized" {
			s.Schema = `syntax = "proto3";`
		}
		json.NewEncoder(w).Encode(s)
	}))
	t.Cleanup(server.Close)
	r, err := NewRegistry(RegistryConfig{URL: strings.Replace(server.URL, "//", "//user:secret@", 1)})
	if err != nil {
		t.Fatal(err)
	}
	return r, requests
}

// framed maps records, without their four leading zeros, to their JSON, or to nothing if they cannot be decoded.
var framed = map[string]string{
	"\x01\x04\x04\xd2\x02\x04al":                         `{"price":12.34,"who":{"name":"al"}}`,
	"\x02\x00\x08\x07":                                   `{"unit_count":7}`,
	"\x02\x04\x02\x00\x0a\x04\x0a\x02al\x12\x02\x08\x01": `{"at":"1970-01-01T00:00:01Z","who":{"name":"al"}}`,
	"\x03{ \"a\":\n1}":                                   `{"a":1}`,
	"\x01\x04":                                           "",
	"\x02\x02\x08":                                       "",
	"\x09":                                               "",
}

func TestRegistry(t *testing.T) {
	r, requests := testRegistry(t)
	for range 2 {
		requests.Store(0)
		for record, want := range framed {
			got := r.Decode(t.Context(), []byte("\x00\x00\x00\x00"+record))
			if want != "" && got.Text != want || want == "" && (got.Format != Hex || got.Err == nil || strings.Contains(got.Err.Error(), "secret")) {
				t.Errorf("%q: got %+v, want %q", record, got, want)
			}
		}
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("the second pass made %d requests, want none", n)
	}
}

func FuzzDecode(f *testing.F) {
	r, _ := testRegistry(f)
	for record := range framed {
		f.Add([]byte("\x00\x01\x00\x01g"), []byte("\x00\x00\x00\x00"+record))
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, topic := range []string{"t", "__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata"} {
			line := NewRecord(&kgo.Record{Topic: topic, Timestamp: time.UnixMilli(0), Key: key, Value: value}, r).AppendJSON(t.Context(), nil)
			if _, err := ParseJSON(line); err != nil || Escape(string(line)) != string(line) {
				t.Errorf("%q is invalid or unsafe: %v", line, err)
			}
		}
	})
}
