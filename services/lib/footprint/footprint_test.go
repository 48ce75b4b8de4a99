package footprint

import "testing"

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		liveMiB, rootMiB uint64
		want             int
	}{{0, 0, 400}, {3, 1, 300}, {5, 1, 150}, {9, 1, 100}, {2, 100, 100}, {4096, 1, 100}} {
		if got := gcPercent(c.liveMiB<<20, c.rootMiB<<20); got != c.want {
			t.Errorf("%d MiB live, %d MiB of roots: got %d %%, want %d", c.liveMiB, c.rootMiB, got, c.want)
		}
	}
}
