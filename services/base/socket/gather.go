package socket

import (
	"bufio"
	"cmp"
	"net"
	"sync"
)

// gatherBytes is the most that a Gatherer sends in one system call.
const gatherBytes = 128 << 10

// GatherBuffers are shared by Gatherers, each of which holds one only while it writes. The zero value is ready to use.
type GatherBuffers struct{ pool sync.Pool }

// Gatherer sits between crypto/tls and a connection. On its own, crypto/tls makes a system call for each 16 KiB record.
type Gatherer struct {
	net.Conn
	Buffers *GatherBuffers

	// mu guards gathered, because the reading goroutine writes too: alerts and key updates.
	mu       sync.Mutex
	gathered *bufio.Writer
}

// Write implements net.Conn.
func (g *Gatherer) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gathered != nil {
		return g.gathered.Write(p)
	}
	return g.Conn.Write(p)
}

// Together sends all that is written during the call with few system calls. One goroutine at a time may call it.
func (g *Gatherer) Together(write func() error) error {
	b, _ := g.Buffers.pool.Get().(*bufio.Writer)
	if b == nil {
		b = bufio.NewWriterSize(nil, gatherBytes)
	}
	defer g.Buffers.pool.Put(b)
	b.Reset(g.Conn)
	defer b.Reset(nil)
	g.mu.Lock()
	g.gathered = b
	g.mu.Unlock()
	err := write()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gathered = nil
	flushErr := b.Flush()
	return cmp.Or(err, flushErr)
}
