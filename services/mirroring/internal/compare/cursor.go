// Package compare finds where a local log and its source part, and checks that they have the same batches.
//
// It owns what counts as equal. It must never change either log, or call equal what it has not read on both sides.
package compare

import (
	"context"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// Local is a partition of this cluster; local.Partition implements it.
type Local interface {
	Describe(ctx context.Context) (*storagev1.MirrorLog, error)
	Read(ctx context.Context, offset int64, maxBytes int32) ([]byte, error)
}

// Source is a partition of a source; *source.Partition implements it.
type Source interface {
	Bounds(ctx context.Context) (start, end int64, err error)
	EpochEnd(ctx context.Context, epoch int32) (found int32, end int64, err error)
	Read(ctx context.Context, offset int64, maxBytes int32) (source.Chunk, error)
	FirstUncommitted(ctx context.Context, offset int64) (int64, error)
}

// Pair is a partition and its source.
type Pair struct {
	Local  Local
	Source Source
	Codecs *recordbatch.Codecs
	// LocalCompacts and SourceCompacts say that compaction explains a record that this side lacks.
	LocalCompacts, SourceCompacts bool
	// SkippedBelow is mirror.Partition.StartOffset: below it, the local log may lack records.
	SkippedBelow int64
	// Pace, if set, is called with the size of each read from the source.
	Pace func(ctx context.Context, bytes int)
}

// MaxDecompressedBytes bounds a batch that has to be converted or compared record by record.
const MaxDecompressedBytes = 256 << 20

// cursor reads a log's batches in order, in format 2.
type cursor struct {
	read    func(ctx context.Context, offset int64) ([]byte, error)
	codecs  *recordbatch.Codecs
	batches recordbatch.Iterator
	current []byte
	ended   bool
}

func (p *Pair) cursors(maxBytes int32) (here, there *cursor) {
	here = &cursor{codecs: p.Codecs, read: func(ctx context.Context, offset int64) ([]byte, error) { return p.Local.Read(ctx, offset, maxBytes) }}
	there = &cursor{codecs: p.Codecs, read: func(ctx context.Context, offset int64) ([]byte, error) {
		chunk, err := p.Source.Read(ctx, offset, maxBytes)
		if p.Pace != nil {
			p.Pace(ctx, len(chunk.Batches))
		}
		return chunk.Batches, err
	}}
	return here, there
}

// both returns each side's first batch that ends after an offset.
func both(ctx context.Context, here, there *cursor, offset int64) (a, b []byte, err error) {
	a, err = here.from(ctx, offset)
	if err == nil {
		b, err = there.from(ctx, offset)
	}
	return a, b, err
}

// from returns the first batch that ends after an offset, or nil. The offsets of successive calls must not fall.
func (c *cursor) from(ctx context.Context, offset int64) (batch []byte, err error) {
	for hasRead := false; !c.ended && (c.current == nil || recordbatch.Header(c.current).NextOffset() <= offset); {
		switch {
		case c.batches.Next():
			c.current = c.batches.Bytes()
			if c.batches.Header().Magic() < recordbatch.Magic {
				c.current, err = c.codecs.Upgrade(c.current, MaxDecompressedBytes)
			}
		case c.batches.Err() != nil:
			err = c.batches.Err()
		case hasRead:
			err = fmt.Errorf("a read at offset %d has no batch that reaches it", offset)
		default:
			var run []byte
			run, err = c.read(ctx, offset)
			c.batches = recordbatch.Iterate(run)
			c.current = nil
			c.ended = err == nil && len(run) == 0
			hasRead = true
		}
		if err != nil {
			return nil, err
		}
	}
	return c.current, nil
}
