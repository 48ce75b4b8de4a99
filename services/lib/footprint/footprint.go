// Package footprint tunes the memory of a whole process. Only main may call it, never a service.
package footprint

import (
	"context"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
)

// A broker's live heap is a few MiB, so by Go's default a busy one would collect dozens of times a second. And since an allocation
// starts each collection, every one would delay a request, however idle the broker is. A small heap is therefore collected by a
// timer, and Go's own trigger is only the upper bound.
const (
	// checkInterval is the mean time between two looks at the heap.
	checkInterval = 250 * time.Millisecond
	// checksPerCollection keeps collections, which take about 4 ms on such a heap, below 1 % of the time and so out of the p99.
	checksPerCollection = 3
	// minGarbageBytes is the least that is worth a collection.
	minGarbageBytes = 2 << 20
	// smallHeapBytes is the most garbage that may wait for the timer, and the live heap from which Go's default applies.
	smallHeapBytes = 16 << 20

	defaultGCPercent = 100
	maxGCPercent     = 400
)

// PaceCollections collects a small heap by the clock until ctx is done, unless GOGC is set. GOMEMLIMIT still applies.
// processes is how many a request passes through, since their collections add up in its latency.
func PaceCollections(ctx context.Context, processes int) {
	if os.Getenv("GOGC") != "" {
		return
	}
	adjustGC(defaultGCPercent)
	var s schedule
	interval := time.Duration(processes) * checkInterval
	// The jitter avoids falling into step with a periodic client.
	for lifecycle.Sleep(ctx, interval*3/4+rand.N(interval/2)) == nil {
		if s.due(readHeap()) {
			runtime.GC()
		}
	}
}

// heap is the collector's state at one moment.
type heap struct {
	// scannedBytes is what the last collection found live, with stacks and globals. newBytes were allocated since.
	scannedBytes, newBytes uint64
	collections            uint64
}

func readHeap() heap {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples)
	live, roots, objects := samples[0].Value.Uint64(), samples[1].Value.Uint64()+samples[2].Value.Uint64(), samples[3].Value.Uint64()
	return heap{scannedBytes: live + roots, newBytes: objects - min(objects, live), collections: samples[4].Value.Uint64()}
}

// schedule counts the checks since the last collection, whoever started it.
type schedule struct {
	collections uint64
	checks      int
}

// due reports whether to collect now.
func (s *schedule) due(h heap) bool {
	if h.collections != s.collections {
		*s = schedule{collections: h.collections}
	}
	s.checks++
	return s.checks >= checksPerCollection && h.scannedBytes < smallHeapBytes && h.newBytes >= max(minGarbageBytes, h.scannedBytes/4)
}

// adjustGC sets the percentage for the next collection, and runs again after it.
func adjustGC(last int) {
	percent := gcPercent(readHeap().scannedBytes)
	if percent != last {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adjustGC, percent)
}

// gcPercent moves in coarse steps, because each change stops the world.
func gcPercent(scannedBytes uint64) int {
	const step = 25
	percent := 100 * smallHeapBytes / max(1, scannedBytes)
	return int(min(max(percent/step*step, defaultGCPercent), maxGCPercent))
}
