package browse

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestPrintablePrefix(t *testing.T) {
	for c := range 256 {
		for at := range 19 {
			b := []byte("~ ~ ~~  ~ ~ ~~  ~ ~")
			b[at] = byte(c)
			want := at
			if ' ' <= c && c <= '~' {
				want = len(b)
			}
			if got := PrintablePrefix(b); got != want {
				t.Errorf("%q: got %d, want %d", b, got, want)
			}
		}
	}
}

// FuzzJSONOnOneLine wants the verdict and the compact form of encoding/json.
func FuzzJSONOnOneLine(f *testing.F) {
	for _, text := range []string{
		" {\n\"a b\" : [1.0E+2, -0], \"a b\":\"<\\/\\u00fc\\ud83d\u2028\x7f\"} ", `{"a":1}`, `[1,]`, `{} {}`, "\u00a0{}", "[\"\xff\"]", "[\"\t\"]",
		strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000), strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001),
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		if want := opensBracket(b) && utf8.Valid(b) && json.Valid(b); d.Structured() != want {
			t.Fatalf("%.200q: got the format %s, want JSON: %v", b, d.Format, want)
		}
		var compact bytes.Buffer
		if !d.Structured() || json.Compact(&compact, []byte(d.Text)) != nil {
			return
		}
		want := AppendSafeJSON(nil, compact.Bytes())
		for _, d := range []Decoded{d, {Format: Avro, Text: d.Text}} {
			if got := d.AppendLine(nil); !bytes.Equal(got, want) {
				t.Errorf("%.200q as %s: got %.200s, want %.200s", b, d.Format, got, want)
			}
		}
	})
}
