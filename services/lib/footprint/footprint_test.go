package footprint

import (
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for liveMiB, want := range map[uint64]int{0: 400, 4: 400, 6: 250, 15: 100, 16: 100, 4096: 100} {
		if got := gcPercent(liveMiB << 20); got != want {
			t.Errorf("%d MiB live: got %d %%, want %d", liveMiB, got, want)
		}
	}
}

func TestSchedule(t *testing.T) {
	for name, c := range map[string]struct {
		liveMiB, kibPerCheck uint64
		want                 []int
	}{
		"idle":                     {6, 10, nil},
		"light load":               {6, 256, []int{8}},
		"light load, larger heap":  {12, 256, []int{12}},
		"bulk":                     {6, 2048, []int{3, 6, 9, 12}},
		"Go's trigger comes first": {6, 8192, nil},
		"large heap":               {16, 2048, nil},
	} {
		var s schedule
		var got []int
		h := heap{scannedBytes: c.liveMiB << 20}
		for check := 1; check <= 12; check++ {
			if h.newBytes += c.kibPerCheck << 10; h.newBytes >= smallHeapBytes {
				h.newBytes, h.collections = 0, h.collections+1
			}
			if s.due(h) {
				got, h.newBytes, h.collections = append(got, check), 0, h.collections+1
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got collections at checks %v, want %v", name, got, c.want)
		}
	}
}

func TestReadHeap(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	kept := make([]byte, 8<<20)
	before := readHeap()
	runtime.GC()
	after := readHeap()
	runtime.KeepAlive(kept)
	if before.newBytes < 7<<20 || after.newBytes > 1<<20 || after.scannedBytes < 8<<20 || after.collections != before.collections+1 {
		t.Errorf("got %+v before a collection and %+v after, want 8 MiB to go from new to scanned", before, after)
	}
}
