package console

import "testing"

func TestParseBase(t *testing.T) {
	for text, want := range map[string]basePath{"": "", "https://h": "", "https://h:8443/kafka": "/kafka", "https://h/a/b-1": "/a/b-1"} {
		if got, err := parseBase(text); got != want || err != nil {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"http://h/a", "https:///a", "https://h//a", "https://h/a/..", "https://h/a?b", "https://h/a#b", `https://h/a"b`, "https://h/a%20b", "https://h/$1", "https://u@h"} {
		if got, err := parseBase(text); err == nil {
			t.Errorf("%q: got %q, want an error", text, got)
		}
	}
}

func TestOnlyLinksGetTheBase(t *testing.T) {
	for page, want := range map[string]string{
		`<a href="/">x</a>`:                       `<a href="/k/">x</a>`,
		"<form action=\"/a\"\nhx-get=\"/b?c=/\">": "<form action=\"/k/a\"\nhx-get=\"/k/b?c=/\">",
		`<a href="https://h/">`:                   "",
		`<input value="/a">`:                      "",
		`<pre>&lt;a href="/a"&gt;</pre>`:          "",
	} {
		if want == "" {
			want = page
		}
		if got := basePath("/k").addTo(page); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
