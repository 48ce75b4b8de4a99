package compactor

import (
	"bytes"
	"context"
	"hash/crc32"
	"iter"
	"maps"
	"math"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/producersnapshot"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// history is all that was ever written to a partition.
type history struct {
	batches []recordbatch.Header
	aborted []segmentindex.AbortedTxn
	// open has the first offset of each open transaction.
	open       map[int64]int64
	epochs     []kafka.EpochStart
	start, end int64
}

func (h *history) clone() history {
	return history{slices.Clone(h.batches), slices.Clone(h.aborted), maps.Clone(h.open), slices.Clone(h.epochs), h.start, h.end}
}

func (h *history) epoch() int32 { return h.epochs[len(h.epochs)-1].Epoch }

func (h *history) beginEpoch(epoch int32) {
	h.epochs = slices.DeleteFunc(h.epochs, func(e kafka.EpochStart) bool { return e.StartOffset == h.end })
	h.epochs = append(h.epochs, kafka.EpochStart{Epoch: epoch, StartOffset: h.end})
}

func (h *history) lastStable() int64 {
	return slices.Min(append(slices.Collect(maps.Values(h.open)), h.end))
}

// snapshotAt returns a producer snapshot with the transactions that are open at an offset.
func (h *history) snapshotAt(offset int64) []byte {
	open := map[int64]int64{}
	for _, b := range h.batches {
		switch _, isOpen := open[b.ProducerID()]; {
		case b.BaseOffset() >= offset:
		case b.IsControl():
			delete(open, b.ProducerID())
		case b.IsTransactional() && !isOpen:
			open[b.ProducerID()] = b.BaseOffset()
		}
	}
	var entries []byte
	for id, first := range open {
		entries = (&producersnapshot.Entry{ProducerID: id, TxnStart: first}).AppendTo(entries)
	}
	file := make(memoryFile, producersnapshot.HeaderBytes+len(entries))
	_ = producersnapshot.Write(file, len(open), slices.Values([][]byte{entries})) // Memory does not fail.
	return file
}

type memoryFile []byte

func (f memoryFile) WriteAt(b []byte, at int64) (int, error) { return copy(f[at:], b), nil }

// piece is some consecutive offsets as one disk or object has them.
type piece struct {
	base, end int64
	batches   []recordbatch.Header
	aborted   []segmentindex.AbortedTxn
}

func (p *piece) bytes() (data []byte) {
	for _, b := range p.batches {
		data = append(data, b...)
	}
	return data
}

func (p *piece) maxTimestamp() int64 {
	newest := int64(-1)
	for _, b := range p.batches {
		newest = max(newest, segmentindex.NewestIn(b))
	}
	return newest
}

// within returns the part that has the offsets from one up to another.
func (p piece) within(from, to int64) piece {
	p.batches = slices.DeleteFunc(slices.Clone(p.batches), func(b recordbatch.Header) bool { return b.LastOffset() < from || b.BaseOffset() >= to })
	p.aborted = slices.DeleteFunc(slices.Clone(p.aborted), func(t segmentindex.AbortedTxn) bool { return t.Last < from || t.Last >= to })
	p.base = from
	p.end = to
	return p
}

// disk is a replica. Its last segment is the active one.
type disk struct {
	storage.Tier
	w         *world
	segments  []*piece
	silent    bool
	cleanedTo int64
}

func (d *disk) start() int64   { return max(d.segments[0].base, d.w.log.start) }
func (d *disk) active() *piece { return d.segments[len(d.segments)-1] }

func (d *disk) roll() {
	if a := d.active(); a.end > a.base {
		d.segments = append(d.segments, &piece{base: a.end, end: a.end})
	}
}

func (d *disk) at(base int64) *piece {
	return d.segments[slices.IndexFunc(d.segments, func(s *piece) bool { return s.base == base })]
}

func (d *disk) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	if d.silent {
		return nil, errcode.NetworkException.Err()
	}
	q := req.GetPartitions()[0]
	if q.GetRoll() {
		d.roll()
	}
	log := &d.w.log
	out := &storagev1.TierDescription{
		LeaderEpoch: log.epoch(), LogStartOffset: log.start, LocalLogStartOffset: d.start(), LastStableOffset: log.lastStable(),
		HighWatermark: log.end, LogEndOffset: log.end, RemoteEndOffset: d.w.remoteEnd, Epochs: storage.ProtoEpochs(log.epochs),
		Compaction: &storagev1.Compaction{CleanedOffset: d.cleanedTo},
	}
	for _, s := range d.segments {
		if s.end > q.GetFromOffset() || s == d.active() {
			out.Segments = append(out.Segments, &storagev1.LocalSegment{
				BaseOffset: s.base, EndOffset: s.end, SizeBytes: int64(len(s.bytes())), MaxTimestampMs: s.maxTimestamp(),
			})
		}
	}
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{out}}, nil
}

func (d *disk) UpdateTier(_ context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	q := req.GetPartitions()[0]
	d.w.remoteEnd = q.GetRemoteEndOffset()
	d.w.log.start = max(d.w.log.start, q.GetLogStartOffset())
	return &storagev1.UpdateTierResponse{Partitions: []*storagev1.UpdateTierPartitionResult{{LogStartOffset: d.w.log.start}}}, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (d *disk) DescribeSegment(_ context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	s := d.at(req.GetBaseOffset())
	data := s.bytes()
	return &storagev1.DescribeSegmentResponse{
		EndOffset: s.end, SizeBytes: int64(len(data)), MaxTimestampMs: s.maxTimestamp(), Crc32C: crc32.Checksum(data, castagnoli),
		TransactionIndex: segmentindex.EncodeAborted(s.aborted...), ProducerSnapshot: d.w.log.snapshotAt(s.end),
	}, nil
}

func (d *disk) ReadSegment(_ context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	data := d.at(req.GetBaseOffset()).bytes()[req.GetPosition():][:req.GetLength()]
	return &storagev1.ReadSegmentResponse{Data: data, Crc32C: crc32.Checksum(data, castagnoli)}, nil
}

// Batches, Aborted, Unlisted and NewScratch let the disk compact itself.

func (d *disk) Batches(segment int, _ int64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, b := range d.segments[segment].batches {
			if !yield(b, nil) {
				return
			}
		}
	}
}

func (d *disk) Aborted(from, to int64) (out []segmentindex.AbortedTxn) {
	for _, s := range d.segments {
		for _, t := range s.aborted {
			if t.Last >= from && t.First < to {
				out = append(out, t)
			}
		}
	}
	return out
}

func (d *disk) Unlisted(int64) error                    { return errcode.CorruptMessage.Err() }
func (d *disk) NewScratch() (compaction.Scratch, error) { return newScratch(d.w.dir) }

// clean does what a storage node's cleaner does.
func (d *disk) clean() {
	pass := compaction.Pass{
		Log: d, FirstDirty: d.cleanedTo, Limits: compaction.Limits{DedupeBytes: 1 << 20, LoadFactor: loadFactor},
		Records: new(recordbatch.Filter), Spend: func(int64) error { return nil },
	}
	for _, s := range d.segments {
		if s != d.active() && s.end <= d.w.log.lastStable() {
			pass.Segments = append(pass.Segments, compaction.Segment{Base: s.base, End: s.end})
		}
	}
	end, err := pass.FindSuperseded()
	d.w.must(err)
	rules := compaction.Rules{NowMs: d.w.nowMs, MarkersExpireMs: d.w.nowMs, DeleteRetentionMs: 1, PurgeLimit: math.MaxInt64}
	for i := range pass.Segments {
		pass.Enter(i)
		cleaned := &piece{base: d.segments[i].base, end: d.segments[i].end}
		for _, b := range d.segments[i].batches {
			kept, err := pass.Filter(b, &rules)
			d.w.must(err)
			if kept.Batch != nil {
				cleaned.batches = append(cleaned.batches, bytes.Clone(kept.Batch))
			}
			if kept.HasRecords {
				cleaned.aborted = append(cleaned.aborted, *kept.Aborted)
			}
		}
		d.segments[i] = cleaned
	}
	d.cleanedTo = end
}

// table is what a consumer with read_committed has made of a log: the offset of each key's value.
type table struct {
	values map[string]int64
	// unended are the producers whose last batch was not followed by a marker.
	unended map[int64]bool
}

func newTable() table { return table{map[string]int64{}, map[int64]bool{}} }

// read applies the records from one offset up to another. As a client does, it skips a producer from the first offset of an aborted
// transaction until it meets an abort marker.
func (t table) read(batches []recordbatch.Header, aborted []segmentindex.AbortedTxn, from, to int64) {
	skipped := map[int64]bool{}
	aborted = slices.DeleteFunc(slices.Clone(aborted), func(a segmentindex.AbortedTxn) bool { return a.Last < from })
	for _, b := range batches {
		aborted = slices.DeleteFunc(aborted, func(a segmentindex.AbortedTxn) bool {
			skipped[a.ProducerID] = skipped[a.ProducerID] || a.First <= b.LastOffset()
			return a.First <= b.LastOffset()
		})
		switch {
		case b.Count() == 0:
			continue
		case b.IsControl():
			delete(skipped, b.ProducerID())
			delete(t.unended, b.ProducerID())
			continue
		case b.IsTransactional():
			t.unended[b.ProducerID()] = true
		}
		for records := recordbatch.RecordsOf(b); !skipped[b.ProducerID()] && records.Next(); {
			switch r := records.Record(); {
			case r.Offset < from || r.Offset >= to || r.Key == nil:
			case r.Value == nil:
				delete(t.values, string(r.Key))
			default:
				t.values[string(r.Key)] = r.Offset
			}
		}
	}
}
