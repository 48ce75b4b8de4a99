package log

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func readHeld(h *Hold, from int64, maxBytes int) ([]byte, error) {
	var all []byte
	for {
		records, err := h.Read(from, maxBytes)
		if err != nil || records.Len() == 0 {
			return all, err
		}
		data, err := records.ReadAll()
		records.Release()
		if err != nil {
			return nil, err
		}
		all = append(all, data...)
		for it := recordbatch.Iterate(data); it.Next(); {
			from = it.Header().NextOffset()
		}
	}
}

// change appends, rolls, trims, expires or compacts at random, and returns what it has appended.
func (f *fixture) change(random *rand.Rand) (appended []byte) {
	var err error
	start := f.LogStartOffset()
	end := f.LogEndOffset()
	switch closed := len(f.segments) - 1; random.IntN(10) {
	case 0, 1:
		err = f.Roll()
	case 2:
		err = f.SetLogStartOffset(start + random.Int64N(end-start+1))
	case 3:
		f.clock = f.clock.Add(time.Second)
		_, err = f.ApplyRetention(f.clock)
	case 4:
		if closed > 0 {
			f.dropped(1+random.IntN(closed), func(recordbatch.Header) bool { return random.IntN(2) == 0 })
		}
	default:
		f.append(1, spec{records: 1 + random.IntN(3), bytes: 50, timestamp: f.clock.UnixMilli()})
		f.SetHighWatermark(f.LogEndOffset())
		appended = f.all(end)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.removeNow()
	return appended
}

func (f *fixture) removeNow() {
	for _, remove := range f.removals {
		remove()
	}
	f.removals = nil
}

func checkNothingIsKept(t *testing.T, f *fixture) {
	t.Helper()
	for _, name := range files(t, f.Dir()) {
		if strings.HasSuffix(name, deletedSuffix) {
			t.Errorf("got the file %s, want it removed", name)
		}
	}
}

func TestHoldReadsWhatTheLogHad(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			f := segmented(t, 3, func(o *Options) {
				o.CheckReads = seed%2 == 0
				o.Config.IndexIntervalBytes = 100
				o.Config.CleanupCompact = true
				o.Config.RetentionMs = 2500
			})
			for range 20 {
				f.change(random)
			}
			start := f.LogStartOffset()
			want := f.all(start)
			h := f.BeginHold(7)
			for range 20 {
				want = append(want, f.change(random)...)
			}
			state, err := h.EndAt(f.LogEndOffset())
			if err != nil || state.LogStart != start {
				t.Fatalf("got %+v, %v, want the start %d", state, err, start)
			}
			for step := range 30 {
				maxBytes := 1 + random.IntN(1000)
				var got []byte
				read := make(chan error)
				go func() {
					var err error
					got, err = readHeld(h, start, maxBytes)
					read <- err
				}()
				f.change(random)
				if err := <-read; err != nil || !bytes.Equal(got, want) {
					t.Fatalf("step %d: got %d bytes, %v, want the %d that the log had", step, len(got), err, len(want))
				}
			}
			h.Release()
			f.removeNow()
			checkNothingIsKept(t, f)
		})
	}
}

func TestHoldKeepsEachOffsetOnce(t *testing.T) {
	f := segmented(t, 4, nil)
	want := f.Size() / 2
	h := f.BeginHold(7)
	h.EndAt(4)
	f.dropped(4, func(recordbatch.Header) bool { return true })
	f.SetLogStartOffset(8)
	if got := h.KeptBytes(); got != want {
		t.Errorf("got %d kept bytes, want the %d of the two segments below the hold's end", got, want)
	}
}

func TestHoldHasTheEpochsOfTrimmedRecords(t *testing.T) {
	f := segmented(t, 2, nil)
	f.append(2, spec{records: 2})
	h := f.BeginHold(7)
	f.append(3, spec{})
	f.SetHighWatermark(7)
	f.SetLogStartOffset(5)
	state, err := h.EndAt(7)
	want := []kafka.EpochStart{{Epoch: 1}, {Epoch: 2, StartOffset: 4}, {Epoch: 3, StartOffset: 6}}
	if err != nil || !slices.Equal(state.Epochs, want) {
		t.Errorf("got %v, %v, want %v", state.Epochs, err, want)
	}
}

func TestWhatEndsAHold(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*fixture)
		want  error
	}{
		"a truncation at its end":    {func(f *fixture) { f.TruncateTo(6) }, nil},
		"a truncation below its end": {func(f *fixture) { f.TruncateTo(4) }, ErrHoldLost},
		"a log that starts again":    {func(f *fixture) { f.TruncateFullyAndStartAt(100) }, ErrHoldLost},
		"the next hold":              {func(f *fixture) { f.BeginHold(8) }, ErrHoldLost},
		"a crash":                    {func(f *fixture) { f.reopen(true); f.removals = nil }, ErrHoldLost},
	} {
		t.Run(name, func(t *testing.T) {
			f := segmented(t, 4, nil)
			h := f.BeginHold(7)
			h.EndAt(6)
			f.SetLogStartOffset(2)
			c.event(f)
			if _, err := readHeld(h, 0, 100); !errors.Is(err, c.want) {
				t.Fatalf("got %v, want %v", err, c.want)
			}
			if c.want != nil {
				f.removeNow()
				checkNothingIsKept(t, f)
			}
		})
	}
}
