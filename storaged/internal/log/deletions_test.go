package log

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func (f *fixture) retain(now time.Time) {
	f.t.Helper()
	if _, err := f.ApplyRetention(now); err != nil {
		f.t.Fatal(err)
	}
}

func TestOneRecordKeepsItsSegment(t *testing.T) {
	// The segments have two records each, and the second one ends with offset 3.
	for name, keep := range map[string]func(*fixture){
		"it is not committed": func(f *fixture) { f.SetHighWatermark(3) },
		"it is not uploaded":  func(f *fixture) { f.SetRemoteEndOffset(3) },
		"it is not too old":   func(f *fixture) { f.config.LocalRetentionMs = 998 },
		"it is the log's start": func(f *fixture) {
			f.config.LocalRetentionMs = -1
			if err := f.SetLogStartOffset(3); err != nil {
				t.Fatal(err)
			}
		},
	} {
		f := segmented(t, 4, func(o *Options) {
			o.Config.RemoteStorageEnable = true
			o.Config.LocalRetentionMs = 1
			o.Config.LocalRetentionBytes = -1
		})
		f.SetRemoteEndOffset(8)
		want := f.all(3)
		keep(f)
		f.retain(f.clock.Add(time.Second))
		if got := f.Segments()[0].BaseOffset; got != 2 || !bytes.Equal(f.all(3), want) {
			t.Errorf("%s: the first segment is at %d, want 2, with its records", name, got)
		}
		f.Abandon()
	}
}

func TestARecordFromTheFutureGetsItsLocalRetention(t *testing.T) {
	f := tieredLog(t)
	f.config.LocalRetentionMs = time.Hour.Milliseconds()
	f.append(4, spec{bytes: 100, timestamp: time.Now().AddDate(50, 0, 0).UnixMilli()})
	f.SetHighWatermark(11)
	f.SetRemoteEndOffset(11)
	f.retain(time.Now())
	if got := f.LocalLogStartOffset(); got != 10 {
		t.Errorf("the local log starts at %d, want 10", got)
	}
}

func TestATieredLogFreesWhatIsDeletedBeforeItsUpload(t *testing.T) {
	f := tieredLog(t)
	if err := f.SetLogStartOffset(3); err != nil || f.Segments()[0].BaseOffset != 3 {
		t.Errorf("got %v and the segments %v, want the first at 3", err, f.Segments())
	}
}

func TestAnIdleSegmentRollsForItsUploadOnceItIsCommitted(t *testing.T) {
	for highWatermark, want := range map[int64]int{5: 1, 6: 2} {
		f := newFixture(t, t.TempDir(), func(o *Options) {
			o.Config.RemoteStorageEnable = true
			o.Config.LocalRetentionMs = 0
			o.Config.LocalRetentionBytes = -1
		})
		if err := f.TruncateFullyAndStartAt(5); err != nil {
			t.Fatal(err)
		}
		f.append(1, spec{timestamp: 1})
		f.SetHighWatermark(highWatermark)
		f.retain(f.clock)
		if got := f.Segments(); len(got) != want {
			t.Errorf("at the high watermark %d: got the segments %v, want %d", highWatermark, got, want)
		}
		f.Abandon()
	}
}

func TestOnlyUploadedSegmentsCountAsRemote(t *testing.T) {
	f := tieredLog(t)
	f.SetRemoteEndOffset(4)
	if local, remote := f.LocalAndRemoteSize(); local != f.Size() || remote != local/10*4 {
		t.Errorf("got %d remote bytes of %d, want those of 4 segments of 10", remote, local)
	}
}

func TestOpeningALogRemovesOnlyLeftovers(t *testing.T) {
	f := segmented(t, 3, nil)
	f.append(1, spec{pid: 3, txn: true})
	f.marker(1, 3, 0, recordbatch.Abort)
	f.reopen(false)
	write(t, filepath.Join(f.Dir(), "notes.txt"), []byte("an operator's"))
	want := files(t, f.Dir())
	write(t, segmentPath(f.Dir(), 999, indexSuffix), make([]byte, 8))
	write(t, segmentPath(f.Dir(), 0, logSuffix+cleanedSuffix), make([]byte, 8))
	f.reopen(false)
	if got := files(t, f.Dir()); !slices.Equal(got, want) {
		t.Errorf("got the files %v, want %v", got, want)
	}
}

func TestTheProducersOfSkippedHistorySurviveAPowerLoss(t *testing.T) {
	leader := tieredLog(t)
	producers, err := leader.ProducersAt(4)
	if err != nil {
		t.Fatal(err)
	}
	synced := false
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.RemoteStorageEnable = true
		o.FS = vfstest.Faulty{FS: o.FS, Inject: func(op vfstest.Op, name string) error {
			synced = synced || op == vfstest.OpSync && strings.Contains(name, snapshotSuffix)
			return nil
		}}
	})
	if err := f.StartLocallyAt(LocalStart{LocalStart: 4, Epochs: leader.Epochs(), Producers: producers}); err != nil || !synced {
		t.Errorf("got %v and synced=%t, want the snapshot synced", err, synced)
	}
}

func TestNoTombstoneGoesBeforeThePurgedOffsetIsSynced(t *testing.T) {
	broken := errors.New("the disk is broken")
	armed := false
	f := segmented(t, 2, func(o *Options) {
		o.Config.CleanupCompact = true
		o.FS = vfstest.Faulty{FS: o.FS, Inject: func(op vfstest.Op, name string) error {
			if armed && op == vfstest.OpSync && strings.Contains(name, purgedName) {
				return broken
			}
			return nil
		}}
	})
	want := f.all(0)
	c, err := f.BeginCleaning(CleanBounds{FirstUncleanable: 4, Config: f.config})
	if err != nil {
		t.Fatal(err)
	}
	if got := f.RecoveryPoint(); got < 4 {
		t.Errorf("the log is flushed up to %d, want all 4 records that may supersede others", got)
	}
	empty, err := c.NewSegment(0, 4096)
	if err != nil {
		t.Fatal(err)
	}
	if err := empty.Finish(f.clock); err != nil {
		t.Fatal(err)
	}
	c.Purged(1)
	armed = true
	if err := c.Replace(0, 1); !errors.Is(err, broken) {
		t.Errorf("got %v, want %v", err, broken)
	}
	armed = false
	c.Close()
	f.reopen(true)
	if got := f.all(0); !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, want all %d", len(got), len(want))
	}
}

func TestOpeningALogForgetsOnlyExpiredProducers(t *testing.T) {
	const expired, younger, inTransaction = 1, 2, 3
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = time.Minute })
	now := f.clock.UnixMilli()
	f.append(1, spec{pid: expired, timestamp: now}, spec{pid: younger, timestamp: now + 1}, spec{pid: inTransaction, timestamp: now, txn: true})
	f.clock = f.clock.Add(time.Minute)
	f.reopen(false)
	defer f.Abandon()
	if got := f.Producers().Active(); len(got) != 2 || got[0].ID == expired || got[1].ID == expired {
		t.Errorf("got %+v, want the producers %d and %d", got, younger, inTransaction)
	}
}

func TestAConfirmationCountsOnceAndForWholeSegments(t *testing.T) {
	var due int64
	f := segmented(t, 4, func(o *Options) {
		o.Config.RemoteStorageEnable = true
		o.Config.LocalRetentionMs = 1
		o.Config.LocalRetentionBytes = -1
		o.Unconfirmed = func(end int64) { due = end }
	})
	later := f.clock.Add(time.Second)
	for _, step := range []struct{ uploaded, confirmed, start, due int64 }{{4, 0, 0, 4}, {4, 3, 2, 4}, {4, 8, 4, 0}, {6, 0, 4, 6}} {
		f.SetRemoteEndOffset(step.uploaded)
		f.retain(later)
		if _, err := f.DeleteConfirmed(later, step.confirmed); err != nil {
			t.Fatal(err)
		}
		f.retain(later)
		if start := f.LocalLogStartOffset(); start != step.start || due != step.due {
			t.Fatalf("the local log starts at %d, and is due up to %d; want %+v", start, due, step)
		}
	}
}
