package transport

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/socket"
)

const (
	minPoolShift = 11 // 2 KiB; gRPC does not count references to buffers of up to 1 KiB
	maxPoolShift = 23 // 8 MiB
	poolClasses  = maxPoolShift - minPoolShift + 1
	poisonByte   = 0xdb
)

// MinBufferBytes is the least memory that one of Buffers holds.
const MinBufferBytes = 1 << minPoolShift

// Buffers lends byte buffers, one sync.Pool for each power of two from 2 KiB to 8 MiB. Buffers are not zeroed: the caller must
// overwrite all of a buffer before exposing it. Larger buffers are allocated and left to the garbage collector.
//
// Buffers is a mem.BufferPool, so gRPC itself and mem.NewBuffer can use it.
type Buffers struct {
	classes     [poolClasses]sync.Pool
	ciphertext  socket.GatherBuffers
	debug       bool
	outstanding atomic.Int64
}

var _ mem.BufferPool = (*Buffers)(nil)

// NewBuffers creates a pool.
func NewBuffers() *Buffers { return &Buffers{} }

// NewDebugBuffers creates a pool that overwrites returned buffers, to expose any use after the last Free, and counts outstanding
// ones. It is for tests.
func NewDebugBuffers() *Buffers { return &Buffers{debug: true} }

// Get lends a buffer of the given length.
func (p *Buffers) Get(length int) *[]byte {
	if p.debug {
		p.outstanding.Add(1)
	}
	class, ok := poolClass(length)
	if !ok {
		b := make([]byte, length)
		return &b
	}
	if b, _ := p.classes[class].Get().(*[]byte); b != nil {
		*b = (*b)[:length]
		return b
	}
	b := make([]byte, length, 1<<(class+minPoolShift))
	return &b
}

// Put returns a buffer to the pool. Buffers whose capacity matches no size class are left to the garbage collector.
func (p *Buffers) Put(b *[]byte) {
	whole := (*b)[:cap(*b)]
	if p.debug {
		p.outstanding.Add(-1)
		for i := range whole {
			whole[i] = poisonByte
		}
	}
	if class, ok := poolClass(cap(whole)); ok && cap(whole) == 1<<(class+minPoolShift) {
		*b = whole
		p.classes[class].Put(b)
	}
}

// Buffer returns a reference-counted buffer, which goes back to the pool on its last Free. The caller writes to the slice
// before it shares the buffer with anyone, and never after.
func (p *Buffers) Buffer(length int) (mem.Buffer, []byte) {
	b := p.Get(length)
	return mem.NewBuffer(b, p), *b
}

// Build returns a reference-counted buffer with what write appends, which is expected to be at most size bytes.
func (p *Buffers) Build(size int, write func([]byte) []byte) mem.Buffer {
	b := p.Get(size)
	*b = write((*b)[:0])
	return mem.NewBuffer(b, p)
}

// Outstanding is how many buffers are in use; only a debug pool counts them.
func (p *Buffers) Outstanding() int64 { return p.outstanding.Load() }

// BufferBytes is the memory that one of Buffers holds at some length.
func BufferBytes(length int) int {
	if class, ok := poolClass(length); ok {
		return MinBufferBytes << class
	}
	return length
}

// poolClass is the index of the smallest class that holds n bytes.
func poolClass(n int) (int, bool) {
	if n <= 1<<minPoolShift {
		return 0, true
	}
	if n > 1<<maxPoolShift {
		return 0, false
	}
	return bits.Len(uint(n-1)) - minPoolShift, true
}
