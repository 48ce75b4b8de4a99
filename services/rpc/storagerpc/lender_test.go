package storagerpc

import (
	"testing"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/rpc/transport"
)

func TestLoansAreBoundedAndComeBack(t *testing.T) {
	for _, size := range []int{70, 600 << 10, maxLoanBytes} {
		l := &lender{Pool: transport.NewDebugPool()}
		var parts mem.BufferSlice
		for range maxLentBytes / transport.BufferBytes(size) {
			loan, _ := l.Lend(size)
			parts = append(parts, loan.Slice(0, 61))
			loan.Free()
		}
		if loan, _ := l.Lend(size); loan != nil {
			t.Errorf("got a loan of %d bytes beyond the bound", size)
		}
		parts.Free()
		if l.lentBytes.Load() != 0 || l.Outstanding() != 0 {
			t.Errorf("loans of %d bytes: %d bytes in %d buffers have not come back", size, l.lentBytes.Load(), l.Outstanding())
		}
	}
}
