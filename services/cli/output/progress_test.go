package output

import (
	"strings"
	"testing"
	"time"
)

func TestProgressEstimates(t *testing.T) {
	var out strings.Builder
	p := Progress{out: &out}
	for _, step := range []struct {
		second, left int64
		want         string
	}{{0, 1000, "x"}, {10, 900, "x, about 1m31s to go"}, {50, 950, "x, not catching up"}} {
		out.Reset()
		p.Update(time.Unix(step.second, 0), step.left, "x")
		if out.String() != "\r"+step.want+"\x1b[K" {
			t.Errorf("at %d s: got %q, want %q", step.second, &out, step.want)
		}
	}
}
