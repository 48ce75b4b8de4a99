package heaptuning

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// heapShare leaves the rest of the limit to what Go does not count: the program's code, sockets and some page cache.
	heapShare = 0.9
	// limitInterval is how often the limit is read again, since a pod can be resized while it runs.
	limitInterval = 30 * time.Second
)

// FollowMemoryLimit makes Go collect garbage before the kernel would kill the process for exceeding its cgroup's limit, until ctx is
// done and unless GOMEMLIMIT is set. It returns that limit; 0 if there is none.
func FollowMemoryLimit(ctx context.Context, logger *slog.Logger) (bytes uint64) {
	return followLimit(ctx, memlimit.FromCgroup, logger)
}

func followLimit(ctx context.Context, read memlimit.Provider, logger *slog.Logger) uint64 {
	limit, err := read()
	if err != nil && !errors.Is(err, memlimit.ErrNoLimit) {
		logger.Debug("no cgroup memory limit can be read", "reason", err)
		return 0
	}
	if _, err := memlimit.Set(memlimit.WithProvider(read), memlimit.WithRatio(heapShare), memlimit.WithRefreshInterval(ctx, limitInterval)); err != nil {
		logger.Warn("cannot follow the cgroup's memory limit; set GOMEMLIMIT", "error", err)
	}
	return limit
}
