package log

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func unpaced(int) error { return nil }

// restore replaces a segment by one with the given batches.
func (f *fixture) restore(base int64, batches []byte) {
	f.t.Helper()
	if err := f.tryRestore(base, batches); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) tryRestore(base int64, batches []byte) error {
	r, err := f.BeginRestore(base, base)
	if err != nil {
		return err
	}
	defer r.Close()
	for it := recordbatch.Iterate(batches); it.Next() && err == nil; {
		if it.Header().BaseOffset() >= base {
			err = r.Append(it.Bytes())
		}
	}
	if err == nil {
		err = r.Finish()
	}
	if err == nil {
		err = r.Commit(0)
	}
	return err
}

// rotting is a log of four segments with three leader epochs, and transactions that span segments.
type rotting struct {
	*fixture
	disk *memfs.Disk
	// inject decides which operations fail.
	inject    func(vfstest.Op, string) error
	intact    []byte
	aborted   []storage.AbortedTransaction
	suspected []int64
	// base is that of the second segment.
	base int64
}

func newRotting(t *testing.T) *rotting {
	var r *rotting
	r = emptyOnFailingDisk(t, func(o *Options) {
		o.CheckReads = true
		o.Config.IndexIntervalBytes = 150
		o.TopicID = uuid.UUID([]byte("sixteen bytes id"))
		o.Suspected = func(base int64) { r.suspected = append(r.suspected, base) }
	})
	for i := range int32(28) {
		epoch := i / 10
		pid := int64(1 + i%2)
		r.append(epoch, spec{records: 2, bytes: 3, timestamp: r.clock.UnixMilli() + int64(10*i), pid: pid, sequence: i / 2 * 2, txn: true})
		if i%3 == 2 {
			r.marker(epoch, pid, 0, []recordbatch.ControlType{recordbatch.Abort, recordbatch.Abort, recordbatch.Commit}[i/3%3])
		}
		if i%7 == 6 && i < 27 {
			if err := r.Roll(); err != nil {
				t.Fatal(err)
			}
		}
	}
	r.reopen(false)
	r.intact, r.base = r.all(0), r.Segments()[1].BaseOffset
	r.aborted, _ = r.AbortedTransactions(0, r.LogEndOffset())
	r.wantIntact("as written")
	return r
}

// edit changes a file of the second segment; nil removes it.
func (r *rotting) edit(suffix string, change func([]byte) []byte) {
	path := segmentPath(r.Dir(), r.base, suffix)
	data, err := r.disk.ReadFile(path)
	data = change(data)
	if err == nil && data == nil {
		err = r.disk.Remove(path)
	} else if err == nil {
		err = writeSynced(r.disk, path, data)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rotting) wantIntact(when string) {
	r.t.Helper()
	for _, s := range r.Segments() {
		if s.BaseOffset == r.LogEndOffset() {
			continue // The active segment is empty.
		}
		if v, err := r.Check(s.BaseOffset, unpaced); err != nil || !v.Intact() {
			r.t.Fatalf("%s: segment %d: got %+v, %v, want it intact", when, s.BaseOffset, v, err)
		}
	}
	aborted, err := r.AbortedTransactions(0, r.LogEndOffset())
	if err != nil || !slices.Equal(aborted, r.aborted) || !bytes.Equal(r.all(0), r.intact) {
		r.t.Fatalf("%s: got aborted transactions %v, %v, want %v and the same records", when, aborted, err, r.aborted)
	}
}

// wantFound checks that the second segment is found damaged, and that a reader gets the right batch or an error at each offset.
func (r *rotting) wantFound(when string) *Findings {
	r.t.Helper()
	verdict, err := r.Check(r.base, unpaced)
	if err != nil || verdict.Intact() {
		r.t.Fatalf("%s: got %+v, %v, want damage", when, verdict, err)
	}
	for it := recordbatch.Iterate(r.intact); it.Next() && it.Header().BaseOffset() < verdict.EndOffset; {
		offset := it.Header().LastOffset()
		lent, _, lentErr := r.Fetch(&storage.FetchRequest{Lender: freshBuffers{}}, offset, 1<<20, r.LogEndOffset(), true)
		if got := readBytes(r.t, lent); lentErr == nil && (len(got) == 0 || !bytes.HasPrefix(r.intact[it.Position():], got)) {
			r.t.Fatalf("%s: a fetch with a lender at offset %d returns other batches than were written", when, offset)
		}
		r.suspected = nil
		records, err := r.Read(offset, 1<<20, r.LogEndOffset(), true)
		if got := readBytes(r.t, records); err == nil && (len(got) == 0 || !bytes.HasPrefix(r.intact[it.Position():], got)) {
			r.t.Fatalf("%s: a read at offset %d returns other batches than were written", when, offset)
		}
		if err != nil && (!errors.Is(err, ErrDamaged) || !slices.Contains(r.suspected, r.base)) {
			r.t.Fatalf("%s: a read at offset %d: got %v and suspects %v, want damage in %d", when, offset, err, r.suspected, r.base)
		}
	}
	if _, err := r.DescribeClosed(r.base); !errors.Is(err, ErrDamaged) {
		r.t.Fatalf("%s: describing it for an upload: got %v, want %v", when, err, ErrDamaged)
	}
	return verdict
}

func TestEveryFlippedBitInASegmentIsFoundNoRace(t *testing.T) {
	r := newRotting(t)
	for at := range int(r.Segments()[1].SizeBytes) {
		for _, bit := range []int{0, 1 + at%7} {
			flip := func(b []byte) []byte { b[at] ^= 1 << bit; return b }
			r.edit(logSuffix, flip)
			when := fmt.Sprintf("bit %d of byte %d", bit, at)
			if d := r.wantFound(when).Damage; len(d) != 1 || d[0].EndOffset-d[0].StartOffset > 2 {
				t.Fatalf("%s: got %+v, want the offsets of one batch", when, d)
			}
			r.edit(logSuffix, flip)
		}
	}
}

func TestFlippedBitsInIndexesAreFound(t *testing.T) {
	for _, suffix := range []string{indexSuffix, timeIndexSuffix, txnIndexSuffix} {
		r := newRotting(t)
		whole, _ := r.disk.ReadFile(segmentPath(r.Dir(), r.base, suffix))
		for at := range whole {
			if suffix == txnIndexSuffix && at%segmentindex.AbortedTxnBytes >= segmentindex.AbortedTxnBytes-8 {
				continue // A lower last stable offset is harmless.
			}
			r.edit(suffix, func(b []byte) []byte { b[at] ^= 4; return b })
			r.unloadIdle()
			when := fmt.Sprintf("byte %d of %s", at, suffix)
			if v := r.wantFound(when); !strings.Contains(v.IndexFault, suffix+" ") {
				t.Fatalf("%s: got %+v, want a fault of that index", when, v)
			}
			r.restore(r.base, r.intact)
			r.wantIntact(when)
		}
	}
}

func TestLostFilesAreFoundAndRestored(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"missing":   func([]byte) []byte { return nil },
		"emptied":   func([]byte) []byte { return []byte{} },
		"zeroed":    func(b []byte) []byte { return make([]byte, len(b)) },
		"cut short": func(b []byte) []byte { return b[:len(b)-7] },
	} {
		for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix} {
			for _, restart := range []bool{false, true} {
				if name == "emptied" && suffix == indexSuffix {
					continue // A short index that lacks its entries only slows reads down.
				}
				when := fmt.Sprintf("%s %s, restart %v", suffix, name, restart)
				r := newRotting(t)
				r.unloadIdle()
				r.edit(suffix, change)
				if restart {
					r.reopen(false)
				}
				// Opening a log rebuilds a transaction index at once.
				if !restart || suffix != txnIndexSuffix {
					r.wantFound(when)
					r.restore(r.base, r.intact)
				}
				r.wantIntact(when)
			}
		}
	}
}

func TestMissingFirstSegmentDoesNotMoveTheLogStart(t *testing.T) {
	r := newRotting(t)
	r.base = 0
	r.edit(logSuffix, func([]byte) []byte { return nil })
	r.reopen(false)
	if got := r.LogStartOffset(); got != 0 {
		t.Fatalf("got log start offset %d, want 0", got)
	}
	r.wantFound("without its file")
}

func TestAMissingSegmentIsSuspectedAtEachStart(t *testing.T) {
	r := newRotting(t)
	r.edit(logSuffix, func([]byte) []byte { return nil })
	for start := range 3 {
		r.suspected = nil
		r.reopen(start == 2)
		r.Age()
		if !slices.Equal(r.suspected, []int64{r.base}) {
			t.Errorf("start %d: got the suspects %v, want %d", start, r.suspected, r.base)
		}
	}
}

func TestATruncationIntoAMissingSegmentKeepsItsStartMissing(t *testing.T) {
	for _, kept := range []int64{0, 4} {
		r := newRotting(t)
		r.edit(logSuffix, func([]byte) []byte { return nil })
		r.reopen(false)
		end := r.base + kept
		if err := r.TruncateTo(end); err != nil {
			t.Fatal(err)
		}
		r.append(5, spec{records: 1, bytes: 3})
		for _, crash := range []bool{false, true} {
			r.reopen(crash)
			v, err := r.Check(r.base, unpaced)
			if err != nil || r.LogEndOffset() != end+1 || v.Intact() != (kept == 0) || kept > 0 && v.EndOffset != end {
				t.Fatalf("cut at %d: got %+v, %v and the log end %d, want %d missing records and one more", end, v, err, r.LogEndOffset(), kept)
			}
		}
	}
}

func TestCompactedSegmentThatIsCutAtABatchIsFound(t *testing.T) {
	r := newRotting(t)
	r.o.Config.CleanupCompact = true
	r.edit(logSuffix, func(b []byte) []byte { return b[:header(b).Size()] })
	r.reopen(false)
	r.wantFound("after its first batch")
}

func TestReadErrorIsDamageUnlessTheWholeDiskFails(t *testing.T) {
	r := newRotting(t)
	broken := segmentPath(r.Dir(), r.base, logSuffix)
	r.inject = func(op vfstest.Op, name string) error {
		if op == vfstest.OpRead && strings.HasPrefix(name, broken) {
			return syscall.EIO
		}
		return nil
	}
	r.wantFound("with a bad sector")
	broken = r.Dir()
	if _, err := r.Read(r.base, 1<<20, r.LogEndOffset(), true); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want a plain I/O error", err)
	}
}

func TestRestoreSurvivesAPowerLossAtAnyStep(t *testing.T) {
	for steps, done := 0, false; !done; steps++ {
		r := newRotting(t)
		r.edit(logSuffix, func(b []byte) []byte { b[200] ^= 1; return b })
		left := steps
		r.inject = func(op vfstest.Op, _ string) error {
			left--
			if left < 0 && op != vfstest.OpRead {
				return os.ErrClosed
			}
			return nil
		}
		done = r.tryRestore(r.base, r.intact) == nil
		r.inject = func(vfstest.Op, string) error { return nil }
		r.disk.LosePower(rand.New(rand.NewPCG(1, uint64(steps))).IntN)
		r.reopen(true)
		when := fmt.Sprintf("after %d steps", steps)
		if v, err := r.Check(r.base, unpaced); err != nil || len(v.Damage) > 1 || done && !v.Intact() {
			t.Fatalf("%s: got %+v, %v, want the old segment or the new one", when, v, err)
		}
		r.restore(r.base, r.intact)
		r.wantIntact(when)
	}
}

func TestOffsetsThatAreGivenUpKeepAbortedRecordsHidden(t *testing.T) {
	r := newRotting(t)
	r.edit(logSuffix, func(b []byte) []byte { return make([]byte, len(b)) })
	restore, err := r.BeginRestore(r.base, r.base)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(restore.GiveUp(r.base, restore.EndOffset()), restore.Finish(), restore.Commit(0)); err != nil {
		t.Fatal(err)
	}
	restore.Close()
	r.reopen(false)
	r.intact = r.all(0)
	r.wantIntact("after giving up")
	if err := r.VerifyCopy(r.intact); err != nil {
		t.Errorf("got %v, want batches that another replica takes", err)
	}
}

func FuzzCheck(f *testing.F) {
	f.Add(uint16(3), []byte{1})
	f.Add(uint16(8), []byte{0x7f, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, at uint16, garbage []byte) {
		r := newRotting(t)
		r.edit(logSuffix, func(b []byte) []byte { copy(b[int(at)%len(b):], garbage); return b })
		v, err := r.Check(r.base, unpaced)
		if err != nil {
			t.Fatal(err)
		}
		next := v.BaseOffset
		for _, d := range v.Damage {
			if d.StartOffset < next || d.EndOffset < d.StartOffset || d.EndOffset > v.EndOffset {
				t.Fatalf("got %+v, want ranges in order within the segment", v)
			}
			next = d.EndOffset
		}
	})
}

func TestDamagedLastBatchDoesNotMoveTheLogEnd(t *testing.T) {
	for _, at := range []int{5, 7, 10, magicAt} {
		r := newRotting(t)
		end := r.LogEndOffset()
		r.base = r.Segments()[3].BaseOffset
		r.edit(logSuffix, func(b []byte) []byte {
			last := 0
			for it := recordbatch.Iterate(b); it.Next(); {
				last = it.Position()
			}
			b[last+at] ^= 1
			return b
		})
		r.reopen(false)
		r.Age()
		if r.LogEndOffset() != end || !slices.Equal(r.suspected, []int64{r.base}) {
			t.Fatalf("byte %d: got the end %d and suspects %v, want %d and %d", at, r.LogEndOffset(), r.suspected, end, r.base)
		}
		if err := r.RollPast(r.base); err != nil {
			t.Fatal(err)
		}
		r.restore(r.base, r.intact)
		r.wantIntact(fmt.Sprint("byte ", at))
	}
}

func TestDamageDoesNotMakeRetentionDeleteOrFail(t *testing.T) {
	for suffix, change := range map[string]func([]byte) []byte{
		timeIndexSuffix: func([]byte) []byte { return make([]byte, timeEntryBytes) },
		logSuffix:       func(b []byte) []byte { return b[:100] },
	} {
		r := newRotting(t)
		r.base = 0
		r.o.Config.RetentionMs = 3_600_000
		r.edit(suffix, change)
		if err := r.disk.Chtimes(segmentPath(r.Dir(), 0, logSuffix), r.clock); err != nil {
			t.Fatal(err)
		}
		r.reopen(false)
		r.SetHighWatermark(r.LogEndOffset())
		if moved, err := r.ApplyRetention(r.clock); moved || err != nil || !slices.Contains(r.suspected, 0) {
			t.Errorf("%s: got moved %v, %v and suspects %v, want only a suspicion of segment 0", suffix, moved, err, r.suspected)
		}
	}
}

func TestKafkasLogsAreIntact(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/kafka-4.4")); err != nil {
		t.Fatal(err)
	}
	entries, _ := os.ReadDir(dir)
	checked := 0
	for _, e := range entries {
		topic, partition, ok := ParseDirName(e.Name())
		if !ok || !e.IsDir() {
			continue
		}
		f := newFixture(t, dir, func(o *Options) {
			o.Topic = topic
			o.Partition = partition
			o.TopicID = uuid.Zero
			o.CleanShutdown = true
			o.Config.CleanupCompact = topic == "compacted"
		})
		if err := f.Roll(); err != nil {
			t.Fatal(err)
		}
		for _, s := range f.Segments()[:len(f.Segments())-1] {
			if v, err := f.Check(s.BaseOffset, unpaced); err != nil || !v.Intact() {
				t.Errorf("%s: got %+v, %v, want it intact", e.Name(), v, err)
			}
			checked++
		}
		f.Abandon()
	}
	if checked < 4 {
		t.Errorf("checked %d segments, want at least 4", checked)
	}
}

// BenchmarkCheckedRead shows what log.read.check.enable costs a reader of old records that are in the page cache.
func BenchmarkCheckedRead(b *testing.B) {
	for _, batchBytes := range []int{200, 16 << 10, 512 << 10} {
		b.Run(fmt.Sprint(batchBytes, "-byte batches"), func(b *testing.B) {
			f := newFixture(b, b.TempDir(), func(o *Options) {
				o.CheckReads = true
				o.Config.SegmentBytes = 1 << 30
			})
			defer f.Abandon()
			for f.Size() < 8<<20 {
				f.append(0, spec{bytes: batchBytes})
			}
			f.Age()
			f.Age()
			for i := int64(0); b.Loop(); i++ {
				records, err := f.Read(i%4*f.LogEndOffset()/8, 1<<20, f.LogEndOffset(), true)
				if err != nil {
					b.Fatal(err)
				}
				b.SetBytes(int64(records.Len()))
				records.Release()
			}
		})
	}
}
