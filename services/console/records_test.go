package console

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
)

func TestColumns(t *testing.T) {
	const order = ` {"id": 7, "buyer": {"city": "K\u00f6ln", "first name": "<b>"}, "items": [{"sku": "a"}, {"sku": "b"}], "note": ""}`
	wide := "{" + strings.Repeat(`"pad":[`+strings.Repeat("0,", maxKeptFields)+`0],`, 2) + `"last":"needle"}`
	tags := regexp.MustCompile(`<[^>]*>`)
	for _, c := range []struct {
		value, filter, find string
		chosen              []string
		want                string
	}{
		{value: order},
		{value: order, find: "KÖLN", want: "value.buyer.city=Köln"},
		{value: order, find: "KÖLN", chosen: []string{"value.id"}, want: "value.buyer.city=Köln value.id=7"},
		{value: order, find: "note", want: "value.note=empty"},
		{value: order, find: "7f3", want: `headers["trace-id"]=7f3a`},
		{value: order, filter: `record.value.buyer.city.startsWith("K") && record.value["id"] > 1`, want: "value.buyer.city=Köln value.id=7"},
		{value: order, filter: `record.value.buyer['first name'] != record.value.items[1].sku`, want: `value.buyer["first name"]=&lt;b&gt; value.items[1].sku=b`},
		{value: order, filter: `record.key_text == "" || record.value.size() > 0`},
		{value: order, chosen: []string{"value.items[0]", "value.none"}, want: "value.items[0]={&#34;sku&#34;: &#34;a&#34;} value.none="},
		{value: strings.Repeat("İ", 500) + "needle", find: "needle", want: "value=…İİİİİİneedle"},
		{value: wide, find: "needle", want: "value.last=needle"},
		{value: "[" + strings.Repeat("0,", maxFieldsVisited) + `{"a":1}]`, chosen: []string{"value.a"}, want: "value.a=not read"},
	} {
		columns := newColumns(c.chosen, c.filter, c.find)
		raw := &kgo.Record{Value: []byte(c.value), Headers: []kgo.RecordHeader{{Key: "trace-id", Value: []byte("7f3a")}}}
		row := columns.read(t.Context(), browse.NewRecord(raw, nil))
		var got []string
		for _, path := range columns.Paths {
			got = append(got, path+"="+tags.ReplaceAllString(string(row.Cell(path)), ""))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("filter %q, text %q, chosen %q: got %q, want %s", c.filter, c.find, c.chosen, got, c.want)
		}
	}
}

func TestNoCellIsAFormula(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", "+49": "'+49", "-2+3": "'-2+3", "@a": "'@a", " =1": "' =1", "\t=1": "\t'=1", "＝1": "'＝1", "\u200b=1": "'\u200b=1",
		"a;=1": `="a;"&"=1"`, `a;"=1`: `="a;"&"""=1"`, "=a; -5;": `="=a;"&" -5;"`, "a;b": "a;b",
		"a;=1" + strings.Repeat("x", 9000): "a;'=1" + strings.Repeat("x", 9000),
		"a\r\n=1":                          "a\r\n'=1", "a=b-c": "a=b-c", "": "",
	} {
		if got := sheetCell(text, true); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	if got := sheetCell("-5.5", false); got != "-5.5" {
		t.Errorf("a number of JSON became %q", got)
	}
}

func TestIdsStayText(t *testing.T) {
	for _, c := range []struct {
		text  string
		plain bool
		want  string
	}{
		{"007", true, `="007"`}, {"1234567890123456789", true, `="1234567890123456789"`},
		{"-1234567890123456789", false, `="-1234567890123456789"`},
		{"12E5", true, `="12E5"`}, {"1.10", true, `="1.10"`}, {"42", true, "42"}, {"1772375400000", false, "1772375400000"},
		{"1.10", false, "1.10"},
		{`007"&A1&"`, true, `007"&A1&"`}, {"007\n", true, "007\n"},
	} {
		if got := sheetCell(c.text, c.plain); got != c.want {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestPackedProtosLoseOnlyCommentsNoRace(t *testing.T) {
	files, err := unpackProtos(packProtos(map[string]string{"a.proto": "// it's\nimport \"a//b  c\"; /* \" */\n\tmessage/**/A {}"}))
	if want := ` import "a//b  c" ; message A {}`; err != nil || files["a.proto"] != want {
		t.Errorf("got %q, %v; want %q", files, err, want)
	}
	if _, err := unpackProtos(packProtos(map[string]string{"a": strings.Repeat("a", 3*browse.MaxProtoBytes)})); err == nil {
		t.Error("3 MiB were unpacked")
	}
}

func FuzzFields(f *testing.F) {
	f.Add(`{"a": [1, {"b c": "\u00fc"}], "d": {}}`, `record.value.a[1]["b c"]`)
	f.Add(strings.Repeat("[", 50)+strings.Repeat("]", 50), packProtos(map[string]string{"a": "b"}))
	f.Fuzz(func(t *testing.T, value, text string) {
		_, _ = unpackProtos(text)
		r := browse.NewRecord(&kgo.Record{Value: []byte(value)}, nil)
		newColumns(nil, text, text).read(t.Context(), r)
		var paths []string
		complete := eachField(t.Context(), r, func(f field) {
			paths = append(paths, f.path)
			if !f.plain && !json.Valid([]byte(f.text)) {
				t.Errorf("%s is %q, which is not JSON", f.path, f.text)
			}
		})
		if len(value) < maxFieldsVisited/2 && (!complete || !slices.Contains(paths, "value")) {
			t.Errorf("%q was read only up to %q", value, paths)
		}
	})
}
