package storagerpc

import (
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/rpc/transport"
)

// lendableBytes bounds the checked records that wait to be sent, in all streams together. Beyond it, records are read again when their
// chunk's turn has come, so a reader that has stopped costs the others only that second read. More processors serve more reads at a
// time, and the memory for appends stands for the node's memory limit.
func lendableBytes(processors int, appendBytes int64) int64 {
	const perProcessor, least = 8 << 20, 16 << 20
	return max(min(int64(processors)*perProcessor, appendBytes/2), least)
}

// lender is a storage.Lender, and the pool to which its buffers return.
type lender struct {
	*transport.Buffers
	limitBytes int64
	lentBytes  atomic.Int64
}

// Lend implements storage.Lender.
func (l *lender) Lend(size int) (mem.Buffer, []byte) {
	if int64(size) > l.limitBytes/4 { // One read must not take it all.
		return nil, nil
	}
	held := int64(transport.BufferBytes(size))
	if l.lentBytes.Add(held) > l.limitBytes {
		l.lentBytes.Add(-held)
		return nil, nil
	}
	b := l.Get(size)
	return mem.NewBuffer(b, l), *b
}

// Put implements mem.BufferPool.
func (l *lender) Put(b *[]byte) {
	l.lentBytes.Add(-int64(cap(*b)))
	l.Buffers.Put(b)
}
