package heaptuning

import (
	"runtime"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for liveMiB, want := range map[uint64]int{0: 400, 4: 400, 6: 250, 15: 100, 16: 100, 4096: 100} {
		if got := gcPercent(liveMiB << 20); got != want {
			t.Errorf("%d MiB live: got %d %%, want %d", liveMiB, got, want)
		}
	}
}

func TestScannedBytesCountWhatIsLive(t *testing.T) {
	kept := make([]byte, 8<<20)
	runtime.GC()
	if got := scannedBytes(); got < 8<<20 {
		t.Errorf("got %d bytes, want at least the 8 MiB that are live", got)
	}
	runtime.KeepAlive(kept)
}
