package scram

import (
	"reflect"
	"strings"
	"testing"
)

func fixedSalt() string { return "salt" }

func TestParseUsers(t *testing.T) {
	got, err := ParseUsers("# users\n\nSCRAM-SHA-256=[name=a,password=\"x,y=]\"]\r\n"+
		"SCRAM-SHA-512=[name=b, iterations=8192, salt=\"cw==\", saltedpassword=cA==]", fixedSalt)
	a, _ := SHA256.FromPassword("a", "x,y=]", []byte("salt"), 4096)
	if want := []*Credential{a, SHA512.FromSaltedPassword("b", []byte("p"), []byte("s"), 8192)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for _, line := range []string{
		"secret", "SCRAM-SHA-1=[name=a,password=secret]", "SCRAM-SHA-256=[password=secret]", "SCRAM-SHA-256=[name=a]",
		"SCRAM-SHA-256=[name=a,password=x,secret]", "SCRAM-SHA-256=[name=a,password=secret,iterations=1]", "SCRAM-SHA-256=[name=a,saltedpassword=cA==]",
	} {
		if _, err := ParseUsers("\n"+line, fixedSalt); err == nil || !strings.HasPrefix(err.Error(), "line 2") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error for line 2 without the password", line, err)
		}
	}
}

func FuzzParseUsers(f *testing.F) {
	f.Add(`SCRAM-SHA-512=[name=b,salt="cw==",saltedpassword=cA==]`)
	f.Fuzz(func(t *testing.T, text string) { _, _ = ParseUsers(text, fixedSalt) })
}
