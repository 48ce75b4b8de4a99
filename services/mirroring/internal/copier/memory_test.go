package copier

import (
	"math"
	"testing"
)

func TestMemoryGoesToTheLinksThatWantIt(t *testing.T) {
	const total, count, own, shared = 8000, 10, 100, 7000
	m := &memory{totalBytes: total, loans: map[*link]loan{}}
	links := make([]*link, count)
	for i := range links {
		links[i] = new(link)
		m.count(links[i], 1)
	}
	for _, step := range []struct {
		what                 string
		link                 int
		wanted, excess, want int64
	}{
		{"an idle link", 0, 0, 0, own},
		{"the only backlog", 1, math.MaxInt64, 0, own + shared},
		{"a second backlog, while the first has all", 2, math.MaxInt64, 0, own},
		{"the first, whose leader is slow", 1, math.MaxInt64, 1000, own + shared/2},
		{"the second, beside what that leader holds", 2, math.MaxInt64, 0, own + shared/2 - 1000},
		{"a link that keeps up", 3, own + 200, 0, own},
		{"the first, after its leader has caught up", 1, math.MaxInt64, 0, own + (shared-200)/2},
		{"the link that keeps up, again", 3, own + 200, 0, own + 200},
		{"the first, without its backlog", 1, 0, 0, own},
		{"the second, with the rest", 2, math.MaxInt64, 0, own + shared - 200},
	} {
		if got := m.claim(links[step.link], step.wanted, func(int64) int64 { return step.excess }); got != step.want {
			t.Errorf("%s: got %d bytes, want %d", step.what, got, step.want)
		}
	}
}
