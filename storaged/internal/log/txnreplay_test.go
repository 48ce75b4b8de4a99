package log

import (
	"errors"
	"math"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func neverRollsByAge(o *Options) { o.Config.SegmentMs = math.MaxInt64 }

// mirrorWithGap has two transactions that begin in the first segment. The second segment, at offset 2, has a gap and then their abort
// markers. With filled, an empty batch stands for the gap.
func mirrorWithGap(t *testing.T, filled bool) *fixture {
	f := newFixture(t, t.TempDir(), neverRollsByAge)
	f.append(1, spec{pid: 3, txn: true}, spec{pid: 4, txn: true})
	err := f.Roll()
	f.append(1, spec{pid: 3, sequence: 1, txn: true})
	gap := Mirrored{LeaderEpoch: 1000, SkipTo: 10}
	if !filled {
		gap.Records = buffers(makeBatch(t, 9, 1, spec{}), 50)
	}
	_, gapErr := f.AppendMirrored(&gap)
	f.append(1, spec{pid: 3, sequence: 2, txn: true})
	f.marker(1, 3, 0, recordbatch.Abort)
	f.marker(1, 4, 0, recordbatch.Abort)
	if err := errors.Join(err, gapErr, f.Roll()); err != nil {
		t.Fatal(err)
	}
	f.append(1, spec{})
	return f
}

func (f *fixture) wantAborted(base int64, want ...storage.AbortedTransaction) {
	f.t.Helper()
	if got, err := f.AbortedTransactions(0, f.LogEndOffset()); err != nil || !slices.Equal(got, want) {
		f.t.Fatalf("got the aborted transactions %v, %v, want %v", got, err, want)
	}
	if v, err := f.Check(base, unpaced); err != nil || !v.Intact() {
		f.t.Fatalf("got %+v, %v, want an intact segment", v, err)
	}
}

// loseTxnIndex reopens the log without a segment's index. The start notices that only by the checksums.
func (f *fixture) loseTxnIndex(t *testing.T, base int64, withChecksums bool) {
	t.Helper()
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	remove(t, segmentPath(f.Dir(), base, txnIndexSuffix))
	if withChecksums {
		remove(t, f.dir.file(txnSumsName))
	}
	f.o.CleanShutdown = true
	f.open()
}

func TestRebuiltIndexHasTheTransactionsAroundAGap(t *testing.T) {
	both := []storage.AbortedTransaction{{ProducerID: 3, FirstOffset: 0}, {ProducerID: 4, FirstOffset: 1}}
	for name, c := range map[string]struct {
		filled, byRestore bool
		want              []storage.AbortedTransaction
	}{
		"a gap, at the start":          {want: both},
		"a gap, by a restore":          {byRestore: true, want: both},
		"an empty batch, at the start": {filled: true, want: both},
		// Without the checksums, the second transaction looks like one whose commit marker was given up.
		"an empty batch, by a restore": {filled: true, byRestore: true, want: both[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			f := mirrorWithGap(t, c.filled)
			batches := f.all(0)
			f.loseTxnIndex(t, 2, c.byRestore)
			if c.byRestore {
				f.restore(2, batches)
			}
			f.wantAborted(2, c.want...)
			if got, err := f.AbortedTransactions(0, 2); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("a reader of the first segment gets %v, %v, want %v", got, err, c.want)
			}
		})
	}
}

func TestRestoreMendsWhatTheCheckOfASegmentWithAGapHasFound(t *testing.T) {
	f := newFixture(t, t.TempDir(), neverRollsByAge)
	f.append(1, spec{pid: 3, txn: true})
	err := f.Roll()
	f.marker(1, 3, 0, recordbatch.Abort)
	_, gapErr := f.AppendMirrored(&Mirrored{LeaderEpoch: 1000, Records: buffers(makeBatch(t, 9, 1, spec{}), 50)})
	if err := errors.Join(err, gapErr, f.Roll()); err != nil {
		t.Fatal(err)
	}
	batches := f.all(1)
	remove(t, segmentPath(f.Dir(), 0, logSuffix)) // Only the snapshot still knows the transaction.
	f.loseTxnIndex(t, 1, true)
	if v, err := f.Check(1, unpaced); err != nil || v.IndexFault == "" {
		t.Fatalf("got %+v, %v, want a fault of the index", v, err)
	}
	f.restore(1, batches)
	f.wantAborted(1, storage.AbortedTransaction{ProducerID: 3, FirstOffset: 0})
}

func TestCommitMarkerThatIsGivenUpKeepsItsRecordsVisible(t *testing.T) {
	for name, want := range map[string][]storage.AbortedTransaction{
		"before an aborted transaction":   {{ProducerID: 3, FirstOffset: 2}},
		"before an abort without records": nil,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, t.TempDir(), neverRollsByAge)
			f.append(1, spec{pid: 3, txn: true})
			committed := f.all(0)
			f.marker(1, 3, 0, recordbatch.Commit)
			if want != nil {
				f.append(1, spec{pid: 3, sequence: 1, txn: true})
			}
			f.marker(1, 3, 0, recordbatch.Abort)
			aborted := f.all(2)
			if err := f.Roll(); err != nil {
				t.Fatal(err)
			}
			f.restore(0, slices.Concat(committed, []byte(filler(1, 2, 1)), aborted))
			f.wantAborted(0, want...)
		})
	}
}
