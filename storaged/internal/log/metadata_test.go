package log

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// TestTornTopicID: a power loss may leave any beginning of a file that was not made durable, or zeros in its place.
func TestTornTopicID(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	id := f.topicID
	whole := readFile(t, f, partitionMetadataName)
	for n := range len(whole) + 1 {
		for _, content := range [][]byte{whole[:n], append(whole[:n:n], make([]byte, len(whole)-n)...)} {
			write(t, f.Dir()+"/"+partitionMetadataName, content)
			want := uuid.Zero
			if n == len(whole) {
				want = id
			}
			if got, err := ReadTopicID(f.dir.fs, f.Dir()); err != nil || got != want {
				t.Fatalf("%q gives %s, %v; want %v and no error", content, got, err, want)
			}
			f.reopen(true)
			if got := readFile(t, f, partitionMetadataName); string(got) != string(whole) {
				t.Fatalf("%q became %q, want %v", content, got, string(whole))
			}
		}
	}
}

// TestRecoveryPointFallsFirst: a crash must find the lower recovery point on disk when it finds files that were cut.
func TestRecoveryPointFallsFirst(t *testing.T) {
	for name, c := range map[string]struct {
		cut func(*fixture) error
		max int64
	}{
		"truncate":                 {func(f *fixture) error { return f.TruncateTo(2) }, 2},
		"truncate to what is left": {func(f *fixture) error { return f.TruncateTo(0) }, 0},
		"start again":              {func(f *fixture) error { return f.TruncateFullyAndStartAt(7) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			var f *fixture
			calls := 0
			f = newFixture(t, t.TempDir(), func(o *Options) {
				o.Config.SegmentBytes = 200
				o.CheckpointsLowered = func() {
					calls++
					if f.RecoveryPoint() > c.max {
						t.Errorf("the recovery point is %d", f.RecoveryPoint())
					}
					if end := f.LogEndOffset(); end != 5 {
						t.Errorf("the log ends at %d already", end)
					}
				}
			})
			for range 5 {
				f.append(1, spec{bytes: 50})
			}
			if err := f.Flush(); err != nil || f.RecoveryPoint() != 5 || calls > 0 {
				t.Fatalf("got error %v, RecoveryPoint %v, calls %v; want RecoveryPoint 5, calls at most 0 and no error", err, f.RecoveryPoint(), calls)
			}
			if err := c.cut(f); err != nil || calls != 1 {
				t.Fatalf("got error %v, calls %v; want calls 1 and no error", err, calls)
			}
			// What was never durable may go without that.
			end := f.LogEndOffset()
			f.append(1, spec{bytes: 50}, spec{bytes: 50})
			if err := f.TruncateTo(end); err != nil || calls != 1 || f.LogEndOffset() != end {
				t.Fatalf("got error %v, calls %v; want calls 1, LogEndOffset %v and no error", err, calls, end)
			}
		})
	}
}

// TestRecoveredEpochsAreWritten: a power loss may keep the records of an epoch and lose its entry. Later starts do not read them again.
func TestRecoveredEpochsAreWritten(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	f.append(4, spec{records: 2})
	stale := readFile(t, f, epochCheckpointName)
	f.append(5, spec{records: 2})
	write(t, f.Dir()+"/"+epochCheckpointName, stale)
	f.reopen(true)
	f.reopen(false)
	if got := f.EpochForOffset(2); got != 5 {
		t.Fatalf("offset 2 has epoch %d, want 5", got)
	}
}
