package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestProviders(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("RACK", "from-env")
	if err := os.WriteFile("secrets", []byte("\ufeffa=from-file\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("utf16", []byte("\xff\xfef\x00r\x00o\x00m\x00-\x00\xe4\x00\r\x00\n\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ value, setting, want, wantErr string }{
		{value: "${env:RACK}/${file:secrets:a}", want: "from-env/from-file"},
		{value: "${dir:.:secrets}", want: "a=from-file"},
		{value: "${dir:.:utf16}", want: "from-ä"},
		{value: "${own:RACK}", setting: "config.providers.own.class=" + envProvider, want: "from-env"},
		{value: "${other:x} ${x}", want: "${other:x} ${x}"},
		{value: "${own:x}", wantErr: "config.providers.own.class must be"},
		{value: "${env:RACK}", setting: "config.providers=file", wantErr: "add env to config.providers"},
		{value: "${env:NO_SUCH_VARIABLE}", wantErr: "not set"},
		{value: "${file:secrets:b}", wantErr: "no such key"},
		{value: "${dir:sub:../secrets}", wantErr: "expected the form"},
		{value: "${env:RACK}", setting: "config.providers.env.param.allowlist.pattern=R", wantErr: "allowlist.pattern"},
		{value: "${file:sub/../secrets:a}", setting: "config.providers.file.param.allowed.paths=sub", wantErr: "outside allowed.paths"},
	} {
		s, err := Load("", append([]string{"config.providers=file,env,dir,own", "broker.rack=" + c.value}, strings.Fields(c.setting)...))
		if err != nil {
			if c.wantErr == "" || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("%s: got error %q, want %q", c.value, err, c.want+c.wantErr)
			}
			continue
		}
		if got, _ := s.Get("broker.rack"); got != c.want || c.wantErr != "" {
			t.Errorf("%s: got %q, want %q", c.value, got, c.want+c.wantErr)
		}
		if logged := fmt.Sprint(s.Changed()); strings.Contains(logged, "from-") {
			t.Errorf("%s: got %s for the log, want no resolved value", c.value, logged)
		}
	}
}

func TestRereadFollowsAFileWhileItHasAValue(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(text string) {
		if err := os.WriteFile("secret", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a=first")
	s, err := Read("", []string{"config.providers=file,dir", "key=${file:secret:a}", "whole=${dir:.:secret}", "plain=text"})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{"a=second": "second a=second text", "": "first a=first text"} {
		write(text)
		if got := s.Reread("key") + " " + s.Reread("whole") + " " + s.Reread("plain"); got != want {
			t.Errorf("with %q in the file: got %q, want %q", text, got, want)
		}
	}
}
