package phrase

import (
	"math"
	"testing"
)

func TestCount(t *testing.T) {
	for n, want := range []string{"0 topics", "1 topic", "2 topics"} {
		if got := Count(n, "topic"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSizes(t *testing.T) {
	for bytes, want := range map[int64][2]string{
		0:             {"0 B", "0B"},
		1023:          {"1023 B", "1023B"},
		1024:          {"1 KiB", "1.0KiB"},
		1536:          {"1.5 KiB", "1.5KiB"},
		10650 << 20:   {"10.4 GiB", "10GiB"},
		205200 << 20:  {"200 GiB", "200GiB"},
		math.MaxInt64: {"8 EiB", "8.0EiB"},
	} {
		if got := [2]string{Size(bytes), SizeCell(bytes)}; got != want {
			t.Errorf("%d: got %q, want %q", bytes, got, want)
		}
	}
	if got := SizeCell(int64(-1)); got != "" {
		t.Errorf("got %q for an unknown size, want no text", got)
	}
}
