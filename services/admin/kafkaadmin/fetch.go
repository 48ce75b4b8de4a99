package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

const (
	// maxFetchBytes bounds one node's response.
	maxFetchBytes = 8 << 20
	// maxExpandedBytes is how much of one partition's response is decompressed; the rest is fetched again.
	maxExpandedBytes = 16 << 20
)

// FetchOptions are the parameters of a Fetch request.
type FetchOptions struct {
	Isolation         Isolation
	PartitionMaxBytes int32
	// MaxBytesOf takes the place of PartitionMaxBytes for some partitions.
	MaxBytesOf map[TopicPartition]int32
	MaxWait    time.Duration
}

// Fetched is one partition's part of a response, not yet decompressed.
type Fetched struct {
	TopicPartition
	Err error

	response     kmsg.FetchResponseTopicPartition
	offset       int64
	isolation    Isolation
	decompressor kgo.Decompressor
}

// Fetch sends one sessionless request to the leader of each partition, and returns a result for each. Unlike the client's
// consumer it keeps no state, so many readers can share a client. Earlier partitions are served first.
func (a *Admin) Fetch(ctx context.Context, partitions []Partition, from Offsets, o FetchOptions) []Fetched {
	byLeader := lists.Group(partitions, func(p Partition) int32 { return p.Leader })
	results := make([][]Fetched, len(byLeader))
	var wg sync.WaitGroup
	for i, leader := range sortedKeys(byLeader) {
		wg.Go(func() { results[i] = a.fetchFrom(ctx, leader, byLeader[leader], from, o) })
	}
	wg.Wait()
	return sortByPartition(slices.Concat(results...))
}

func (a *Admin) fetchFrom(ctx context.Context, leader int32, partitions []Partition, from Offsets, o FetchOptions) []Fetched {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.SessionEpoch = -1
	req.IsolationLevel = int8(o.Isolation)
	req.MinBytes = 1
	req.MaxBytes = maxFetchBytes
	req.MaxWaitMillis = int32(o.MaxWait.Milliseconds())
	names := map[[16]byte]string{}
	for i, p := range partitions {
		if i == 0 || partitions[i-1].Topic != p.Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.TopicID})
			names[p.TopicID] = p.Topic
		}
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition = p.Partition
		rp.CurrentLeaderEpoch = p.LeaderEpoch
		rp.FetchOffset = from[p.key()]
		rp.PartitionMaxBytes = cmp.Or(o.MaxBytesOf[p.key()], o.PartitionMaxBytes)
		rt := &req.Topics[len(req.Topics)-1]
		rt.Partitions = append(rt.Partitions, rp)
	}
	var resp *kmsg.FetchResponse
	err := errOffline()
	if leader >= 0 {
		resp, err = req.RequestWith(ctx, a.client.Broker(int(leader)))
	}
	// A throttled response leaves partitions out.
	answers := map[TopicPartition]kmsg.FetchResponseTopicPartition{}
	if err == nil {
		err = codeError(resp.ErrorCode, nil)
		for _, t := range resp.Topics {
			if t.Topic == "" {
				t.Topic = names[t.TopicID]
			}
			for _, p := range t.Partitions {
				answers[TopicPartition{t.Topic, p.Partition}] = p
			}
		}
	}
	decompressor, _ := a.client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	results := make([]Fetched, len(partitions))
	for i, p := range partitions {
		f := Fetched{TopicPartition: p.key(), response: answers[p.key()], offset: from[p.key()], isolation: o.Isolation, decompressor: decompressor}
		if failed := errors.Join(err, codeError(f.response.ErrorCode, nil)); failed != nil {
			f.Err = p.wrap(failed)
		}
		results[i] = f
	}
	return results
}

// Records decodes the response, transaction markers included, and returns the offset to fetch next.
func (f *Fetched) Records() (records []*kgo.Record, next int64, err error) {
	if f.Err != nil {
		return nil, f.offset, f.Err
	}
	o := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: f.offset, Topic: f.Topic, Partition: f.Partition}
	if f.isolation == ReadCommitted {
		o.IsolationLevel = kgo.ReadCommitted()
	}
	response := f.response
	var disorder error
	response.RecordBatches, disorder = f.inOrder()
	p, next := kgo.ProcessFetchPartition(o, &response, &budgetedDecompressor{inner: f.decompressor}, nil)
	if next > f.offset && errors.Is(p.Err, kerr.RecordListTooLarge) {
		p.Err = nil
	}
	repairTimestamps(p.Records, f.response.RecordBatches)
	return p.Records, next, f.wrap(cmp.Or(p.Err, disorder))
}

// Rewind makes Records begin with the whole first batch, also before the offset that was asked for. It returns the new offset.
func (f *Fetched) Rewind() int64 {
	if f.Straddles() {
		it := recordbatch.Iterate(f.response.RecordBatches)
		it.Next()
		f.offset = it.Header().BaseOffset()
	}
	return f.offset
}

// FirstTimestamp returns the time of the first record that Records would return, for a fraction of its cost. It is unknown unless
// that record is in the first batch, and that batch is intact and outside of any transaction.
func (f *Fetched) FirstTimestamp(codecs *recordbatch.Codecs) (timestampMs int64, known bool) {
	it := recordbatch.Iterate(f.response.RecordBatches)
	if !it.Next() || it.Header().Magic() != recordbatch.Magic || it.Header().IsTransactional() || it.Header().IsControl() || !it.CheckCRC() {
		return 0, false
	}
	err := codecs.Stamps(it.Bytes(), func(offset, ms int64) bool {
		timestampMs = ms
		known = offset >= f.offset
		return !known
	})
	return timestampMs, known && err == nil
}

// Sizes returns the bytes of all batches as they were sent, and those of the first.
func (f *Fetched) Sizes() (all, first int) {
	all = len(f.response.RecordBatches)
	it := recordbatch.Iterate(f.response.RecordBatches)
	it.Next()
	if it.Next() {
		return all, it.Position()
	}
	return all, all
}

// BatchesEnd returns the offset after the last whole batch, or else the one that was asked for. It reads only the batches' headers. Records
// returns the same offset, unless the batches are damaged, of an old format, or too large to expand at once.
func (f *Fetched) BatchesEnd() int64 {
	end := f.offset
	for it := recordbatch.Iterate(f.response.RecordBatches); it.Next() && it.Header().Magic() == recordbatch.Magic; {
		end = max(end, it.Header().NextOffset())
	}
	return end
}

// StableOffset is the partition's last stable offset at the time of the fetch.
func (f *Fetched) StableOffset() int64 { return f.response.LastStableOffset }

// inOrder returns the batches before the first one whose offsets cannot be right. No checksum covers a batch's base offset, and a
// client that believes a wrong one skips records without an error.
func (f *Fetched) inOrder() ([]byte, error) {
	batches := f.response.RecordBatches
	next := int64(0)
	previous := 0
	for it := recordbatch.Iterate(batches); it.Next() && it.Header().Magic() == recordbatch.Magic; {
		switch h := it.Header(); {
		case h.BaseOffset() < next: // Either of the two may be the wrong one.
			return batches[:previous], fmt.Errorf("the log is damaged: a batch at offset %d follows one that ends at %d", h.BaseOffset(), next-1)
		// Kafka may return records beyond the high watermark that it reports, but not after a gap.
		case h.BaseOffset() >= f.response.HighWatermark && h.BaseOffset() > max(next, f.offset):
			return batches[:it.Position()], fmt.Errorf("the log is damaged: a read from offset %d of %d returns a batch at offset %d",
				f.offset, f.response.HighWatermark, h.BaseOffset())
		default:
			next = h.NextOffset()
			previous = it.Position()
		}
	}
	return batches, nil
}

// Straddles reports whether the first batch has records and begins before the offset that was asked for.
func (f *Fetched) Straddles() bool {
	it := recordbatch.Iterate(f.response.RecordBatches)
	return it.Next() && it.Header().Magic() == recordbatch.Magic && it.Header().BaseOffset() < f.offset && it.Header().Count() > 0
}

// HasGaps reports whether the log lacks offsets before or within the batches, as after compaction. Aborted records are no gap.
func (f *Fetched) HasGaps() bool {
	next := f.offset
	for it := recordbatch.Iterate(f.response.RecordBatches); it.Next(); {
		h := it.Header()
		if h.Magic() != recordbatch.Magic {
			return true // The old formats do not count their records.
		}
		if h.BaseOffset() > next || int64(h.Count()) < h.NextOffset()-h.BaseOffset() {
			return true
		}
		next = h.NextOffset()
	}
	return false
}

// MaxTimestampMs is the last timestamp, in the year 2262, that the client can hold in its 64 bits of nanoseconds.
const MaxTimestampMs = math.MaxInt64 / int64(time.Millisecond)

// repairTimestamps undoes the client's overflow for timestamps after MaxTimestampMs, which would hide that a producer writes
// microseconds or nanoseconds. A record's nanoseconds and those computed from its batch's MaxTimestamp wrap around alike, so their
// difference is still right, and is added to MaxTimestamp.
func repairTimestamps(records []*kgo.Record, batches []byte) {
	const ms = int64(time.Millisecond)
	for it := recordbatch.Iterate(batches); it.Next() && it.Header().Magic() == recordbatch.Magic; {
		h := it.Header()
		for ; len(records) > 0 && records[0].Offset <= h.LastOffset(); records = records[1:] {
			if distance := records[0].Timestamp.UnixNano() - h.MaxTimestamp()*ms; h.MaxTimestamp() > MaxTimestampMs && distance%ms == 0 {
				records[0].Timestamp = time.UnixMilli(h.MaxTimestamp() + distance/ms)
			}
		}
	}
}

// budgetedDecompressor refuses further batches once it has produced maxExpandedBytes, since a small response can expand enormously.
// Records takes that refusal for the end of the response.
type budgetedDecompressor struct {
	inner kgo.Decompressor
	bytes int
}

func (d *budgetedDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.bytes > maxExpandedBytes {
		return nil, kerr.RecordListTooLarge
	}
	out, err := d.inner.Decompress(src, codec)
	d.bytes += len(out)
	return out, err
}
