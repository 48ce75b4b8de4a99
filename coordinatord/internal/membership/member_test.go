package membership

import (
	"maps"
	"runtime"
	"strconv"
	"testing"
)

func liveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestAWideSubscriptionLeavesNoMemoryBehind(t *testing.T) {
	want := map[string]int{"7": 1}
	counters := maps.Clone(want)
	before := liveBytes()
	names := make([]string, 100_000)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	counters = CountAll(counters, names, 1)
	counters = CountAll(counters, names, -1)
	if kept := liveBytes() - before; kept > 1<<20 || !maps.Equal(counters, want) {
		t.Errorf("got %d counters in %d bytes, want %v in less than 1 MiB", len(counters), kept, want)
	}
}
