package server

import (
	"sync/atomic"
	"time"
)

// A transfer is stalled if it has not moved stallBytes for stallTimeout.
const (
	stallBytes   = 256 << 10
	stallTimeout = 5 * time.Second
)

// transfer tracks the progress of reading a request body, or of writing responses.
type transfer struct {
	active atomic.Bool
	// steps counts the transfers begun and each stallBytes moved. It saves the connection from reading the clock.
	steps atomic.Uint64
	// bytes belongs to the goroutine that transfers.
	bytes int
	// seenSteps and seenAt belong to the caller of stalled.
	seenSteps uint64
	seenAt    time.Duration
}

func (t *transfer) begin() {
	t.bytes = 0
	t.steps.Add(1)
	t.active.Store(true)
}

func (t *transfer) advance(bytes int) {
	if t.bytes += bytes; t.bytes >= stallBytes {
		t.bytes = 0
		t.steps.Add(1)
	}
}

func (t *transfer) end() { t.active.Store(false) }

// stalled must be called periodically.
func (t *transfer) stalled(now time.Duration) bool {
	if !t.active.Load() {
		return false
	}
	if steps := t.steps.Load(); steps != t.seenSteps {
		t.seenSteps, t.seenAt = steps, now
	}
	return now-t.seenAt >= stallTimeout
}

// closeStalled closes the stalled connections that hold memory which others need. Slowness alone is no reason to close one.
func (s *Server) closeStalled(now time.Duration) {
	var stalled []*conn
	s.mu.Lock()
	for c := range s.conns {
		if c.reader.receiving.stalled(now) && c.info.Memory.BlocksRequests() || c.sending.stalled(now) && c.info.Memory.BlocksResponses() {
			stalled = append(stalled, c)
		}
	}
	s.mu.Unlock()
	if len(stalled) == 0 {
		return
	}
	s.metrics.stalled.Add(int64(len(stalled)))
	s.deps.Logger.Warn("closing stalled connections that hold memory which others need; see queued.max.request.bytes",
		"connections", len(stalled), "client", stalled[0].client.Address, "principal", stalled[0].info.Principal)
	for _, c := range stalled {
		c.close()
	}
}
