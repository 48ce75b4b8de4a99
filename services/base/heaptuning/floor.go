// Package heaptuning tunes the memory of a whole process. Only the command that runs the process may call it, never a service.
package heaptuning

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	defaultGCPercent = 100
	// runtimeFloorBytes is the smallest heap that Go collects at defaultGCPercent. It grows with the percentage.
	runtimeFloorBytes = 4 << 20
)

// KeepHeapFloor makes collections of a small heap rarer, unless GOGC is set. A memory limit still applies; 0 means none.
func KeepHeapFloor(limitBytes uint64) {
	if os.Getenv("GOGC") == "" {
		tuner{limitBytes: limitBytes, percent: defaultGCPercent}.adjust()
	}
}

// floorBytes is how much garbage a small heap may gather between collections. A broker's live heap is a few MiB, so by Go's default a
// busy one would collect dozens of times a second for each processor, and each collection pauses all of them.
func floorBytes(processors int, limitBytes uint64) uint64 {
	const perProcessor, least, most, partOfLimit = 8 << 20, 16 << 20, 256 << 20, 16
	bytes := min(uint64(processors)*perProcessor, most)
	if limitBytes > 0 {
		bytes = min(bytes, limitBytes/partOfLimit)
	}
	return max(bytes, least)
}

type tuner struct {
	limitBytes uint64
	percent    int
}

// adjust sets the percentage for the next collection, and runs again after it.
func (t tuner) adjust() {
	percent := gcPercent(floorBytes(runtime.GOMAXPROCS(0), t.limitBytes), scannedBytes())
	if percent != t.percent {
		debug.SetGCPercent(percent)
	}
	t.percent = percent
	runtime.AddCleanup(new(*byte), tuner.adjust, t)
}

// scannedBytes is what the last collection found live, with stacks and globals.
func scannedBytes() uint64 {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64() + samples[1].Value.Uint64() + samples[2].Value.Uint64()
}

// gcPercent moves in coarse steps, because each change stops the world.
func gcPercent(floorBytes, scannedBytes uint64) int {
	percent := 100 * floorBytes / max(runtimeFloorBytes, scannedBytes)
	step := uint64(25)
	for percent > 16*step {
		step *= 2
	}
	return int(max(percent/step*step, defaultGCPercent))
}
