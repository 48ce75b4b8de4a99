package browse

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

func TestJSONKeepsEveryByte(t *testing.T) {
	ctx := t.Context()
	data := rapid.OneOf(rapid.Just[[]byte](nil), rapid.SliceOf(rapid.Byte()), rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }))
	rapid.Check(t, func(t *rapid.T) {
		want := &kgo.Record{Topic: "t", Partition: 3, Timestamp: time.UnixMilli(rapid.Int64Range(-1, kafkaadmin.MaxTimestampMs).Draw(t, "ms")), Key: data.Draw(t, "key"), Value: data.Draw(t, "value")}
		for _, key := range rapid.SliceOf(data).Draw(t, "header keys") {
			want.Headers = append(want.Headers, kgo.RecordHeader{Key: string(key), Value: data.Draw(t, "header")})
		}
		line := NewRecord(want, nil).AppendJSON(ctx, nil)
		if got, err := ParseJSON(line); err != nil || !reflect.DeepEqual(got, want) || Escape(string(line)) != string(line) {
			t.Fatalf("%q: got %+v, %v; want %+v from a line that is safe to print", line, got, err, want)
		}
	})
}

func TestParseJSONRefuses(t *testing.T) {
	for line, want := range map[string]string{
		`{"key":"k"}`: "tombstone", `{"vaule":"v"}`: "unknown field", `{"value":{"a":1}}`: "expected a string", `{"value":{"base64":"!"}}`: "expected a string",
		`{"value":""}{"value":""}`: "text after", "{\"value\":\"\xff\"}": "not UTF-8", `{"value":"","headers":{}}`: "unexpected object",
		`{"value":"","partition":"0"}`: "partition: unexpected string", `{"value":"","timestamp":1.5}`: "timestamp: unexpected number 1.5",
	} {
		if _, err := ParseJSON([]byte(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"value":{"base64":"AA=="},"headers":[{"key":"k"}]}`)
	f.Add(Cursor{{0, 5, 100}, {2, 0, 7}}.String())
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := ParseCursor(text); err == nil && text != "" && c.String() != text {
			t.Errorf("cursor %q became %q", text, c)
		}
		if r, err := ParseJSON([]byte(text)); err == nil {
			r.Topic = "t"
			r.Partition = 0
			r.Timestamp = time.UnixMilli(0)
			if again, err := ParseJSON(NewRecord(r, nil).AppendJSON(t.Context(), nil)); err != nil || !bytes.Equal(again.Value, r.Value) {
				t.Errorf("%q became %+v, %v", text, again, err)
			}
		}
	})
}

func TestEscape(t *testing.T) {
	if got, want := Escape("é\x1b[2J\u009b\u202e\xff\n"), `é\x1b[2J\u009b\u202e\xff\n`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFilter(t *testing.T) {
	r := NewRecord(&kgo.Record{
		Topic: "t", Partition: 2, Offset: 7, Timestamp: time.Unix(1700000000, 0),
		Value:   []byte(`{"amount":100.5,"id":9007199254740993,"items":[{"n":1}],"note":null,"many":[` + strings.Repeat("0,", 200) + `0]}`),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}, {Key: "h", Value: []byte("2")}},
	}, nil)
	for expression, want := range map[string]string{
		`record.value.amount > 100 && "h" in record.headers`:                                   "match",
		`record.value.id == 9007199254740993 && record.value.items.exists(i, i.n == 1)`:        "match",
		`record.key == null && record.value.note == null && !has(record.value.other)`:          "match",
		`record.headers.h == "2" && "1" in record.header_values["h"]`:                          "match",
		`record.partition == 2 && record.offset == 7 && record.size > 400`:                     "match",
		`record.timestamp > timestamp("2023-01-01T00:00:00Z") && record.topic == "t"`:          "match",
		`record.value_text.matches("am.unt") && record.key_text == ""`:                         "match",
		`record.value.id == 9007199254740992`:                                                  "miss",
		`record.value.other == 1`:                                                              "no such key",
		`record.value.amount`:                                                                  "not true or false",
		`record.offset + 1`:                                                                    "expected a condition",
		`record.key == alice`:                                                                  "text goes in quotes",
		`record.value.many.all(a, record.value.many.all(b, !record.value_text.contains("x")))`: "cost limit",
	} {
		got := "miss"
		match := false
		f, err := NewFilter(expression, "AMOUNT")
		if err == nil {
			match, err = f.Match(t.Context(), r)
		}
		if match {
			got = "match"
		} else if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || match != (want == "match") {
			t.Errorf("%s: got %s, want %s", expression, got, want)
		}
	}
}
