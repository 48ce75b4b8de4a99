package keeper

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const (
	// sourceChunk is how much is requested at once: one block, so that it can be checked against the block's checksum.
	sourceChunk = objectstore.BlockBytes
	// sourceChunks bounds the chunks that were begun and not read to their end: one for each part in flight, and those of failed attempts.
	sourceChunks = 64
	// The read of a chunk is given up after chunkTimeout if the pass is outdated, and otherwise after maxChunkTimeout. Giving up
	// fails the whole copy, and on a slow link the next one would fare no better.
	chunkTimeout    = time.Minute
	maxChunkTimeout = 15 * time.Minute
)

// source exposes the records of a leader's segment as an io.ReaderAt, fetched in chunks that the leader checksums. A store may
// read it in pieces of any size, and more than once.
type source struct {
	ctx  context.Context // scoped to the one copy that the source serves
	from *replica
	base int64
	size int64
	// blockCRCs were computed while the node validated the batches. An older node sends none.
	blockCRCs []uint32

	mu     sync.Mutex
	chunks map[int64]*chunk
	// order is by age, the oldest first.
	order []int64
	err   error
}

type chunk struct {
	once sync.Once
	data []byte
	err  error
}

func newSource(ctx context.Context, from *replica, base int64, d *storagev1.DescribeSegmentResponse) *source {
	return &source{ctx: ctx, from: from, base: base, size: d.GetSizeBytes(), blockCRCs: d.GetBlockCrc32C(), chunks: map[int64]*chunk{}}
}

// ReadAt implements io.ReaderAt.
func (s *source) ReadAt(b []byte, at int64) (int, error) {
	n := 0
	for n < len(b) {
		if at >= s.size {
			return n, io.EOF
		}
		data, err := s.chunk(at - at%sourceChunk)
		if err != nil {
			return n, err
		}
		k := copy(b[n:], data[at%sourceChunk:])
		if int(at%sourceChunk)+k == len(data) {
			s.drop(at - at%sourceChunk)
		}
		n += k
		at += int64(k)
	}
	return n, nil
}

// chunk returns the chunk at a position.
func (s *source) chunk(at int64) ([]byte, error) {
	s.mu.Lock()
	c := s.chunks[at]
	if c == nil {
		c = &chunk{}
		s.chunks[at] = c
		s.order = append(s.order, at)
		if len(s.order) > sourceChunks {
			delete(s.chunks, s.order[0])
			s.order = s.order[1:]
		}
	}
	s.mu.Unlock()
	c.once.Do(func() { c.data, c.err = s.fetch(at) })
	if c.err != nil {
		s.mu.Lock()
		s.err = c.err
		s.mu.Unlock()
		s.drop(at)
	}
	return c.data, c.err
}

func (s *source) drop(at int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.chunks, at)
	s.order = slices.DeleteFunc(s.order, func(other int64) bool { return other == at })
}

func (s *source) fetch(at int64) ([]byte, error) {
	p := s.from.pass
	id := p.Partition.TopicID
	length := min(sourceChunk, s.size-at)
	if err := p.Env.Pace.wait(s.ctx, s.from.node.ID, length); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, maxChunkTimeout)
	defer cancel()
	go func() {
		for lifecycle.Sleep(ctx, chunkTimeout) == nil {
			if p.isOutdated() {
				cancel()
			}
		}
	}()
	resp, err := s.from.node.ReadSegment(ctx, &storagev1.ReadSegmentRequest{
		TopicId: id[:], Partition: p.Partition.Partition, LeaderEpoch: p.leader.epoch, BaseOffset: s.base, Position: at, Length: int32(length),
		AnyReplica: s.from.anyRole,
	})
	if err != nil {
		return nil, err
	}
	p.Env.Pace.observe(time.Now(), s.from.node.ID, resp.GetProducedPerSecond())
	if int64(len(resp.GetData())) != length || crc32.Checksum(resp.GetData(), castagnoli) != resp.GetCrc32C() {
		return nil, fmt.Errorf("%d bytes at %d of segment %d were damaged in transit", length, at, s.base)
	}
	if i := int(at / sourceChunk); i < len(s.blockCRCs) && s.blockCRCs[i] != resp.GetCrc32C() {
		return nil, fmt.Errorf("%w: %d bytes at %d of segment %d changed on the node after validation", objectstore.ErrCorrupt, length, at, s.base)
	}
	return resp.GetData(), nil
}

// refused returns the error with which the leader rejected a read, if any.
func (s *source) refused() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)
