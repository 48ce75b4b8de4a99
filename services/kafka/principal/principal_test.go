package principal

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

func TestDistinguishedNamesMatchJava(t *testing.T) {
	golden, err := os.ReadFile("testdata/names.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(golden)), "\n")[1:] {
		subject, want, _ := strings.Cut(line, " ")
		der, _ := hex.DecodeString(subject)
		if got, err := DistinguishedName(der); got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestRules(t *testing.T) {
	const name = "CN=Duke,OU=a/b,O=Sun"
	for text, want := range map[string]string{
		`DEFAULT`:                    "User:" + name,
		`RULE:^CN=(.*?),OU=.*$/$1/L`: "User:duke",
		`RULE:^CN=(.*?),.*O=(.*)$/$1_x@$2/U, DEFAULT`:             "User:DUKE_X@SUN",
		`RULE:CN=Duke/partial/ , RULE:.*OU=([^\/]*)\/.*/$1\/\$1/`: "User:a/$1",
		`RULE:CN=(\w+).*/$2$10/`:                                  "User:$2Duke0",
		`RULE:CN=(?<cn>\w+).*/${cn}/`:                             "User:Duke",
		`RULE:^CN=Other.*/x/`:                                     "",
	} {
		rules, err := ParseRules(text)
		if got, ok := rules.Apply(name); err != nil || got != want || ok != (want != "") {
			t.Errorf("%s: got %q, %v, %v; want %q", text, got, ok, err, want)
		}
	}
	for _, text := range []string{`default`, `RULE:a/b`, `RULE:a/b/LU`, `RULE:(?!a)/b/`, `RULE:[^/]/b/`, `DEFAULT DEFAULT`} {
		if _, err := ParseRules(text); err == nil {
			t.Errorf("%s: got no error, want one", text)
		}
	}
}

func FuzzMapping(f *testing.F) {
	f.Add(`RULE:^CN=(.*)$/$1/L,DEFAULT`, []byte("0\f1\n0\b\x06\x03U\x04\x03\x13\x01a"))
	f.Fuzz(func(t *testing.T, text string, subject []byte) {
		rules, _ := ParseRules(text)
		name, _ := DistinguishedName(subject)
		rules.Apply(name)
	})
}
