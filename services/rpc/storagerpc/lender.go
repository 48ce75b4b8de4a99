package storagerpc

import (
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// maxLentBytes bounds the checked records that wait to be sent, in all streams together. Beyond it, records are read again when
	// their chunk's turn has come, so a reader that has stopped costs the others only that second read.
	maxLentBytes = 16 << 20
	// maxLoanBytes keeps one read from taking it all.
	maxLoanBytes = maxLentBytes / 4
)

// lender is a storage.Lender, and the pool to which its buffers return.
type lender struct {
	*transport.Pool
	lentBytes atomic.Int64
}

// Lend implements storage.Lender.
func (l *lender) Lend(size int) (mem.Buffer, []byte) {
	if size > maxLoanBytes {
		return nil, nil
	}
	held := int64(transport.BufferBytes(size))
	if l.lentBytes.Add(held) > maxLentBytes {
		l.lentBytes.Add(-held)
		return nil, nil
	}
	b := l.Get(size)
	return mem.NewBuffer(b, l), *b
}

// Put implements mem.BufferPool.
func (l *lender) Put(b *[]byte) {
	l.lentBytes.Add(-int64(cap(*b)))
	l.Pool.Put(b)
}
