package jaas

import (
	"maps"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]map[string]string{
		"\ufeffa.B\r\nrequired;\r\n":                 {},
		`a.B OPTIONAL x="1" y='it"s' z=w.1-_$ ;`:     {"x": "1", "y": `it"s`, "z": "w.1-_$"},
		`a.B required "user_a@b"="/*;" user_ü=ö;`:    {"user_a@b": "/*;", "user_ü": "ö"},
		`a.B required x="\n\101\"\\\u0041" y="";`:    {"x": "\nA\"\\u0041", "y": ""},
		"a.B /* c\n */ required x=a // c\n x=b/c\n;": {"x": "b"},
	} {
		if e, err := Parse(text); err != nil || e.Class != "a.B" || !maps.Equal(e.Options, want) {
			t.Errorf("%s: got %q, %v; want %q", text, e, err, want)
		}
	}
}

func TestErrorsDoNotQuotePasswords(t *testing.T) {
	for _, text := range []string{
		``, `a.B secret;`, `a.B required x="secret"`, `a.B required x="secret;`, `a.B required x=1secret;`,
		`a.B required user_a@b="secret";`, `a.B required x="secret"; a.C required;`,
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error without the password", text, err)
		}
	}
}

func FuzzParseFile(f *testing.F) {
	f.Add(`KafkaServer { a.B required x="\101"; /* c */ };`)
	f.Fuzz(func(t *testing.T, text string) { _, _ = ParseFile(text) })
}
