package storagerpc

import (
	"testing"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/rpc/transport"
)

func TestLoansAreBoundedAndComeBack(t *testing.T) {
	const limitBytes = 16 << 20
	for _, size := range []int{70, 600 << 10, limitBytes / 4} {
		l := &lender{Buffers: transport.NewDebugBuffers(), limitBytes: limitBytes}
		var parts mem.BufferSlice
		for range limitBytes / transport.BufferBytes(size) {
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

func TestLoansFollowTheMachine(t *testing.T) {
	for _, c := range []struct{ processors, appendMiB, wantMiB int64 }{{1, 256, 16}, {2, 256, 16}, {16, 256, 128}, {16, 64, 32}, {16, 16, 16}, {64, 2048, 512}} {
		if got := lendableBytes(int(c.processors), c.appendMiB*mib); got != c.wantMiB*mib {
			t.Errorf("%d processors and %d MiB for appends: got %d MiB, want %d", c.processors, c.appendMiB, got/mib, c.wantMiB)
		}
	}
}
