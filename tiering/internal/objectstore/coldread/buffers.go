package coldread

import (
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// blockPool recycles block buffers, so that a fast reader creates no garbage. A buffer returns to the pool when its last
// reference is freed. References are held by the cache, by each reader that waited for the block, and by each result that
// includes part of it.
//
// Only whole blocks are recycled. A segment's last block gets exactly its length, because that is what the cache counts, and a
// small segment has no other.
type blockPool struct {
	free sync.Pool // *[]byte of objectstore.BlockBytes
	// out counts the buffers not yet returned.
	out atomic.Int64
}

var _ mem.BufferPool = (*blockPool)(nil)

// Get returns memory that holds whatever was in it before.
func (p *blockPool) Get(n int) *[]byte {
	p.count(n, +1)
	if n == objectstore.BlockBytes {
		if b, ok := p.free.Get().(*[]byte); ok {
			return b
		}
	}
	b := make([]byte, n)
	return &b
}

// Put returns a buffer to the pool.
func (p *blockPool) Put(b *[]byte) {
	p.count(len(*b), -1)
	if len(*b) == objectstore.BlockBytes {
		p.free.Put(b)
	}
}

// count ignores the buffers that are so small that package mem never returns them.
func (p *blockPool) count(bytes int, change int64) {
	if !mem.IsBelowBufferPoolingThreshold(bytes) {
		p.out.Add(change)
	}
}
