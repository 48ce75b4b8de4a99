package log

import (
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"
)

const (
	// pageEntries is how many index entries make a page, the unit that a lookup reads.
	pageEntries = 512
	// scanBytes is the read size when scanning from an index entry to a batch.
	scanBytes = 4 << 10
	// copyBelow is the size below which batches are coalesced into a single write instead of being written in place.
	copyBelow = 4 << 10
	// gatherBytes is the maximum number of bytes to coalesce.
	gatherBytes = 64 << 10
	// maxCopiedBytes bounds the records that unsent fetch responses hold in memory instead of in pinned files.
	maxCopiedBytes = 256 << 20
)

// Pools are buffers that all logs of a process share. Any goroutine may use them; the zero value is ready.
type Pools struct {
	pages     sync.Pool // *[]byte, a page of the time index, the larger one; also for scans
	appenders sync.Pool // *appender
	walks     sync.Pool // *[]byte
	copies    copyPool
}

func (p *Pools) page() *[]byte {
	if b, _ := p.pages.Get().(*[]byte); b != nil {
		return b
	}
	b := make([]byte, pageEntries*timeEntryBytes)
	return &b
}

func (p *Pools) freePage(b *[]byte) { p.pages.Put(b) }

// copyPool is a mem.BufferPool that counts the bytes it has lent.
type copyPool struct{ lent atomic.Int64 }

func (p *copyPool) Get(size int) *[]byte {
	b := make([]byte, size)
	p.count(size, +1)
	return &b
}

func (p *copyPool) Put(b *[]byte) { p.count(cap(*b), -1) }

// count skips small buffers, which package mem never hands back.
func (p *copyPool) count(size int, sign int64) {
	if !mem.IsBelowBufferPoolingThreshold(size) {
		p.lent.Add(sign * int64(size))
	}
}
