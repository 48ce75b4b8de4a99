package compactor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/kafka/compaction"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// sources is a round's segments as a compaction.Log. It reads them from the store, past the readers' cache.
type sources struct {
	ctx   context.Context // scoped to the one round that the sources serve
	store objectstore.Manager
	dir   string
	spans []remotestate.Span
	// aborted is in the order of the markers.
	aborted []segmentindex.AbortedTxn
	// indexes are those of the segment that was read last.
	indexes *objectstore.Indexes
	// block and batch are reused.
	block, batch []byte
	// count is notified of the bytes that have been downloaded.
	count func(bytes int64)
}

// gatherAborts reads the transaction indexes of some spans, in order.
func (s *sources) gatherAborts(spans []remotestate.Span) error {
	for _, span := range spans {
		if span.TxnIndexEmpty {
			continue
		}
		x, err := s.store.FetchIndexes(s.ctx, keeper.SegmentMetadata(&span.Entry))
		if err != nil {
			return &keeper.SegmentError{Span: span, Err: err}
		}
		list, err := segmentindex.ParseAborted(x.Transaction)
		if err != nil {
			return &keeper.SegmentError{Span: span, Err: fmt.Errorf("%w: %w", objectstore.ErrCorrupt, err)}
		}
		for _, t := range list {
			if span.First <= t.Last && t.Last <= span.Last { // The others are in an earlier span, or of another history.
				s.aborted = append(s.aborted, t)
			}
		}
	}
	return nil
}

// Aborted implements compaction.Log.
func (s *sources) Aborted(from, to int64) (out []segmentindex.AbortedTxn) {
	for _, t := range s.aborted[sort.Search(len(s.aborted), func(i int) bool { return s.aborted[i].Last >= from }):] {
		if t.First < to {
			out = append(out, t)
		}
		if t.LastStable >= to {
			break
		}
	}
	return out
}

// Unlisted implements compaction.Log.
func (s *sources) Unlisted(offset int64) error {
	return fmt.Errorf("no transaction index has the transaction that is aborted at offset %d", offset)
}

// NewScratch implements compaction.Log.
func (s *sources) NewScratch() (compaction.Scratch, error) { return newScratch(s.dir) }

// Batches implements compaction.Log.
func (s *sources) Batches(segment int, _ int64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if err := s.read(s.spans[segment], func(batch []byte) bool { return yield(batch, nil) }); err != nil {
			yield(nil, &keeper.SegmentError{Span: s.spans[segment], Err: err})
		}
	}
}

// read visits a span's batches, until visit returns false.
func (s *sources) read(span remotestate.Span, visit func(batch []byte) bool) (err error) {
	m := keeper.SegmentMetadata(&span.Entry)
	s.indexes, err = s.store.FetchIndexes(s.ctx, m)
	if err != nil {
		return err
	}
	body, err := s.store.FetchLogSegment(s.ctx, m, 0, m.SizeBytes)
	if err != nil {
		return err
	}
	defer body.Close()
	log := bufio.NewReader(&verified{sources: s, body: body, left: m.SizeBytes, crcs: s.indexes.BlockCRCs})
	for left := m.SizeBytes; left > 0; left -= int64(len(s.batch)) {
		if err := s.readBatch(log, left); err != nil {
			return fmt.Errorf("at byte %d: %w", m.SizeBytes-left, err)
		}
		h := recordbatch.Header(s.batch)
		if h.BaseOffset() > span.Last {
			break
		}
		if h.LastOffset() >= span.First && !visit(s.batch) {
			break
		}
	}
	return nil
}

var errNoBatch = fmt.Errorf("%w: no batch begins there", objectstore.ErrCorrupt)

// readBatch reads the next batch of a log that has some bytes left.
func (s *sources) readBatch(log *bufio.Reader, left int64) error {
	head, err := log.Peek(recordbatch.HeaderSize)
	if errors.Is(err, io.EOF) {
		return errNoBatch
	}
	if err != nil {
		return err
	}
	h := recordbatch.Header(head)
	if h.Magic() != recordbatch.Magic || h.Size() < recordbatch.HeaderSize || int64(h.Size()) > left {
		return errNoBatch
	}
	s.batch = slices.Grow(s.batch[:0], h.Size())[:h.Size()]
	_, err = io.ReadFull(log, s.batch)
	return err
}

// verified reads a segment's log block by block, and passes a block on only if its checksum is right. The batches' own CRCs would not do,
// because they do not cover the base offsets.
type verified struct {
	*sources
	body io.Reader
	// left counts the bytes that are not downloaded yet, and crcs has the checksums of their blocks.
	left int64
	crcs []uint32
	// rest is the part of the current block that has not been passed on.
	rest []byte
}

// Read implements io.Reader.
func (v *verified) Read(p []byte) (int, error) {
	if len(v.rest) == 0 {
		if err := v.readBlock(); err != nil {
			return 0, err
		}
	}
	n := copy(p, v.rest)
	v.rest = v.rest[n:]
	return n, nil
}

func (v *verified) readBlock() error {
	if v.left == 0 {
		return io.EOF
	}
	size := int(min(v.left, objectstore.BlockBytes))
	v.block = slices.Grow(v.block[:0], size)[:size]
	if _, err := io.ReadFull(v.body, v.block); err != nil {
		return err
	}
	v.count(int64(size))
	if segmentobject.Checksum(v.block) != v.crcs[0] {
		return fmt.Errorf("%w: a block has the wrong checksum", objectstore.ErrCorrupt)
	}
	v.crcs = v.crcs[1:]
	v.left -= int64(size)
	v.rest = v.block
	return nil
}
