package heaptuning

import (
	"log/slog"
	"math"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestMemoryLimitIsFollowed(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	synctest.Test(t, func(t *testing.T) {
		var cgroup atomic.Uint64
		followLimit(t.Context(), func() (uint64, error) {
			if limit := cgroup.Load(); limit > 0 {
				return limit, nil
			}
			return 0, memlimit.ErrNoLimit
		}, slog.New(slog.DiscardHandler))
		for limit, want := range map[uint64]int64{1000 << 20: 900 << 20, 2000 << 20: 1800 << 20, 0: math.MaxInt64} {
			cgroup.Store(limit)
			time.Sleep(2 * limitInterval)
			if got := debug.SetMemoryLimit(-1); got != want {
				t.Errorf("a cgroup limit of %d: got Go's limit %d, want %d", limit, got, want)
			}
		}
	})
}
