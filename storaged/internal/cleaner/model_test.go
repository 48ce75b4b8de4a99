package cleaner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/memfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

var testCodecs = recordbatch.NewCodecs()

// written is a record as it was appended.
type written struct {
	offset    int64
	timestamp int64
	key       string
	value     string
	tombstone bool
	// pid is that of the transaction that the record belongs to; 0 for none.
	pid int64
}

// world is a log and what is known to have been written to it.
type world struct {
	t     *rapid.T
	dir   string
	log   *log.Log
	o     log.Options
	clock time.Time

	records  []written
	producer map[int64]*modelProducer
	// cleanedTo is how far passes have come, and tombstones when each tombstone was first seen by one.
	cleanedTo  int64
	tombstones map[int64]int64
	aborted    map[int64]bool // by offset
}

type modelProducer struct {
	epoch    int16
	sequence int32
	// open are the offsets of the open transaction.
	open []int64
}

func newWorld(t *rapid.T, dir string) *world {
	w := configureWorld(t, dir)
	if rapid.Bool().Draw(t, "one file descriptor") {
		w.o.FS = fdbudget.New(1, slog.New(slog.DiscardHandler)).FS(vfs.OS{})
	}
	w.open()
	return w
}

// configureWorld returns a world whose log is not open yet.
func configureWorld(t *rapid.T, dir string) *world {
	w := &world{t: t, dir: dir, clock: time.UnixMilli(1_700_000_000_000), producer: map[int64]*modelProducer{},
		tombstones: map[int64]int64{}, aborted: map[int64]bool{}}
	w.o = log.Options{
		Dir: dir, Topic: "t", Partition: 0, Now: func() time.Time { return w.clock }, After: func(_ time.Duration, f func()) { f() },
		Jitter: func(int64) int64 { return 0 }, ProducerIDExpiration: 1 << 62, Codecs: testCodecs,
		Config: &configdef.Topic{
			CleanupCompact: true, SegmentBytes: rapid.SampledFrom([]int{400, 900, 3000}).Draw(t, "segment.bytes"), SegmentMs: 1 << 40,
			SegmentIndexBytes: 1 << 20, IndexIntervalBytes: rapid.SampledFrom([]int{0, 200}).Draw(t, "index.interval.bytes"),
			FlushMessages: 1<<63 - 1, RetentionMs: -1, RetentionBytes: -1, MaxCompactionLagMs: 1<<63 - 1, DeleteRetentionMs: 1000,
		},
	}
	return w
}

func (w *world) open() {
	l, err := log.Open(w.o)
	if err != nil {
		w.t.Fatal(err)
	}
	w.log = l
	w.log.SetHighWatermark(w.log.LogEndOffset())
}

// crash drops the log as it is and opens it again.
func (w *world) crash() {
	w.o.RecoveryPoint = w.log.RecoveryPoint()
	w.o.CleanedTo = w.log.CleanedTo()
	w.o.LogStartOffset = w.log.LogStartOffset()
	w.log.Abandon()
	w.open()
}

// trim moves the log's start to any stable offset, which is mostly inside a batch.
func (w *world) trim() {
	start := rapid.Int64Range(w.log.LogStartOffset(), w.log.LastStableOffset()).Draw(w.t, "start")
	if err := w.log.SetLogStartOffset(start); err != nil {
		w.t.Fatal(err)
	}
	w.records = slices.DeleteFunc(w.records, func(r written) bool { return r.offset < start })
}

func (w *world) append(pid int64, txn bool) {
	t := w.t
	o := recordbatch.NewOptions()
	o.BaseOffset = w.log.LogEndOffset()
	o.LeaderEpoch = 1
	o.Codec = recordbatch.Compression(rapid.IntRange(0, 4).Draw(t, "codec"))
	var p *modelProducer
	if pid > 0 {
		p = w.producer[pid]
		if p == nil {
			p = &modelProducer{}
			w.producer[pid] = p
		}
		o.ProducerID = pid
		o.ProducerEpoch = p.epoch
		o.BaseSequence = p.sequence
		o.Transactional = txn
	}
	b := recordbatch.NewBuilder(testCodecs, o)
	n := rapid.IntRange(1, 4).Draw(t, "records")
	for i := range n {
		r := written{
			offset: o.BaseOffset + int64(i), timestamp: w.clock.UnixMilli() - int64(rapid.IntRange(0, 3).Draw(t, "age")),
			key: strings.Repeat("k", rapid.IntRange(0, 7).Draw(t, "key")), tombstone: rapid.IntRange(0, 4).Draw(t, "tombstone") == 0,
		}
		value := []byte(nil)
		if !r.tombstone {
			r.value = rapid.SampledFrom([]string{fmt.Sprint("v", r.offset), ""}).Draw(t, "value")
			value = []byte(r.value)
		}
		if txn {
			r.pid = pid
			p.open = append(p.open, r.offset)
		}
		b.Append(r.timestamp, []byte(r.key), value, recordbatch.RecordHeader{Key: "h", Value: []byte("x")})
		w.records = append(w.records, r)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if p != nil {
		p.sequence = recordbatch.IncrementSequence(p.sequence, int32(n))
	}
	w.write(batch)
}

func (w *world) write(batch []byte) {
	if err := w.log.Append([]recordbatch.Batch{recordbatch.BatchOf(batch)}); err != nil {
		w.t.Fatal(err)
	}
	w.log.SetHighWatermark(w.log.LogEndOffset())
}

// end ends the open transaction of a producer.
func (w *world) end(pid int64, kind recordbatch.ControlType) {
	p := w.producer[pid]
	if p == nil || len(p.open) == 0 {
		return
	}
	if rapid.Bool().Draw(w.t, "bump epoch") {
		p.epoch++
		p.sequence = 0
	}
	m := recordbatch.MarkerBatch(pid, p.epoch, recordbatch.EndTxnMarker{Type: kind, CoordinatorEpoch: 3}, w.clock.UnixMilli())
	recordbatch.Header(m).SetBaseOffset(w.log.LogEndOffset())
	recordbatch.Header(m).SetLeaderEpoch(1)
	if kind == recordbatch.Abort {
		for _, o := range p.open {
			w.aborted[o] = true
		}
	}
	p.open = nil
	w.write(m)
}

// clean runs a pass over all that may be cleaned.
func (w *world) clean() error {
	b, err := w.log.CleanBounds(w.clock)
	if err != nil || b.CleanableBytes == 0 {
		return err
	}
	memory := rapid.SampledFrom([]int64{1 << 20, 6 * slotBytes, 4 * slotBytes}).Draw(w.t, "map bytes")
	c, err := w.log.BeginCleaning(b)
	if err != nil {
		return err
	}
	defer c.Close()
	p := pass{
		ctx: context.Background(), cleaning: c, limits: Limits{DedupeBytes: memory, LoadFactor: 0.9, IOBufferBytes: 300},
		filter: &recordbatch.Filter{Codecs: testCodecs}, nowMs: w.clock.UnixMilli(),
		spend: func(context.Context, int64) error { return nil }, replace: func(f func() error) error { return f() },
	}
	end, err := p.run(b)
	if err != nil {
		return err
	}
	c.SetCleanedTo(end)
	w.cleanedTo = end
	return nil
}

// noteTombstones records which tombstones a pass has seen for the first time.
func (w *world) noteTombstones() {
	left := map[int64]bool{}
	for _, b := range w.batches() {
		if _, ok := recordbatch.Header(b).DeleteHorizon(); !ok {
			continue
		}
		records := testCodecs.Records(b, 1<<20)
		for records.Next() {
			left[records.Record().Offset] = true
		}
	}
	for _, r := range w.records {
		if _, seen := w.tombstones[r.offset]; r.tombstone && left[r.offset] && !seen {
			w.tombstones[r.offset] = w.clock.UnixMilli()
		}
	}
}

// batches reads the whole log.
func (w *world) batches() [][]byte {
	var out [][]byte
	for at := w.log.LogStartOffset(); at < w.log.LogEndOffset(); {
		r, err := w.log.Read(at, 500, w.log.LogEndOffset(), true)
		if err != nil {
			w.t.Fatal(err)
		}
		data, err := r.ReadAll()
		r.Release()
		if err != nil {
			w.t.Fatal(err)
		}
		if len(data) == 0 {
			break
		}
		for it := recordbatch.Iterate(data); it.Next(); {
			if !it.CheckCRC() || it.Header().LastOffset() < at {
				w.t.Fatalf("bad batch %s, reading at %d", it.Header(), at)
			}
			at = it.Header().NextOffset()
			out = append(out, slices.Clone(it.Bytes()))
		}
	}
	return out
}

// committed reads as a consumer does that wants committed records only, in fetches of a size.
func (w *world) committed(from int64, maxBytes int) []written {
	var out []written
	for at := from; at < w.log.LastStableOffset(); {
		r, list, err := w.log.ReadCommitted(at, maxBytes, w.log.LastStableOffset(), true)
		if err != nil {
			w.t.Fatal(err)
		}
		data, err := r.ReadAll()
		r.Release()
		if err != nil {
			w.t.Fatal(err)
		}
		if len(data) == 0 {
			break
		}
		slices.SortFunc(list, func(a, b storage.AbortedTransaction) int { return int(a.FirstOffset - b.FirstOffset) })
		skip := map[int64]bool{}
		for it := recordbatch.Iterate(data); it.Next(); {
			h := it.Header()
			at = h.NextOffset()
			for len(list) > 0 && list[0].FirstOffset <= h.LastOffset() {
				skip[list[0].ProducerID] = true
				list = list[1:]
			}
			if h.IsControl() {
				delete(skip, h.ProducerID())
				continue
			}
			if h.IsTransactional() && skip[h.ProducerID()] {
				continue
			}
			records := testCodecs.Records(it.Bytes(), 1<<20)
			for records.Next() {
				r := records.Record()
				if r.Offset >= from {
					out = append(out, written{offset: r.Offset, timestamp: r.Timestamp, key: string(r.Key), value: string(r.Value), tombstone: r.Value == nil})
				}
			}
			if records.Err() != nil {
				w.t.Fatal(records.Err())
			}
		}
	}
	return out
}

// check compares what can be read with what was written.
func (w *world) check() {
	t := w.t
	stable := w.log.LastStableOffset()
	byOffset := map[int64]written{}
	newest := map[string]written{}
	for _, r := range w.records {
		byOffset[r.offset] = r
		if r.offset < stable && !w.aborted[r.offset] {
			newest[r.key] = r
		}
	}
	seen := map[string]written{}
	last := int64(-1)
	perKey := map[string]int{}
	for _, r := range w.committed(w.log.LogStartOffset(), rapid.SampledFrom([]int{1, 300, 1 << 20}).Draw(t, "fetch bytes")) {
		original, ok := byOffset[r.offset]
		original.pid = 0
		if !ok || original != r {
			t.Fatalf("read %+v, written was %+v", r, original)
		}
		if r.offset <= last {
			t.Fatalf("offset %d after %d, want offset above %v", r.offset, last, last)
		}
		if w.aborted[r.offset] {
			t.Fatalf("aborted record at %d", r.offset)
		}
		last = r.offset
		seen[r.key] = r
		if r.offset < w.cleanedTo {
			perKey[r.key]++
			if perKey[r.key] > 1 {
				t.Fatalf("key %s is there twice below %d", r.key, w.cleanedTo)
			}
		}
	}
	for key, r := range newest {
		got, ok := seen[key]
		if ok && got == withoutPid(r) {
			continue
		}
		first, known := w.tombstones[r.offset]
		if ok || !r.tombstone || !known || first+w.o.Config.DeleteRetentionMs > w.clock.UnixMilli() {
			t.Fatalf("the newest of %s is %+v, want %+v; cleaned to %d", key, got, r, w.cleanedTo)
		}
	}
	for key, r := range seen {
		if newest[key].offset != r.offset {
			t.Fatalf("%s has a record at %d that should not be the newest", key, r.offset)
		}
	}
}

func withoutPid(r written) written {
	r.pid = 0
	return r
}

// producers are those that the log knows, except for what the cleaner may change: a batch's largest timestamp goes with its
// record, and a marker's epoch of the coordinator with the marker.
func (w *world) producers() []producerstate.Producer {
	list := w.log.Producers().Active()
	for i := range list {
		list[i].LastTimestampMs = 0
		list[i].CoordinatorEpoch = 0
	}
	return list
}

// checkProducers opens the log again and compares what it knows of producers.
func (w *world) checkProducers() {
	before := w.producers()
	end := w.log.LogEndOffset()
	stable := w.log.LastStableOffset()
	w.crash()
	if w.log.LogEndOffset() != end || w.log.LastStableOffset() != stable {
		w.t.Fatalf("end %d stable %d, before the restart %d and %d", w.log.LogEndOffset(), w.log.LastStableOffset(), end, stable)
	}
	if after := w.producers(); !slices.Equal(before, after) {
		w.t.Fatalf("producers\n%+v, before the restart\n%+v", after, before)
	}
}

func (w *world) step() {
	t := w.t
	pid := int64(rapid.IntRange(1, 3).Draw(t, "pid"))
	switch rapid.IntRange(0, 11).Draw(t, "step") {
	case 0, 1, 2:
		w.append(0, false)
	case 3:
		w.append(10+pid, false)
	case 4, 5:
		w.append(pid, true)
	case 6:
		w.end(pid, recordbatch.Commit)
	case 7:
		w.end(pid, recordbatch.Abort)
	case 8:
		if err := w.log.Roll(); err != nil {
			t.Fatal(err)
		}
	case 9:
		w.clock = w.clock.Add(time.Duration(rapid.IntRange(1, 700).Draw(t, "ms")) * time.Millisecond)
	case 10:
		if err := w.clean(); err != nil {
			t.Fatal(err)
		}
		w.noteTombstones()
		w.check()
	case 11:
		w.checkProducers()
	}
}

// TestModel compares logs that are cleaned again and again with what was written to them.
func TestModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "cleaner")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		w := newWorld(t, dir)
		w.o.FS = unsynced{vfs.OS{}}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			w.step()
		}
		if rapid.Bool().Draw(t, "trim") {
			w.trim()
		}
		// The second pass finds the delete horizons of the first expired.
		for range 2 {
			if err := w.clean(); err != nil {
				t.Fatal(err)
			}
			w.noteTombstones()
			w.check()
			w.clock = w.clock.Add(2 * time.Second)
			w.append(0, false)
			if err := w.log.Roll(); err != nil {
				t.Fatal(err)
			}
		}
		w.checkProducers()
		w.check()
		w.log.Abandon()
	})
}

var errDisk = errors.New("disk")

// TestCrash stops the disk at any one of the operations of a cleaning, and opens what is left.
func TestCrash(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp("", "cleaner")
		if err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(dir)
		w := newWorld(t, dir)
		left := -1
		w.log.Abandon()
		w.o.FS = vfstest.Faulty{FS: unsynced{vfs.OS{}}, Inject: func(op vfstest.Op, _ string) error {
			if left < 0 || op == vfstest.OpRead {
				return nil
			}
			if left == 0 {
				return errDisk
			}
			left--
			return nil
		}}
		w.open()
		for range rapid.IntRange(5, 50).Draw(t, "steps") {
			w.step()
		}
		before := w.committed(0, 1<<20)
		left = rapid.IntRange(0, 60).Draw(t, "operations")
		err = w.clean()
		if err != nil && errcode.Of(err) != errcode.KafkaStorageError {
			t.Fatal(err)
		}
		left = -1
		if err != nil {
			// What the pass would have done may be done in part: nothing may be lost by it.
			w.o.RecoveryPoint = 0
			w.o.CleanedTo = w.log.CleanedTo()
			end := w.log.LogEndOffset()
			w.log.Abandon()
			w.open()
			if w.log.LogEndOffset() != end {
				t.Fatalf("the log ends at %d, before the crash at %d", w.log.LogEndOffset(), end)
			}
			after := map[string]written{}
			for _, r := range w.committed(0, 1<<20) {
				after[r.key] = r
			}
			for _, r := range before {
				if a, ok := after[r.key]; !ok && !r.tombstone || ok && a.offset < r.offset {
					t.Fatalf("after the crash %s is %+v, it was %+v", r.key, a, r)
				}
			}
			for _, name := range fileNames(t, dir+"/t-0") {
				if ext := name[len(name)-5:]; ext == ".swap" || ext == "eaned" {
					t.Fatalf("%s is left over", name)
				}
			}
			w.noteTombstones()
			if err := w.clean(); err != nil {
				t.Fatal(err)
			}
		}
		w.noteTombstones()
		w.check()
		w.checkProducers()
		w.log.Abandon()
	})
}

// TestPowerLoss cuts the power at any time: what was flushed is there afterwards, whatever the cleaner was about to do.
func TestPowerLoss(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := configureWorld(t, "/d")
		left := -1
		disk := memfs.New(func() time.Time { return w.clock })
		w.o.FS = vfstest.Faulty{FS: disk, Inject: func(op vfstest.Op, _ string) error {
			if left < 0 || op == vfstest.OpRead {
				return nil
			}
			if left == 0 {
				return errDisk
			}
			left--
			return nil
		}}
		w.open()
		for range rapid.IntRange(5, 40).Draw(t, "steps") {
			w.step()
		}
		if err := w.log.Flush(); err != nil {
			t.Fatal(err)
		}
		flushed := w.log.LogEndOffset()
		before := w.committed(0, 1<<20)
		for range rapid.IntRange(0, 5).Draw(t, "unflushed steps") {
			w.append(0, false)
		}
		left = rapid.IntRange(0, 80).Draw(t, "operations")
		if err := w.clean(); err != nil && errcode.Of(err) != errcode.KafkaStorageError {
			t.Fatal(err)
		}
		left = -1
		w.log.Abandon()
		disk.LosePower(func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "what survives") })
		// The checkpoints may be as old as can be.
		w.o.RecoveryPoint = rapid.SampledFrom([]int64{0, flushed}).Draw(t, "recovery point")
		w.o.CleanedTo = 0
		w.open()
		if end := w.log.LogEndOffset(); end < flushed {
			t.Fatalf("the log ends at %d, it was flushed up to %d", end, flushed)
		}
		after := map[string]written{}
		for _, r := range w.committed(0, 1<<20) {
			after[r.key] = r
		}
		for _, r := range before {
			if a, ok := after[r.key]; !ok && !r.tombstone || ok && a.offset < r.offset {
				t.Fatalf("after the power loss %s is %+v, it was %+v", r.key, a, r)
			}
		}
		w.checkProducers()
		w.log.Abandon()
	})
}

func fileNames(t *rapid.T, dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

// unsynced is a file system that leaves out syncs, which take most of a test's time and change nothing that it sees.
type unsynced struct{ vfs.FS }

type unsyncedFile struct{ vfs.File }

func (u unsynced) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	f, err := u.FS.OpenFile(name, flag, perm)
	return unsyncedFile{f}, err
}

func (unsynced) SyncDir(string) error { return nil }

func (unsyncedFile) Sync() error { return nil }
