// Package fdbudget keeps a process within its limit of file descriptors (RLIMIT_NOFILE).
//
// A reserve is left uncounted for what the configuration bounds: etcd, outgoing connections, listening sockets. The rest
// is shared by descriptors whose lifetime a peer controls, which are refused when their share is used up (see Use), and
// by a cache of open files, which fills whatever is free and gives way on demand (see Budget.FS).
//
// It owns that accounting. It must never let a shortage of descriptors surface as a file error.
package fdbudget

import (
	"container/list"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
)

// Use is a kind of descriptor that the budget cannot take back.
type Use int

// The uses, in the order in which they are refused as descriptors run out.
const (
	// Client is a connection that speaks the Kafka protocol.
	Client Use = iota
	// Pinned is a segment file held open until a fetch response has been sent.
	Pinned
	// Admin is a connection to the admin port.
	Admin
	// Service is a connection from another service.
	Service
	uses
)

// String returns the use's label in metrics and logs.
func (u Use) String() string { return [uses]string{"client", "pinned", "admin", "service"}[u] }

const (
	// maxReserve bounds the reserve, and the share that clients must leave to everything else.
	maxReserve = 1024
	// assumedLimit applies when the system does not report one.
	assumedLimit = 1024
	warnInterval = 10 * time.Second
	// retryPause is how long a file operation waits when no descriptor can be freed.
	retryPause = 5 * time.Millisecond
)

// Budget is the descriptor budget of a process. It is safe for concurrent use. A nil *Budget has no limit.
type Budget struct {
	limit, capacity int64
	logger          *slog.Logger
	// open counts all budgeted descriptors, and held those among them that have a Use.
	open, held atomic.Int64
	shares     [uses]share
	evictions  atomic.Int64
	warnings   ratelimit.Log

	// mu guards cache, the open files in eviction order, and reopened. It is taken before a file's own mutex.
	mu       sync.Mutex
	cache    list.List
	reopened uint
}

// share limits one use: it may hold up to most descriptors, and only while all uses together stay within ceiling.
type share struct {
	most, ceiling int64
	held, refused atomic.Int64
}

// ProcessLimit returns how many descriptors this process may have open.
func ProcessLimit() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return assumedLimit
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// New returns a budget for a process that may open limit descriptors.
func New(limit int, logger *slog.Logger) *Budget {
	reserve := int64(min(limit/5, maxReserve))
	capacity := int64(limit) - reserve
	// Each use leaves room for the next, and the last for the cache, so file operations always make progress.
	step := max(1, reserve/4)
	return &Budget{limit: int64(limit), capacity: capacity, logger: logger, shares: [uses]share{
		Client:  {most: capacity, ceiling: capacity - 4*step},
		Pinned:  {most: capacity / 4, ceiling: capacity - 3*step},
		Admin:   {most: step, ceiling: capacity - 2*step},
		Service: {most: capacity, ceiling: capacity - step},
	}}
}

// Acquire accounts for a descriptor that the caller has just accepted or received, closing a cached file if necessary.
// If it returns false, the caller must close the descriptor; otherwise it must call Release once.
func (b *Budget) Acquire(u Use) bool {
	if b == nil {
		return true
	}
	if !b.hold(u) {
		if u != Pinned {
			b.warn("refusing connections for lack of file descriptors; raise the limit (ulimit -n, LimitNOFILE)",
				"kind", u.String(), "connections", b.shares[u].held.Load())
		}
		return false
	}
	b.take()
	return true
}

// Release returns a descriptor that Acquire granted.
func (b *Budget) Release(u Use) {
	if b != nil {
		b.open.Add(-1)
		b.unhold(u)
	}
}

// Available returns how many more descriptors a use could acquire right now.
func (b *Budget) Available(u Use) int {
	if b == nil {
		return math.MaxInt
	}
	s := &b.shares[u]
	return int(max(0, min(s.most-s.held.Load(), s.ceiling-b.held.Load())))
}

func (b *Budget) hold(u Use) bool {
	s := &b.shares[u]
	if own, all := s.held.Add(1), b.held.Add(1); own > s.most || all > s.ceiling {
		b.unhold(u)
		s.refused.Add(1)
		return false
	}
	return true
}

func (b *Budget) unhold(u Use) {
	b.shares[u].held.Add(-1)
	b.held.Add(-1)
}

// take counts one more open descriptor. It waits only while every cached file is in a system call.
func (b *Budget) take() {
	for b.open.Add(1) > b.capacity {
		b.open.Add(-1)
		b.makeRoom()
	}
}

func (b *Budget) makeRoom() {
	if !b.evict() {
		time.Sleep(retryPause) //nolint:forbidigo // No event says when to try again.
	}
}

func (b *Budget) warn(message string, args ...any) {
	if _, ok := b.warnings.Allow(time.Now(), warnInterval, 1); ok {
		b.logger.Warn(message, append(args, "limit", b.limit)...)
	}
}

// Collect reports the budget's metrics.
func (b *Budget) Collect(to *telemetry.Scrape) {
	to.Gauge("chancery_file_descriptors_budget", "File descriptors that the process may use outside its reserve.", b.capacity)
	open := map[string]int64{"cached": max(0, b.open.Load()-b.held.Load())}
	for u := range uses {
		open[u.String()] = b.shares[u].held.Load()
		to.Counter("chancery_file_descriptors_refused_total", "Connections closed, and reads copied instead of pinned, for lack of descriptors.",
			b.shares[u].refused.Load(), "use", u.String())
	}
	for use, count := range open {
		to.Gauge("chancery_file_descriptors_open", "Open file descriptors that count against the budget.", count, "use", use)
	}
	to.Counter("chancery_file_descriptors_evictions_total", "Cached files closed to make room.", b.evictions.Load())
}
