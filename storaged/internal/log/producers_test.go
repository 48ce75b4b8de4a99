package log

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// produce checks and appends one batch, as a leader does for a client.
func (f *fixture) produce(s spec) (producerstate.Duplicate, error) {
	f.t.Helper()
	b := recordbatch.BatchOf(makeBatch(f.t, f.LogEndOffset(), 1, s))
	d, err := f.Producers().Check(b.Header(), recordbatch.FromClient)
	if err != nil || d.Found {
		return d, err
	}
	if err := f.Append([]recordbatch.Batch{b}); err != nil {
		f.t.Fatal(err)
	}
	return d, nil
}

func TestSequences(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	steps := []struct {
		name string
		s    spec
		want errcode.Code
		dup  int64 // base offset of the batch that is repeated, -1 for none
	}{
		{"first, not at 0", spec{pid: 9, sequence: 17}, errcode.None, -1},
		{"first", spec{pid: 1, records: 2, sequence: 0}, errcode.None, -1},
		{"again", spec{pid: 1, records: 2, sequence: 0}, errcode.None, 1},
		{"next", spec{pid: 1, records: 3, sequence: 2}, errcode.None, -1},
		{"gap", spec{pid: 1, sequence: 6}, errcode.OutOfOrderSequenceNumber, -1},
		{"the older one again", spec{pid: 1, records: 2, sequence: 0}, errcode.None, 1},
		{"same start, other length", spec{pid: 1, sequence: 2}, errcode.OutOfOrderSequenceNumber, -1},
		{"new epoch, not at 0", spec{pid: 1, epoch: 1, sequence: 5}, errcode.OutOfOrderSequenceNumber, -1},
		{"new epoch", spec{pid: 1, epoch: 1, sequence: 0}, errcode.None, -1},
		{"old epoch", spec{pid: 1, epoch: 0, sequence: 5}, errcode.InvalidProducerEpoch, -1},
		{"3 more", spec{pid: 1, epoch: 1, sequence: 1}, errcode.None, -1},
		{"", spec{pid: 1, epoch: 1, sequence: 2}, errcode.None, -1},
		{"", spec{pid: 1, epoch: 1, sequence: 3}, errcode.None, -1},
		{"", spec{pid: 1, epoch: 1, sequence: 4}, errcode.None, -1},
		{"five are remembered", spec{pid: 1, epoch: 1, sequence: 0}, errcode.None, 6},
		{"", spec{pid: 1, epoch: 1, sequence: 5}, errcode.None, -1},
		{"not six", spec{pid: 1, epoch: 1, sequence: 0}, errcode.OutOfOrderSequenceNumber, -1},
		{"near the end", spec{pid: 2, sequence: math.MaxInt32 - 1, records: 3}, errcode.None, -1},
		{"after the wrap", spec{pid: 2, sequence: 1}, errcode.None, -1},
		{"the wrapped one again", spec{pid: 2, sequence: math.MaxInt32 - 1, records: 3}, errcode.None, 12},
	}
	for _, step := range steps {
		d, err := f.produce(step.s)
		if errcode.Of(err) != step.want || d.Found != (step.dup >= 0) || d.Found && d.BaseOffset != step.dup {
			t.Errorf("%s: got %+v %v, want %v and duplicate offset %d", step.name, d, err, step.want, step.dup)
		}
	}
	want := f.Producers().Active()
	f.reopen(false)
	if got := f.Producers().Active(); !reflect.DeepEqual(got, want) {
		t.Fatal("after a close:", got, want)
	}
	f.reopen(true)
	if got := f.Producers().Active(); !reflect.DeepEqual(got, want) {
		t.Fatal("after a crash:", got, want)
	}
}

// TestGapsInWhatALeaderHas: only clients are asked for sequences without gaps; a follower takes what its leader has.
func TestGapsInWhatALeaderHas(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	if _, err := f.produce(spec{pid: 1, sequence: 0}); err != nil {
		t.Fatal(err)
	}
	if _, err := f.produce(spec{pid: 1, sequence: 3}); errcode.Of(err) != errcode.OutOfOrderSequenceNumber {
		t.Fatal(err)
	}
	if p := f.Producers().Active(); p[0].LastSequence != 0 {
		t.Fatalf("got %v, want LastSequence 0", p)
	}
	f.append(1, spec{pid: 1, sequence: 3})
	if p := f.Producers().Active(); p[0].LastSequence != 3 {
		t.Fatalf("got %v, want LastSequence 3", p)
	}
}

// TestEmptyTransactions: a marker that ends nothing holds nobody up and aborts nothing; one with a later epoch leaves the producer
// without batches.
func TestEmptyTransactions(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	f.append(1, spec{pid: 1, txn: true, records: 5}) // 0 to 4
	f.SetHighWatermark(5)
	f.marker(1, 1, 0, recordbatch.Commit)                         // 5
	f.marker(1, 1, 0, recordbatch.Commit)                         // 6
	f.marker(1, 1, 0, recordbatch.Abort)                          // 7
	f.append(1, spec{pid: 1, txn: true, sequence: 5, records: 4}) // 8 to 11
	f.marker(1, 1, 0, recordbatch.Abort)                          // 12
	f.marker(1, 1, 0, recordbatch.Abort)                          // 13
	f.append(1, spec{pid: 1, txn: true, sequence: 9})             // 14
	if f.LastStableOffset() != 0 {
		t.Fatal("the first marker is not committed:", f.LastStableOffset())
	}
	f.SetHighWatermark(15)
	got, err := f.AbortedTransactions(0, 15)
	if want := []storage.AbortedTransaction{{ProducerID: 1, FirstOffset: 8}}; err != nil || f.LastStableOffset() != 14 || !slices.Equal(got, want) {
		t.Fatalf("got LastStableOffset %v, %v, error %v; want LastStableOffset 14, %v and no error", f.LastStableOffset(), got, err, want)
	}
	f.marker(1, 1, 1, recordbatch.Abort) // 15
	if p := f.Producers().Active(); len(p) != 1 || p[0].Epoch != 1 || p[0].LastSequence != -1 || p[0].TxnStart != -1 {
		t.Fatalf("got %v; want 1 entry, Epoch 1, LastSequence -1 and TxnStart -1", p)
	}
}

// TestChecksBeforeOneAppend: batches that go out together are checked one after the other.
func TestChecksBeforeOneAppend(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	var batches []recordbatch.Batch
	for i, step := range []struct {
		sequence int32
		want     errcode.Code
		dup      bool
	}{{0, errcode.None, false}, {1, errcode.None, false}, {1, errcode.None, true}, {3, errcode.OutOfOrderSequenceNumber, false}, {2, errcode.None, false}} {
		b := recordbatch.BatchOf(makeBatch(t, int64(len(batches)), 1, spec{pid: 1, sequence: step.sequence}))
		d, err := f.Producers().Check(b.Header(), recordbatch.FromClient)
		if errcode.Of(err) != step.want || d.Found != step.dup {
			t.Fatalf("got i %v, %v, error %v; want %v and Found %v", i, d, err, step.want, step.dup)
		}
		if err == nil && !d.Found {
			batches = append(batches, b)
		}
	}
	if err := f.Append(batches); err != nil {
		t.Fatal(err)
	}
	if p := f.Producers().Active(); len(p) != 1 || p[0].LastSequence != 2 {
		t.Fatalf("got %v, want 1 entry and LastSequence 2", p)
	}
	// Batches that were checked and then did not come do not count.
	for range 2 {
		b := recordbatch.BatchOf(makeBatch(t, f.LogEndOffset(), 1, spec{pid: 1, sequence: 3}))
		if _, err := f.Producers().Check(b.Header(), recordbatch.FromClient); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheLeadersLastStableOffsetPassesOnlyDeletedTransactions(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	expect := func(when string, err error, want int64) {
		t.Helper()
		if got := f.LastStableOffset(); err != nil || got != want {
			t.Fatalf("%s: got the last stable offset %d and error %v, want %d", when, got, err, want)
		}
	}
	f.append(1, spec{pid: 1, txn: true}, spec{}, spec{pid: 2, txn: true}, spec{}) // 0 to 3
	f.marker(1, 2, 0, recordbatch.Abort)                                          // 4
	f.SetHighWatermark(5)
	f.FollowLastStable(5)
	expect("while the transaction's record is there", nil, 0)
	expect("after its deletion", f.SetLogStartOffset(1), 5)
	expect("after a cut has reopened the second transaction", f.TruncateTo(4), 1)
}

func TestTransactions(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.SegmentBytes = 700
		o.ProducerIDExpiration = 1 << 62
	})
	f.append(1, spec{records: 2})                                // 0, 1
	f.append(1, spec{pid: 1, txn: true})                         // 2
	f.append(1, spec{pid: 2, txn: true, records: 2, bytes: 300}) // 3, 4
	f.append(1, spec{})                                          // 5
	f.SetHighWatermark(6)
	if f.LastStableOffset() != 2 || !f.Producers().InTransaction(1) || f.Producers().InTransaction(3) {
		t.Fatalf("got LastStableOffset %v; want LastStableOffset 2, InTransaction(1) true and InTransaction(3) false", f.LastStableOffset())
	}
	if _, err := f.produce(spec{pid: 1, sequence: 1}); errcode.Of(err) != errcode.InvalidTxnState {
		t.Fatal("a plain batch inside a transaction:", err)
	}
	f.marker(1, 1, 0, recordbatch.Abort) // 6
	if f.LastStableOffset() != 2 {
		t.Fatal("the marker is not committed", f.LastStableOffset())
	}
	f.SetHighWatermark(7)
	if f.LastStableOffset() != 3 {
		t.Fatalf("got LastStableOffset %v, want 3", f.LastStableOffset())
	}
	f.append(1, spec{pid: 1, sequence: 1, txn: true, bytes: 400}) // 7
	f.marker(1, 2, 0, recordbatch.Commit)                         // 8
	f.marker(1, 1, 0, recordbatch.Abort)                          // 9
	f.append(1, spec{records: 3})                                 // 10 to 12
	f.SetHighWatermark(13)
	if f.LastStableOffset() != 13 || len(f.Segments()) < 2 {
		t.Fatalf("got LastStableOffset %v, Segments %v; want LastStableOffset 13 and at least 2 Segments", f.LastStableOffset(), f.Segments())
	}
	aborted := func(from, to int64) []storage.AbortedTransaction {
		t.Helper()
		got, err := f.AbortedTransactions(from, to)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	check := func() {
		t.Helper()
		first := storage.AbortedTransaction{ProducerID: 1, FirstOffset: 2}
		second := storage.AbortedTransaction{ProducerID: 1, FirstOffset: 7}
		for _, tt := range []struct {
			from, to int64
			want     []storage.AbortedTransaction
		}{
			{0, 13, []storage.AbortedTransaction{first, second}}, {0, 3, []storage.AbortedTransaction{first}}, {0, 2, nil},
			{7, 8, []storage.AbortedTransaction{second}}, {10, 13, nil}, {3, 5, []storage.AbortedTransaction{first}},
		} {
			if got := aborted(tt.from, tt.to); !reflect.DeepEqual(got, tt.want) {
				t.Errorf("[%d, %d): %v, want %v", tt.from, tt.to, got, tt.want)
			}
		}
	}
	check()
	f.reopen(false)
	check()
	f.o.RecoveryPoint = 0
	f.reopen(true)
	check()
	// Cutting the second marker off opens the transaction again.
	if err := f.TruncateTo(9); err != nil {
		t.Fatal(err)
	}
	f.SetHighWatermark(9)
	if f.LastStableOffset() != 7 || !f.Producers().InTransaction(1) {
		t.Fatalf("got LastStableOffset %v, ActiveProducers %v; want LastStableOffset 7 and InTransaction(1) true",
			f.LastStableOffset(), f.Producers().Active())
	}
	if got := aborted(0, 9); len(got) != 1 {
		t.Fatalf("got %v, want 1 entry", got)
	}
}

func TestCheckMarker(t *testing.T) {
	f := newFixture(t, t.TempDir(), nil)
	f.append(1, spec{pid: 1, epoch: 5, txn: true})
	m := recordbatch.EndTxnMarker{Type: recordbatch.Commit, CoordinatorEpoch: 1}
	for _, tt := range []struct {
		epoch, version int16
		want           errcode.Code
	}{{4, 0, errcode.InvalidProducerEpoch}, {5, 0, errcode.None}, {5, 2, errcode.InvalidProducerEpoch}, {6, 2, errcode.None}} {
		if err := f.Producers().CheckMarker(1, tt.epoch, m, tt.version); errcode.Of(err) != tt.want {
			t.Errorf("got tt %v, error %v; want %v", tt, err, tt.want)
		}
	}
	f.marker(1, 1, 6, recordbatch.Commit)
	if err := f.Producers().CheckMarker(1, 6, m, 2); err != nil {
		t.Fatal("a marker that comes again:", err)
	}
	m.CoordinatorEpoch = 0
	if err := f.Producers().CheckMarker(1, 6, m, 2); errcode.Of(err) != errcode.TransactionCoordinatorFenced {
		t.Fatal(err)
	}
}

func TestExpiry(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = time.Minute })
	f.append(1, spec{pid: 1, timestamp: f.clock.UnixMilli()}, spec{pid: 2, timestamp: f.clock.UnixMilli(), txn: true})
	f.Producers().Expire(f.clock.Add(59*time.Second), time.Minute)
	if len(f.Producers().Active()) != 2 {
		t.Fatalf("got ActiveProducers %v, want 2 ActiveProducers", f.Producers().Active())
	}
	f.Producers().Expire(f.clock.Add(time.Minute), time.Minute)
	if p := f.Producers().Active(); len(p) != 1 || p[0].ID != 2 {
		t.Fatal("an open transaction keeps its producer:", p)
	}
}

func TestOnlyIdleProducersAreEvicted(t *testing.T) {
	const idle, open, backfill = 1, 2, 3
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	f.append(1, spec{pid: idle, timestamp: f.clock.UnixMilli()}, spec{pid: open, txn: true}, spec{pid: backfill, timestamp: 1})
	for i, step := range []struct {
		crowded bool
		want    int64
	}{{true, 3}, {true, 3}, {false, 3}, {true, 2}} {
		f.append(1, spec{pid: backfill, sequence: int32(i + 1), timestamp: 1})
		f.Producers().Evict(f.clock.Add(time.Duration(i)*time.Minute), 2*time.Minute, step.crowded)
		if got := f.Producers().Count(); got != step.want {
			t.Fatalf("minute %d: got %d producers, want %d", i, got, step.want)
		}
	}
	if p := f.Producers().Active(); p[0].ID != open || p[1].ID != backfill {
		t.Errorf("got %v, want the producers with an open transaction and with old timestamps", p)
	}
}

// TestRetryAfterExpiry: who comes back after its id was forgotten continues at any sequence, and what it repeats from before is not
// known as a repetition any more; from then on its sequences are checked again.
func TestRetryAfterExpiry(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = time.Minute })
	f.append(1, spec{pid: 1, sequence: 0, timestamp: f.clock.UnixMilli()}, spec{pid: 1, sequence: 1, timestamp: f.clock.UnixMilli()})
	f.Producers().Expire(f.clock.Add(time.Hour), time.Minute)
	if d, err := f.produce(spec{pid: 1, sequence: 1}); err != nil || d != (producerstate.Duplicate{}) {
		t.Fatalf("got %v, error %v; want {} and no error", d, err)
	}
	if _, err := f.produce(spec{pid: 1, sequence: 3}); errcode.Of(err) != errcode.OutOfOrderSequenceNumber {
		t.Fatal(err)
	}
	if d, err := f.produce(spec{pid: 1, sequence: 1}); err != nil || d.LastOffset != 2 {
		t.Fatalf("got %v, error %v; want LastOffset 2 and no error", d, err)
	}
	if _, err := f.produce(spec{pid: 1, sequence: 2}); err != nil {
		t.Fatal(err)
	}
}

func TestBrokenSnapshot(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	f.append(1, spec{pid: 1, sequence: 3})
	want := f.Producers().Active()
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	path := segmentPath(f.Dir(), 1, snapshotSuffix)
	data, err := f.dir.fs.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)-1] ^= 1
	file, err := f.dir.fs.OpenFile(path, 2, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt(data, 0); err != nil {
		t.Fatal(err)
	}
	f.o.CleanShutdown = false
	f.open()
	if got := f.Producers().Active(); !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func FuzzParseAbortedTxns(f *testing.F) {
	f.Add(segmentindex.EncodeAborted(segmentindex.AbortedTxn{ProducerID: 1, First: 2, Last: 3, LastStable: 4}))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, err := parseAbortedTxns(data, 0)
		if err != nil {
			return
		}
		var out []byte
		for _, x := range list {
			out = append(out, segmentindex.EncodeAborted(x)...)
		}
		if string(out) != string(data) {
			t.Fatal("round trip")
		}
	})
}

// TestTruncationTakesSnapshots: a snapshot of what was cut off must not be taken for one of what came in its place.
func TestTruncationTakesSnapshots(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) { o.ProducerIDExpiration = 1 << 62 })
	add := func(pid int64) {
		f.append(1, spec{pid: pid})
		if err := f.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	add(1)
	add(2)
	if err := f.TruncateTo(1); err != nil {
		t.Fatal(err)
	}
	add(3)
	f.append(1, spec{})
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	want := f.Producers().Active()
	f.reopen(true)
	if got := f.Producers().Active(); len(want) != 2 || !slices.Equal(got, want) {
		t.Fatalf("%+v, before the crash %+v", got, want)
	}
}

// TestSnapshotsDoNotComeBack: what is behind a cut is gone permanently, whenever the power fails after it.
func TestSnapshotsDoNotComeBack(t *testing.T) {
	for name, cut := range map[string]func(f *fixture) error{
		"cut":         func(f *fixture) error { return f.TruncateTo(1) },
		"begun again": func(f *fixture) error { return f.TruncateFullyAndStartAt(0) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := memfs.New(func() time.Time { return time.UnixMilli(1) })
			if err := disk.MkdirAll("/d", 0o755); err != nil {
				t.Fatal(err)
			}
			f := newFixture(t, "/d", func(o *Options) { o.FS = disk })
			for pid := range int64(3) {
				f.append(1, spec{pid: pid + 1})
				if err := errors.Join(f.Roll(), f.Flush()); err != nil {
					t.Fatal(err)
				}
			}
			if err := cut(f); err != nil {
				t.Fatal(err)
			}
			f.Abandon()
			disk.LosePower(func(int) int { return 0 })
			for _, offset := range []int64{2, 3} {
				if _, err := disk.ReadFile(segmentPath(f.Dir(), offset, snapshotSuffix)); err == nil {
					t.Errorf("the snapshot at offset %d is back", offset)
				}
			}
		})
	}
}
