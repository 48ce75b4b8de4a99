package browse

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"chancery.example/chancery.git/services/testkit/fakeregistry"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(t testing.TB, handler http.Handler) *Registry {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	r, err := NewRegistry(RegistryConfig{URL: server.URL, UserInfo: "user:secret"})
	check(t, err)
	return r
}

const testGUID = "0123456789abcdef"

func testRegistry(t testing.TB) (*Registry, *fakeregistry.Registry) {
	ref := func(name, subject string) []sr.SchemaReference {
		return []sr.SchemaReference{{Name: name, Subject: subject, Version: 1}}
	}
	record := func(name, fields string) string {
		return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
	}
	logical := func(name, kind, logical string) string {
		return fmt.Sprintf(`{"name":%q,"type":{"type":%q,"logicalType":%q}}`, name, kind, logical)
	}
	var file descriptorpb.FileDescriptorProto
	check(t, prototext.Unmarshal([]byte(`name:"default" syntax:"proto3" message_type{name:"M"
		field{name:"m" number:1 label:LABEL_REPEATED type_name:"MEntry"}
		nested_type{name:"MEntry" options{map_entry:true}
			field{name:"key" number:1 label:LABEL_OPTIONAL type:TYPE_STRING} field{name:"value" number:2 label:LABEL_OPTIONAL type:TYPE_INT64}}
		nested_type{name:"N" field{name:"n" number:1 label:LABEL_OPTIONAL type:TYPE_BOOL}}}`), &file))
	serialized, _ := proto.Marshal(&file)
	order := sr.Schema{References: ref("shop.Who", "a/who"), Schema: record("shop.Order", `{"name":"who","type":["null","Who"]},
		{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}}`)}
	fake := &fakeregistry.Registry{Authorization: "Basic dXNlcjpzZWNyZXQ=", Answers: map[string]any{
		"/schemas/ids/1": order,
		"/schemas/guids/" + formatUUID([]byte(testGUID)): order,
		"/subjects/orders/versions/latest":               sr.SubjectSchema{ID: 1, Schema: order},
		"/subjects/a%2Fwho/versions/1?deleted=true":      sr.Schema{Schema: record("shop.Who", `{"name":"name","type":"string"}`)},

		"/schemas/ids/1?subject=other-value":          sr.Schema{References: ref("City", "a/who"), Schema: `["City"]`},
		"/schemas/ids/1/versions?subject=other-value": []sr.SubjectVersion{{Subject: ":.eu:other-value", Version: 1}},
		"/subjects/:.eu:a%2Fwho/versions/1":           sr.Schema{Schema: record("City", `{"name":"city","type":"string"}`)},

		"/schemas/ids/2": sr.Schema{Type: sr.TypeProtobuf, References: ref("who.proto", "who"), Schema: `syntax = "proto3";
			import "who.proto"; import "google/protobuf/timestamp.proto"; import "google/type/money.proto"; import "confluent/meta.proto";
			message A { int64 unit_count = 1 [(confluent.field_meta).doc = "x"]; google.type.Money cost = 2; }
			message B { map<string, string> m = 1; message C { repeated Who who = 1; google.protobuf.Timestamp at = 2; } }`},
		"/subjects/who/versions/1": sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Who { string name = 1; }`},
		"/schemas/ids/3": sr.Schema{Type: sr.TypeJSON, References: ref("n.json", "n"),
			Schema: `{"$id":"https://example.invalid/a/root.json","properties":{"a":{"items":{"$ref":"n.json"}}},"required":["a"]}`},
		"/subjects/n/versions/1": sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"integer"}`},
		"/schemas/ids/4":         sr.Schema{Schema: `"bytes"`},
		"/schemas/ids/5": sr.Schema{Schema: record("my-server.Times", logical("time", "int", "time-millis")+","+logical("day", "int", "date")+","+
			logical("at", "long", "timestamp-millis")+","+logical("local-at", "long", "local-timestamp-micros"))},
		"/schemas/ids/6": sr.Schema{Schema: record("List", `{"name":"s","type":"string","default":null},{"name":"b","type":"bytes","default":"\u00ff"},
			{"name":"e","type":{"type":"enum","name":"E","symbols":["X","Y"]},"default":"Y"},
			{"name":"m","type":{"type":"map","values":["int","float"]},"default":{}},{"name":"next","type":["null","List"],"default":null}`)},
		"/schemas/ids/7":                   sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message M { option (unknown) = true; }`},
		"/schemas/ids/7?format=serialized": sr.Schema{Type: sr.TypeProtobuf, Schema: base64.StdEncoding.EncodeToString(serialized)},
		"/schemas/ids/8":                   sr.Schema{Schema: `"string"`},
		"/schemas/ids/11": sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; import "google/protobuf/any.proto";
			message K { oneof who { string id = 1; } K inner = 2; google.protobuf.Any data = 3; }`},
		"/schemas/ids/12": sr.Schema{Schema: record("Row", `{"name":"n","type":{"type":"bytes","logicalType":"decimal","precision":64,"scale":127}}`)},
		"/schemas/ids/10": sr.Schema{Type: sr.TypeJSON, Schema: `{"$ref":"file:///no/such/schema.json"}`},
	}}
	return serve(t, fake), fake
}

const idPrefix = "\x00\x00\x00\x00"

// framed are records without idPrefix, and their JSON. Those with a schema are also what encoding must yield.
var framed = []struct{ record, json, schema, message string }{
	{"\x01\x02\x04al\x04\x04\xd2", `{"who":{"name":"al"},"price":12.34}`, "orders", ""},
	{"\x02\x00\x08\x07\x12\x07\x0a\x03EUR\x10\x2a", `{"unit_count":7,"cost":{"currency_code":"EUR","units":42,"nanos":0}}`, "2", ""},
	{"\x02\x04\x02\x00\x0a\x04\x0a\x02al\x12\x02\x08\x01", `{"who":[{"name":"al"}],"at":"1970-01-01T00:00:01Z"}`, "2", "C"},
	{"\x03{ \"a\":\n\"\\u00fc\"}", `{"a":"ü"}`, "", ""},
	{"\x03{\"a\":[1]}", `{"a":[1]}`, "3", ""},
	{"\x04hello", `"aGVsbG8="`, "4", ""},
	{"\x05\x80\x89\xe4\x31\x01\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\x02",
		`{"time":"14:30:00","day":"1969-12-31","at":9223372036854775807,"local-at":"1970-01-01T00:00:00.000001"}`, "5", ""},
	{"\x06\x00\x00\x00\x02\x02k\x02\x00\x00\xc0\x3f\x00\x02\x00\x00\x02\x00\x00",
		`{"s":"","b":"","e":"X","m":{"k":1.5},"next":{"s":"","b":"","e":"Y","m":{},"next":null}}`, "6", ""},
	{"\x07\x00\x0a\x05\x0a\x01k\x10\x07", `{"m":{"k":7}}`, "7", ""},
	{"\x07\x04\x00\x02\x08\x01", `{"n":true}`, "7", "M.N"},
	{"\x08\x0442", `"42"`, "8", ""},
	{"\x0b\x00\x0a\x01a\x12\x05\x0a\x01b\x12\x00", `{"id":"a","inner":{"id":"b","inner":{}}}`, "11", ""},
	{"\x0b\x00\x0a\x01a\x1a\x09\x0a\x03t/O\x12\x02\x08\x01", `{"id":"a","data":{"@type":"t/O","value":"CAE="}}`, "", ""},
	{"\x0c\x02\x05", `{"n":"BQ=="}`, "12", ""},
	{record: "\x01\x04"}, {record: "\x02\x02\x08"}, {record: "\x09"},
}

func TestRegistryDecodes(t *testing.T) {
	r, fake := testRegistry(t)
	for range 2 {
		fake.Requests.Store(0)
		for _, c := range framed {
			got := r.decode(t.Context(), &kgo.Record{Topic: "t", Value: []byte(idPrefix + c.record)}, ValuePart)
			if c.json != "" && got.Text != c.json || c.json == "" && (got.Format != Hex || got.Err == nil || errors.Is(got.Err, ErrRegistry)) {
				t.Errorf("%q: got %+v, want %q", c.record, got, c.json)
			}
		}
	}
	if n := fake.Requests.Load(); n > 0 {
		t.Errorf("the second pass made %d requests, want none", n)
	}
	header := func(value string) []kgo.RecordHeader {
		return []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte(value)}}
	}
	for want, record := range map[string]*kgo.Record{
		`{"city":"oslo"}`:            {Topic: "other", Value: []byte(idPrefix + "\x01\x00\x08oslo")},
		`{"who":null,"price":0.01}`:  {Headers: header("\x01" + testGUID), Value: []byte("\x00\x02\x01")},
		`{"who":null,"price":-0.01}`: {Value: []byte("\x01" + testGUID + "\x00\x02\xff")},
		`{"who":[]}`:                 {Headers: header(idPrefix + "\x02\x04\x02\x00"), Value: []byte{}},
	} {
		if got := r.decode(t.Context(), record, ValuePart); got.Text != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func encode(t testing.TB, r *Registry, schema, message, text string) (string, error) {
	e, err := r.Encoder(t.Context(), "t", ValuePart, schema, message)
	if err != nil {
		return "", err
	}
	record := &kgo.Record{Value: []byte(text)}
	err = e.Encode(record)
	return string(record.Value), err
}

func TestRegistryEncodes(t *testing.T) {
	r, _ := testRegistry(t)
	for _, c := range append(framed[:len(framed):len(framed)], []struct{ record, json, schema, message string }{
		{"\x01\x02\x04al\x04\x04\xd2", `{"price":"12.34","who":{"shop.Who":{"name":"al"}}}`, "orders@latest", ""},
		{"\x06\x00\x02\xff\x02\x00\x00", `{"s":""}`, "6", ""},
		{"\x08\x0442", `42`, "8", ""},
	}...) {
		if c.schema == "" {
			continue
		}
		if got, err := encode(t, r, c.schema, c.message, c.json); got != idPrefix+c.record {
			t.Errorf("%s: got %q, %v; want %q", c.json, got, err, c.record)
		}
	}
	for _, c := range []struct{ schema, message, json, want string }{
		{"1", "", `{"price":1,"who":{"name":7}}`, "field who.name: got 7, expected string"},
		{"1", "", `{"prize":1}`, "field prize: shop.Order has no such field, only who, price"},
		{"1", "", `{"who":null}`, "field price: it is missing"},
		{"1", "", `{"price":1.234}`, "field price: "},
		{"1", "", `{"price":12345}`, "field price: "},
		{"1", "", `{"price":1e999999999}`, "field price: "},
		{"1", "", `{"price":1} x`, "expected JSON"},
		{"1", "M", ``, "only Protobuf"},
		{"5", "", `{"time":"14:30:00.0001"}`, `field time: got "14:30:00.0001", expected time-millis`},
		{"5", "", `{"time":2147483648}`, `field time: got 2147483648`},
		{"6", "", `{}`, "field s: it is missing and has no valid default"},
		{"6", "", `{"s":"","next":{"s":"","e":"Z"}}`, `field next.e: got "Z", expected one of X, Y`},
		{"6", "", strings.Repeat(`{"s":"","next":`, 500) + "null" + strings.Repeat("}", 500), "too deeply"},
		{"2", "C", "{\"who\":[{\"name\":\"ü\"},\n{\"name\":1}]}", "field who.1.name: "},
		{"2", "", `{"cost":{"unit":1}}`, `field cost.unit: unknown field`},
		{"2", "D", ``, "expected one such as A, B, B.C"},
		{"3", "", `{"a":[1,"x"]}`, "field a.1: got string, want integer"},
		{"3", "", `{}`, "missing property 'a'"},
		{"10", "", `{}`, "not among the schema's references"},
		{"orders@2", "", ``, "not in the registry"},
	} {
		if _, err := encode(t, r, c.schema, c.message, c.json); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80s: got %.300v, want %q", c.json, err, c.want)
		}
	}
}

// The file has records from Confluent's serializers for Python, version 2.16.2, and their schemas as Karapace served them.
func TestRecordsOfConfluentsSerializers(t *testing.T) {
	var cases []struct {
		ID, Hex, JSON, Message string
		Answer                 json.RawMessage
	}
	data, err := os.ReadFile("testdata/serializers.json")
	check(t, errors.Join(err, json.Unmarshal(data, &cases)))
	for _, c := range cases {
		r := serve(t, &fakeregistry.Registry{Answers: map[string]any{"/schemas/ids/" + c.ID: c.Answer}})
		value, _ := hex.DecodeString(c.Hex)
		if got := r.decode(t.Context(), &kgo.Record{Value: value}, ValuePart); got.Text != c.JSON {
			t.Errorf("got %+v, want %s", got, c.JSON)
		}
		if got, err := encode(t, r, c.ID, c.Message, c.JSON); got != string(value) {
			t.Errorf("%s: got %x, %v; want %s", c.JSON, got, err, c.Hex)
		}
	}
}

func TestFilterFailsWithoutItsRegistry(t *testing.T) {
	elsewhere := &fakeregistry.Registry{}
	other := httptest.NewServer(elsewhere)
	defer other.Close()
	for want, handler := range map[string]http.HandlerFunc{
		"EOF":                     func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"503 Service Unavailable": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"check the password":      (&fakeregistry.Registry{Authorization: "other"}).ServeHTTP,
		"check the URL":           http.NotFound,
		"too large":               func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, maxAnswerBytes+1)) },
		"it redirects":            http.RedirectHandler(other.URL, http.StatusFound).ServeHTTP,
	} {
		r := serve(t, handler)
		for _, c := range [][2]string{{`record.value.a == 1`, ""}, {`!record.value_text.contains("x")`, ""}, {"", "x"}} {
			f, err := NewFilter(c[0], c[1])
			check(t, err)
			match, err := f.Match(t.Context(), NewRecord(&kgo.Record{Value: []byte(idPrefix + "\x01")}, r))
			if match || !errors.Is(err, ErrRegistry) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: got %v, %v; want %q", c, match, err, want)
			}
		}
	}
	if elsewhere.Requests.Load() > 0 {
		t.Error("a redirect to another server was followed")
	}
}

func FuzzDecode(f *testing.F) {
	r, _ := testRegistry(f)
	for _, c := range framed {
		f.Add([]byte("\x00\x01\x00\x01g"), []byte(idPrefix+c.record))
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

func FuzzEncode(f *testing.F) {
	r, _ := testRegistry(f)
	var encoders []*Encoder
	for _, c := range framed {
		if c.schema != "" {
			e, err := r.Encoder(f.Context(), "t", KeyPart, c.schema, c.message)
			check(f, err)
			encoders = append(encoders, e)
			f.Add([]byte(c.json))
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, e := range encoders {
			if record := (&kgo.Record{Key: text}); e.Encode(record) == nil {
				if d := r.decode(t.Context(), record, KeyPart); d.Err != nil {
					t.Errorf("%q became %q: %v", text, record.Key, d.Err)
				}
			}
		}
	})
}
