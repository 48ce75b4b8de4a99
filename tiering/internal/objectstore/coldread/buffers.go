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
type blockPool struct {
	free sync.Pool // *[]byte of objectstore.BlockBytes
	// out counts the buffers not yet returned.
	out atomic.Int64
}

var _ mem.BufferPool = (*blockPool)(nil)

// Get returns memory that holds whatever was in it before.
func (p *blockPool) Get(n int) *[]byte {
	b, ok := p.free.Get().(*[]byte)
	if !ok {
		whole := make([]byte, objectstore.BlockBytes)
		b = &whole
	}
	*b = (*b)[:n]
	p.out.Add(1)
	return b
}

// Put returns a buffer to the pool.
func (p *blockPool) Put(b *[]byte) {
	*b = (*b)[:cap(*b)]
	p.out.Add(-1)
	p.free.Put(b)
}
