package properties

import "testing"

func TestLine(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"listeners", "A://h:1,B://h:2", "listeners=A://h:1,B://h:2"},
		{"empty", "", "empty="},
		{"#a b:c=d!", "#a b:c=d!", `\#a\ b\:c\=d\!=#a b:c=d!`},
		{"blanks", "  a ", `blanks=\  a `},
		{"lines", "a\r\n\tb\\", `lines=a\r\n\tb\\`},
		{"password", "é😀\x00\x7f", `password=\u00e9\ud83d\ude00\u0000\u007f`},
	} {
		if got := Line(c.key, c.value); got != c.want+"\n" {
			t.Errorf("%q=%q: got %q, want the line %q", c.key, c.value, got, c.want)
		}
	}
}

func TestEncodeSortsByKey(t *testing.T) {
	if got, want := Encode(map[string]string{"b": "1", "a.b": "2", "a": "3"}), "a=3\na.b=2\nb=1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
