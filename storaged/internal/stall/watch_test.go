package stall

import (
	"slices"
	"testing"
	"time"
)

const timeout = 8 * time.Second

func pass(w *Watch, d time.Duration) *State {
	for range d / Tick {
		w.Advance(timeout)
	}
	return w.State()
}

func TestOnlyAnOperationThatDoesNotReturnHangs(t *testing.T) {
	for op := range ops {
		w := New()
		for range 10 {
			slow := w.Begin(op)
			if got := pass(w, timeout-Tick); got.Hung || !got.Lagging {
				t.Fatalf("a slow %s: got %+v, want lagging only", op, got)
			}
			slow.End()
		}
		w.Begin(op)
		w.Begin(op).End()
		if got := pass(w, timeout+Tick); !got.Hung || got.Op != op || got.ReadsHang != (op == Read) {
			t.Errorf("a %s that does not return: got %+v, want it to hang", op, got)
		}
	}
}

func TestASyncGetsTimeForItsBytes(t *testing.T) {
	w := New()
	w.Begin(Sync)
	w.current.Load().syncBytes.Add(30 * slowSyncBytesPerSecond)
	if got := pass(w, 30*time.Second); got.Lagging {
		t.Errorf("got %+v, want nothing overdue", got)
	}
	if got := pass(w, timeout+Tick); !got.Hung {
		t.Errorf("got %+v, want it to hang", got)
	}
}

func TestProbationGrowsWhileADiskFlaps(t *testing.T) {
	w := New()
	var got []int
	for _, quiet := range []time.Duration{time.Second, time.Minute, time.Minute, time.Minute, time.Hour, 0} {
		stuck := w.Begin(Write)
		got = append(got, int(pass(w, timeout+Tick).Probation.Seconds()))
		stuck.End()
		pass(w, quiet)
	}
	if want := []int{5, 5, 10, 20, 40, 5}; !slices.Equal(got, want) {
		t.Errorf("got probations of %v seconds, want %v", got, want)
	}
}
