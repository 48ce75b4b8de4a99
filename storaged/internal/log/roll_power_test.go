package log

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
	"time"

	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// emptyOnFailingDisk returns an empty log that can lose its power, or fail after some steps.
func emptyOnFailingDisk(t *testing.T, edit func(*Options)) *rotting {
	r := &rotting{disk: memfs.New(func() time.Time { return time.UnixMilli(1) }), inject: func(vfstest.Op, string) error { return nil }}
	r.fixture = newFixture(t, "/disk", func(o *Options) {
		o.FS = vfstest.Faulty{FS: r.disk, Inject: func(op vfstest.Op, name string) error { return r.inject(op, name) }}
		edit(o)
	})
	return r
}

func compacted(o *Options) {
	neverRollsByAge(o)
	o.Config.CleanupCompact = true
}

// losePower keeps all names, as after any commit of the file system's journal, and none of the unsynced contents.
func (r *rotting) losePower() {
	r.Abandon()
	r.must(r.disk.SyncDir("/disk"))
	r.disk.LosePower(func(int) int { return 0 })
	r.reopen(true)
}

func TestPowerLossAfterARollLeavesNoGap(t *testing.T) {
	for name, policy := range map[string]func(*Options){"delete": neverRollsByAge, "compact": compacted} {
		t.Run(name, func(t *testing.T) {
			r := emptyOnFailingDisk(t, policy)
			r.append(1, spec{pid: 3, txn: true})
			r.must(r.Sync())
			r.marker(1, 3, 0, recordbatch.Abort)
			r.must(r.Roll())
			r.losePower()
			if end := r.LogEndOffset(); end != 1 {
				t.Fatalf("got the end %d, want 1, so that the replica fetches the marker again", end)
			}
		})
	}
}

func TestPowerLossAfterTheRollOfAFlushedLogKeepsItsAbortedTransactions(t *testing.T) {
	for name, flush := range map[string]bool{"before the next flush": false, "after it": true} {
		t.Run(name, func(t *testing.T) {
			r := emptyOnFailingDisk(t, neverRollsByAge)
			r.append(1, spec{pid: 3, txn: true})
			r.marker(1, 3, 0, recordbatch.Abort)
			r.must(r.Flush())
			r.reopen(true) // Recovery writes the transaction index again, and does not sync it.
			r.must(r.Roll())
			if flush {
				r.must(r.Flush())
			}
			r.losePower()
			if got, err := r.AbortedTransactions(0, 2); len(got) != 1 {
				t.Fatalf("got the aborted transactions %v, %v, want one", got, err)
			}
		})
	}
}

func TestWhatRecoveryHasCutStaysAwayAfterAPowerLoss(t *testing.T) {
	r := emptyOnFailingDisk(t, neverRollsByAge)
	r.append(1, spec{})
	r.must(r.Flush())
	r.Abandon()
	r.must(writeSynced(r.disk, segmentPath(r.Dir(), 0, logSuffix), append(r.contents(0), "torn"...)))
	r.reopen(true)
	r.must(r.Roll())
	r.append(1, spec{})
	r.must(r.Flush())
	r.losePower()
	if v, err := r.Check(0, unpaced); err != nil || !v.Intact() {
		t.Fatalf("got %+v, %v, want an intact segment", v, err)
	}
}

func (r *rotting) contents(base int64) []byte {
	data, err := r.disk.ReadFile(segmentPath(r.Dir(), base, logSuffix))
	r.must(err)
	return data
}

// A repair may leave a gap after a segment that has not been flushed, if the other replicas have compacted it.
func TestGapOfAnInterruptedRepairIsNoLoss(t *testing.T) {
	for steps, done := 0, false; !done; steps++ {
		r := emptyOnFailingDisk(t, compacted)
		r.append(1, spec{})
		kept := r.all(0)
		r.append(1, spec{})
		r.must(r.Roll())
		r.append(1, spec{})
		last := r.all(2)
		done = r.failAfter(steps, func() error { return r.tryRestore(0, kept) })
		r.reopen(true)
		if !bytes.HasSuffix(r.all(0), last) {
			t.Fatalf("after %d steps: got the segments %+v, want the record at offset 2 too", steps, r.Segments())
		}
	}
}

func TestInterruptedRepairKeepsTheSnapshotAtTheLocalStart(t *testing.T) {
	for steps, done := 0, false; !done; steps++ {
		r := emptyOnFailingDisk(t, func(o *Options) {
			neverRollsByAge(o)
			o.Config.RemoteStorageEnable = true
			o.Config.LocalRetentionBytes = 1
			o.Config.LocalRetentionMs = -1
		})
		r.append(1, spec{pid: 3, txn: true})
		r.must(r.Roll())
		r.append(1, spec{})
		r.must(r.Roll())
		r.append(1, spec{})
		r.must(r.Flush())
		r.SetHighWatermark(3)
		r.SetRemoteEndOffset(1)
		_, err := r.ApplyRetention(r.clock)
		r.must(err)
		batches := r.all(1)
		done = r.failAfter(steps, func() error { return r.tryRestore(1, batches) })
		r.reopen(true)
		if _, err := r.disk.Stat(r.snapshots.path(1)); err != nil {
			t.Fatalf("after %d steps: %v", steps, err)
		}
	}
}

// The snapshot may become that at the local start of a tiered log.
func TestFlushAfterARollKeepsItsSnapshotThroughAPowerLoss(t *testing.T) {
	r := emptyOnFailingDisk(t, neverRollsByAge)
	r.append(1, spec{pid: 3, txn: true})
	r.must(r.Roll())
	r.append(1, spec{})
	r.must(r.Roll())
	r.append(1, spec{})
	r.must(r.Flush())
	want, err := r.disk.ReadFile(r.snapshots.path(1))
	r.must(err)
	r.losePower()
	if got, err := r.disk.ReadFile(r.snapshots.path(1)); !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes, %v, want the %d of the snapshot", len(got), err, len(want))
	}
}

func TestRollReplacesTheSnapshotOfAShutdownThatAPowerLossHasEmptied(t *testing.T) {
	r := emptyOnFailingDisk(t, neverRollsByAge)
	r.append(1, spec{pid: 3, txn: true})
	r.reopen(false)
	r.losePower()
	r.must(r.Roll())
	data, err := r.disk.ReadFile(r.snapshots.path(1))
	r.must(err)
	if snapshot, err := producerstate.ParseSnapshot(data); len(snapshot) != 1 {
		t.Fatalf("got the snapshot %+v, %v, want one with producer 3", snapshot, err)
	}
}

// The gap before the new segment is the cleaner's, and no lost tail.
func TestACrashAfterARollInAGapKeepsTheNewSegment(t *testing.T) {
	r := emptyOnFailingDisk(t, compacted)
	follow := func(offsets ...int64) {
		for _, offset := range offsets {
			r.must(r.AppendAsFollower(mem.BufferSlice{mem.SliceBuffer(makeBatch(t, offset, 1, spec{}))}))
		}
	}
	follow(0, 5)
	r.must(r.TruncateTo(5))
	r.must(r.Roll())
	follow(5, 6, 7)
	r.must(r.Sync())
	r.Abandon()
	r.reopen(true)
	if end := r.LogEndOffset(); end != 8 {
		t.Fatalf("got the end %d, want 8", end)
	}
}
