package heaptuning

import (
	"runtime"
	"testing"
)

func TestGCPercent(t *testing.T) {
	for liveMiB, want := range map[uint64]int{0: 400, 4: 400, 6: 250, 15: 100, 16: 100, 4096: 100} {
		if got := gcPercent(16<<20, liveMiB<<20); got != want {
			t.Errorf("%d MiB live: got %d %%, want %d", liveMiB, got, want)
		}
	}
}

func TestTheFloorFollowsTheMachine(t *testing.T) {
	for _, c := range []struct{ processors, limitMiB, wantMiB, wantPercent int }{
		{1, 0, 16, 400}, {2, 4096, 16, 400}, {16, 0, 128, 3200}, {16, 512, 32, 800}, {16, 64, 16, 400}, {128, 0, 256, 6400},
	} {
		floor := floorBytes(c.processors, uint64(c.limitMiB)<<20)
		if percent := gcPercent(floor, 0); floor != uint64(c.wantMiB)<<20 || percent != c.wantPercent {
			t.Errorf("got %d MiB and %d %% for an empty heap, want %+v", floor>>20, percent, c)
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
