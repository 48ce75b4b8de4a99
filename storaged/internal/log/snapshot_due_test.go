package log

import (
	"bytes"
	"os"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

func TestLargeSnapshotIsWrittenAfterTheRoll(t *testing.T) {
	const producers = 2*producerstate.SnapshotChunkEntries + 1
	rolledLog := func(t *testing.T, rolled func()) *fixture {
		f := newFixture(t, t.TempDir(), func(o *Options) {
			o.Rolled = rolled
			o.Config.SegmentBytes = 1 << 30
			o.Config.SegmentIndexBytes = 1 << 20
		})
		t.Cleanup(func() { f.Abandon() })
		specs := make([]spec, producers)
		for i := range specs {
			specs[i] = spec{pid: int64(i + 1), txn: i == 1, timestamp: f.clock.UnixMilli()}
		}
		f.append(1, specs...)
		// With the recovery point at the roll, recovery skips the old segment.
		if err := f.Flush(); err != nil {
			t.Fatal(err)
		}
		if err := f.Roll(); err != nil {
			t.Fatal(err)
		}
		return f
	}
	onDisk := func(f *fixture) ([]byte, error) { return os.ReadFile(segmentPath(f.Dir(), producers, snapshotSuffix)) }
	want, err := onDisk(rolledLog(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	for name, next := range map[string]func(f *fixture) error{
		"roll":     (*fixture).Roll,
		"close":    (*fixture).Close,
		"truncate": func(f *fixture) error { return f.TruncateTo(producers) },
		"read":     func(f *fixture) error { _, err := f.ProducersAt(producers); return err },
		"crash":    func(f *fixture) error { f.reopen(true); return nil },
		"expiry":   func(f *fixture) error { f.Producers().Expire(f.clock.Add(time.Hour), time.Second); return f.Flush() },
		"flush beside appends": func(f *fixture) (err error) {
			var flush sync.WaitGroup
			flush.Go(func() { err = f.Flush() })
			for id := int64(producers); id > 2; id -= 50 {
				f.append(1, spec{pid: id, sequence: 1})
			}
			flush.Wait()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := rolledLog(t, func() {})
			f.append(1, spec{pid: 1, sequence: 1, timestamp: f.clock.UnixMilli()}, spec{pid: 1, sequence: 2}, spec{pid: producers + 1})
			f.marker(1, 2, 0, recordbatch.Commit)
			if _, err := onDisk(f); !isNotExist(err) {
				t.Fatalf("got %v, want no snapshot file yet", err)
			}
			if err := next(f); err != nil {
				t.Fatal(err)
			}
			if got, err := onDisk(f); !bytes.Equal(got, want) {
				t.Errorf("got %d bytes and error %v, want the %d bytes of the state at the roll", len(got), err, len(want))
			}
		})
	}
}
