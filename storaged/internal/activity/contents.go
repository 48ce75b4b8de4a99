package activity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file lets an operator check that the replicas of a partition have the same records. Each node reads its own log as a
// read_committed consumer would, and answers with a digest of each record: its offset, and hashes of its key and value. The caller
// compares the digests.

// One answer covers at most contentsBytes of the log, and ends after maxDigests records or after maxHashedBytes of their contents.
const contentsBytes, maxDigests, maxHashedBytes = 4 << 20, 32 << 10, 64 << 20

func (m *Monitor) contents(_ context.Context, q report.ContentsQuery) (out report.Result[report.ReplicaContents]) {
	if q.Read == nil || len(q.Topics) != 1 {
		return out
	}
	for _, r := range m.selected(report.TopicsQuery{Topics: q.Topics, Query: q.Query}) {
		if r.Key().Partition != q.Read.Partition {
			continue
		}
		row := report.ReplicaContents{TopicPartition: nameOf(r), Node: m.id}
		if err := m.describeContents(r, q.Read, &row); err != nil {
			row.Error = err.Error()
		}
		out.Rows = append(out.Rows, row)
	}
	return out
}

// describeContents fills in a replica's offsets, and the digests from the offset that read names for this node. If it names none, the row
// has RetainedOffset instead.
func (m *Monitor) describeContents(r *replica.Replica, read *report.ReplicaRead, row *report.ReplicaContents) (err error) {
	v := r.View()
	l := r.Log()
	if v.Failed || r.Disk().ReadsHang {
		return errors.New("its log directory has failed or hangs")
	}
	row.StartOffset = v.LogStart
	row.LocalStartOffset = v.LocalStart
	row.StableOffset = v.LastStable
	row.HighWatermark = v.HighWatermark
	row.Compacted = l.Compacted() || l.CleanedTo() > 0
	from, reads := read.From[m.id]
	if !reads {
		row.RetainedOffset, err = retainedOffset(l, v, m.replicas.Env().Clock.Now())
		return err
	}
	row.NextOffset = from
	if from >= v.LastStable {
		return nil
	}
	records, aborted, err := l.ReadCommitted(from, contentsBytes, v.LastStable, true)
	defer records.Release()
	if err != nil {
		return err
	}
	data, err := records.ReadAll()
	if len(data) == 0 {
		row.NextOffset = v.LastStable // The rest was compacted.
	}
	digestErr := addDigests(row, data, aborted, m.replicas.Env().Codecs)
	return cmp.Or(err, digestErr)
}

// retainedOffset returns the first offset that retention cannot have deleted on any replica, or math.MaxInt64 if there is none. It leaves
// a minute for the clocks of the other replicas. Under a size limit no offset is certain, because what stays depends on where each
// replica rolls its segments.
func retainedOffset(l *log.Log, v *replica.View, now time.Time) (int64, error) {
	switch c := l.Config(); {
	case !c.CleanupDelete || c.RetentionMs < 0 && c.RetentionBytes < 0:
		return v.LogStart, nil
	case c.RetentionBytes < 0:
		if first, found, err := l.OffsetForTimestamp(max(0, now.Add(time.Minute).UnixMilli()-c.RetentionMs)); found || err != nil {
			return first.Offset, err
		}
	}
	return math.MaxInt64, nil
}

// addDigests filters batches as a read_committed consumer does.
func addDigests(
	row *report.ReplicaContents, data []byte, aborted []storage.AbortedTransaction, codecs *recordbatch.Codecs,
) error {
	slices.SortFunc(aborted, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	aborting := map[int64]bool{}
	hashed := 0
	for it := recordbatch.Iterate(data); it.Next(); row.NextOffset = max(row.NextOffset, it.Header().NextOffset()) {
		h := it.Header()
		for ; len(aborted) > 0 && aborted[0].FirstOffset <= h.LastOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		if h.IsControl() {
			delete(aborting, h.ProducerID())
		}
		if h.IsControl() || h.IsTransactional() && aborting[h.ProducerID()] {
			continue
		}
		records := codecs.Records(it.Bytes(), math.MaxInt32)
		for records.Next() {
			if len(row.Digests) >= maxDigests*report.DigestBytes || hashed >= maxHashedBytes {
				return nil
			}
			if r := records.Record(); r.Offset >= row.NextOffset {
				d := report.Digest{Offset: r.Offset, Key: [16]byte(hash(r.Key)), Value: [8]byte(hash(r.Value))}
				row.Digests = d.AppendTo(row.Digests)
				row.NextOffset = r.Offset + 1
				hashed += len(r.Key) + len(r.Value)
			}
		}
		if err := records.Err(); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", h.BaseOffset(), err)
		}
	}
	return nil
}

func hash(b []byte) []byte {
	var sum [sha256.Size]byte
	if b != nil {
		sum = sha256.Sum256(b)
	}
	return sum[:]
}
