package mover

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
)

// logOf has one record for each leader epoch in the list.
func logOf(t *testing.T, epochs ...int32) *log.Log { return logOn(t, vfs.OS{}, epochs...) }

func logOn(t *testing.T, fsys vfs.FS, epochs ...int32) *log.Log {
	config, err := configdef.NewNode(nil).Topic(nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := log.Open(log.Options{Dir: t.TempDir(), Topic: "t", Config: &config, FS: fsys})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Abandon)
	for _, epoch := range epochs {
		appendBatch(t, l, epoch)
	}
	return l
}

func appendBatch(t *testing.T, l *log.Log, epoch int32) {
	o := recordbatch.NewOptions()
	o.BaseOffset = l.LogEndOffset()
	o.LeaderEpoch = epoch
	b := recordbatch.NewBuilder(nil, o)
	b.Append(1, nil, nil)
	batch, _ := b.Build() // only codecs fail, and there is none
	if err := l.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}); err != nil {
		t.Fatal(err)
	}
}

func moveInto(future *log.Log) *move {
	return &move{set: &Set{config: Config{Logger: slog.New(slog.DiscardHandler)}}, future: future}
}

func TestACopyKeepsExactlyWhatItsSourceStillHas(t *testing.T) {
	for name, c := range map[string]struct {
		source, copied []int32
		end            int64
	}{
		"it is behind":                 {[]int32{0, 0, 1, 1}, []int32{0, 0, 1}, 3},
		"the source was cut":           {[]int32{0, 0}, []int32{0, 0, 0}, 2},
		"and has grown again":          {[]int32{0, 2, 2, 2}, []int32{0, 0, 0}, 1},
		"its last epoch is gone":       {[]int32{0, 0, 0, 0, 2}, []int32{0, 0, 1}, 2},
		"and a part of the one before": {[]int32{0, 2, 2, 2}, []int32{0, 0, 1}, 1},
		"nothing is common":            {[]int32{0, 0, 0}, []int32{1, 1}, 0},
	} {
		m := moveInto(logOf(t, c.copied...))
		if err := m.align(logOf(t, c.source...)); err != nil || m.future.LogEndOffset() != c.end {
			t.Errorf("%s: got %v and the end %d, want %d", name, err, m.future.LogEndOffset(), c.end)
		}
	}
}

func TestACopyHidesWhatItsSourceHasDeleted(t *testing.T) {
	for start := range int64(4) {
		source := logOf(t, 0, 0, 0)
		m := moveInto(logOf(t, 0, 0, 0))
		if err := source.SetLogStartOffset(start); err != nil {
			t.Fatal(err)
		}
		if err := m.align(source); err != nil || m.future.LogStartOffset() != start || m.future.LogEndOffset() != 3 {
			t.Errorf("got %v and the offsets from %d up to %d, want from %d up to 3", err, m.future.LogStartOffset(), m.future.LogEndOffset(), start)
		}
	}
}

// What is read during a purge may lack a tombstone whose value the copy has.
func TestACopyTakesNothingThatWasReadDuringAPurge(t *testing.T) {
	var source *log.Log
	armed := false
	source = logOn(t, vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, _ string) error {
		if !armed || op != vfstest.OpRead {
			return nil
		}
		armed = false
		return source.Purges().Inherit(2)
	}}, 0, 0, 0)
	if err := source.Roll(); err != nil {
		t.Fatal(err)
	}
	m := moveInto(logOf(t, 0))
	armed = true
	if _, err := m.copy(source); err != nil || m.future.LogEndOffset() != 1 {
		t.Errorf("got %v and the end %d, want 1", err, m.future.LogEndOffset())
	}
}

func TestACopyThatHasMissedAPurgeStartsAgain(t *testing.T) {
	source := logOf(t, 0, 0, 0)
	m := moveInto(logOf(t, 0))
	if err := source.Purges().Inherit(2); err != nil {
		t.Fatal(err)
	}
	if _, err := m.copy(source); err != nil || m.future.LogEndOffset() != 0 {
		t.Errorf("got %v and the end %d, want an empty copy", err, m.future.LogEndOffset())
	}
}

// A copy without records may still know of a transaction whose marker is gone.
func TestOnlyABlankCopyGoesOnBelowAPurge(t *testing.T) {
	for name, c := range map[string]struct {
		startAtOne func(*log.Log) error
		end        int64
	}{
		"it is new": {func(l *log.Log) error { return l.TruncateFullyAndStartAt(1) }, 3},
		"it starts behind the remote tier": {func(l *log.Log) error {
			return l.StartLocallyAt(log.LocalStart{LocalStart: 1, Epochs: l.Epochs()})
		}, 3},
		"its records were deleted": {func(l *log.Log) error { return l.SetLogStartOffset(1) }, 1},
	} {
		source := logOf(t, 0)
		m := moveInto(logOf(t, 0))
		m.set.config.Quota = ratelimit.NewQuota(1, time.Second)
		if err := errors.Join(c.startAtOne(source), c.startAtOne(m.future)); err != nil {
			t.Fatal(err)
		}
		appendBatch(t, source, 0)
		appendBatch(t, source, 0)
		if err := source.Purges().Inherit(2); err != nil {
			t.Fatal(err)
		}
		if _, err := m.copy(source); err != nil || m.future.LogEndOffset() != c.end {
			t.Errorf("%s: got %v and the end %d, want %d", name, err, m.future.LogEndOffset(), c.end)
		}
	}
}
