// Package footprint tunes the memory of a whole process. Only main may call it, never a service.
package footprint

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// minHeapBytes is the heap size below which no garbage is collected. A broker's live heap is a few MiB, so by Go's default it
	// would collect dozens of times a second, and those collections would be its tail latency.
	minHeapBytes = 16 << 20
	// goMinHeapBytes is Go's own minimum at the default percentage; the runtime scales it with the percentage.
	goMinHeapBytes   = 4 << 20
	defaultGCPercent = 100
)

// KeepMinimumHeap makes collections rarer while the heap is small, unless GOGC is set. GOMEMLIMIT still applies.
func KeepMinimumHeap() {
	if os.Getenv("GOGC") == "" {
		adjustGC(defaultGCPercent)
	}
}

// adjustGC sets the percentage for the next collection, and runs again after it.
func adjustGC(current int) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	percent := gcPercent(samples[0].Value.Uint64(), samples[1].Value.Uint64()+samples[2].Value.Uint64())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adjustGC, percent)
}

// gcPercent moves in coarse steps, because each change stops the world.
func gcPercent(liveBytes, rootBytes uint64) int {
	const step = 50
	if liveBytes >= minHeapBytes {
		return defaultGCPercent
	}
	percent := int(100 * (minHeapBytes - liveBytes) / max(1, liveBytes+rootBytes))
	return min(max(percent/step*step, defaultGCPercent), 100*minHeapBytes/goMinHeapBytes)
}
