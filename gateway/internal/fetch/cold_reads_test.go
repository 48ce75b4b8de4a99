package fetch

import (
	"context"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/gateway/internal/memory"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

func TestKeptColdReadsAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		pool := memory.NewBudget(64 * mib)
		late := func(ctx context.Context, _ *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		ctx, disconnect := context.WithCancel(t.Context())
		for range 20 {
			f := tierFetch(&fakeTier{answer: late}, 0, 4*mib, -1)
			f.r.Conn.Memory = pool.Open(memory.Owner{Tenant: "a"})
			f.readTier(ctx, 4*mib)
		}
		if got := pool.Stats().ResponseBytes; got == 0 || got > 16*mib {
			t.Errorf("late reads of 80 MiB hold %d bytes, want some, within the tenant's 16 MiB", got)
		}
		disconnect()
		synctest.Wait()
		if pool.Stats().ResponseBytes != 0 {
			t.Errorf("closed connections hold %d bytes, want none", pool.Stats().ResponseBytes)
		}
	})
}
