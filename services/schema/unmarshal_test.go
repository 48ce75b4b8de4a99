package schema

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

// FuzzUnmarshal wants the verdict and the value of encoding/json.
func FuzzUnmarshal(f *testing.F) {
	for _, text := range []string{
		``, ` `, `1 2`, `{"a":1}}`, `[1,]`, `{"a"}`, `{1:2}`, `{"a":1,}`, `[}`, `{]`, `01`, `-`, `1.`, `1e`, `nul`, `truex`, "\"\xff\"", "\"\t\"", `"\x"`, "\ufeff1",
		` {"a":{"b":1},"\u0061":{"c":[]},"b":{}} `, `[null,true,false,-0,1.50,1E+400,9007199254740993,""]`, `{"b":[1,],"a":1}`,
		`["\ud83d\ude00","\ud83d","\ude00\ud83d","\ud83d\u0041","\ud83d\ud83d\ude00","\u0000\/\"\\é"]`,
		strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000), strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001),
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var want any
		valid := utf8.ValidString(text) && json.Valid([]byte(text))
		if valid {
			d := json.NewDecoder(strings.NewReader(text))
			d.UseNumber()
			_ = d.Decode(&want)
		}
		if got, err := Unmarshal(text); (err == nil) != valid || !reflect.DeepEqual(got, want) {
			t.Errorf("%.200q: got %#v, %v; want %#v, valid %v", text, got, err, want, valid)
		}
		members, _ := want.(map[string]any)
		maps.DeleteFunc(members, func(name string, _ any) bool { return name != "a" })
		if got, err := UnmarshalMembers(text, map[string]bool{"a": true}); (err == nil) != valid || !reflect.DeepEqual(got, want) {
			t.Errorf("only a of %.200q: got %#v, %v; want %#v, valid %v", text, got, err, want, valid)
		}
	})
}
