package browse

import (
	"context"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/workers"
)

// This file filters and decodes the fetched records on all cores, ahead of the scan. Each record keeps the results. The scan still counts
// and emits the records one by one, and does itself what has not been done here.

const (
	// A chunk is the work that a core takes at a time. It ends at either of these bounds.
	chunkRecords, chunkBytes = 256, 64 << 10
	// maxChunkDecodedBytes bounds the text that is kept for a chunk, since a schema can make much of a few bytes.
	maxChunkDecodedBytes = 1 << 20
)

// prepared yields the records in order.
func (s *scan) prepared(ctx context.Context, records []*kgo.Record) iter.Seq[*Record] {
	// Near its limit, a scan would wait for records that it will not emit.
	isNearLimit := s.MaxRecords > 0 && s.MaxRecords-s.Matched < int64(len(records))
	if s.Prepare == nil || isNearLimit || s.table != nil || len(records) == 1 {
		return s.unprepared(records)
	}
	return func(yield func(*Record) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for chunk := range workers.InOrder(s.chunks(records), func(chunk []Record) { s.prepare(ctx, chunk) }) {
			for i := range chunk {
				if !yield(&chunk[i]) {
					return
				}
			}
		}
	}
}

func (s *scan) unprepared(records []*kgo.Record) iter.Seq[*Record] {
	return func(yield func(*Record) bool) {
		for _, raw := range records {
			if !yield(NewRecord(raw, s.Registry).With(s.Decoders)) {
				return
			}
		}
	}
}

// chunks yields the records in chunks, each with its bytes. The first chunks are short, so that a slow filter shows its first matches soon.
func (s *scan) chunks(records []*kgo.Record) iter.Seq2[[]Record, int] {
	return func(yield func([]Record, int) bool) {
		for most := 1; len(records) > 0; most = min(4*most, chunkRecords) {
			n := 0
			bytes := 0
			for ; n < min(most, len(records)) && bytes < chunkBytes; n++ {
				bytes += NewRecord(records[n], nil).Size()
			}
			chunk := make([]Record, n)
			for i := range chunk {
				chunk[i] = *NewRecord(records[i], s.Registry).With(s.Decoders)
			}
			records = records[n:]
			if !yield(chunk, bytes) {
				return
			}
		}
	}
}

// prepare runs beside the scan, so it reads only those fields of the query that never change.
func (s *scan) prepare(ctx context.Context, chunk []Record) {
	for i, decodedBytes := 0, 0; i < len(chunk) && decodedBytes < maxChunkDecodedBytes && ctx.Err() == nil; i++ {
		r := &chunk[i]
		if match, _ := s.verdictOn(ctx, r); match {
			s.Prepare(ctx, r)
		}
		decodedBytes += len(r.key.Text) + len(r.value.Text)
	}
}

// verdictOn applies the filter to a record only once.
func (s *scan) verdictOn(ctx context.Context, r *Record) (match bool, failure error) {
	if !r.verdict.known {
		r.verdict.match, r.verdict.failure = s.Filter.Match(ctx, r)
		r.verdict.known = true
	}
	return r.verdict.match, r.verdict.failure
}
