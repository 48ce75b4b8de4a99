package browse

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWhatAppendJSONWritesIsUsual(t *testing.T) {
	raw := &kgo.Record{Topic: "t", Key: []byte{0, 0, 0, 1}, Value: []byte("\"é\u202e\n"), Headers: []kgo.RecordHeader{{Key: "h"}}}
	number, err := NewDecoder("int32", nil)
	check(t, err)
	line := NewRecord(raw, nil).With(Decoders{Key: number}).AppendJSON(t.Context(), nil)
	if _, ok := usualFields(line); !ok {
		t.Errorf("%s was declined, want it read", line)
	}
}

// FuzzUsualFields wants each line that usualFields reads to mean what decodeFields makes of it.
func FuzzUsualFields(f *testing.F) {
	for _, line := range []string{
		`{"topic":"t","partition":1,"offset":2,"timestamp":3,"key":null,"value":"\"\u00e9","headers":[{"key":"h","value":{"base64":"AA=="}},{}]}`,
		` { "value" : "" , "key" : {"base64":""}, "transaction":"open", "decoded_key":[1e999] } `, `{}`, `null`, `{"value":"a","value":null}`,
		`{"value":"","headers":[{"key":"a","value":"b"}],"headers":[{"key":"c"}]}`, `{"value":"","headers":[{"key":"a"}],"headers":[]}`,
		`{"value":{"base64":"AA==","x":1}}`, `{"value":{"base64":"A\nA=="}}`, `{"value":"\ud83d"}`, "{\"value\":\"\xff\"}", `{"value":"",}`,
		`{"value":"","partition":2147483648}`, `{"value":"","partition":-0}`, `{"value":"","offset":1e3}`, `{"value":"","timestamp":01}`, `{"value":""} x`,
	} {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		usual, ok := usualFields(line)
		if !ok {
			return
		}
		decoded, err := decodeFields(line)
		if err != nil {
			t.Fatalf("%q was read, want the error %v", line, err)
		}
		got, gotErr := usual.record()
		if want, wantErr := decoded.record(); !reflect.DeepEqual(got, want) || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
			t.Errorf("%q: got %+v, %v; want %+v, %v", line, got, gotErr, want, wantErr)
		}
	})
}
