// Package heaptuning tunes the memory of a whole process. Only the command that runs the process may call it, never a service.
package heaptuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// heapFloorBytes is how much garbage a small heap may gather between collections. A broker's live heap is a few MiB, so by Go's
	// default a busy one would collect dozens of times a second.
	heapFloorBytes = 16 << 20

	defaultGCPercent = 100
	maxGCPercent     = 400
)

// KeepHeapFloor makes collections of a small heap rarer, unless GOGC is set. A memory limit still applies.
func KeepHeapFloor() {
	if os.Getenv("GOGC") == "" {
		adjustGC(defaultGCPercent)
	}
}

// adjustGC sets the percentage for the next collection, and runs again after it.
func adjustGC(last int) {
	percent := gcPercent(scannedBytes())
	if percent != last {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adjustGC, percent)
}

// scannedBytes is what the last collection found live, with stacks and globals.
func scannedBytes() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() + samples[1].Value.Uint64() + samples[2].Value.Uint64()
}

// gcPercent moves in coarse steps, because each change stops the world.
func gcPercent(scannedBytes uint64) int {
	const step = 25
	percent := 100 * heapFloorBytes / max(1, scannedBytes)
	return int(min(max(percent/step*step, defaultGCPercent), maxGCPercent))
}
