package server

import (
	"net"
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
	// The other fields belong to the caller of stalled.
	seenSteps        uint64
	seenAcknowledged uint64
	seenAt           time.Duration
}

func (t *transfer) begin() {
	t.bytes = 0
	t.steps.Add(1)
	t.active.Store(true)
}

func (t *transfer) advance(bytes int) {
	t.bytes += bytes
	if t.bytes >= stallBytes {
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
		t.seenSteps = steps
		t.seenAt = now
	}
	return now-t.seenAt >= stallTimeout
}

// sendStalled is stalled for responses. Writes alone say too little: the kernel buffers megabytes, and takes more only once a third of
// them is gone. So what the client has acknowledged counts too.
func (t *transfer) sendStalled(now time.Duration, socket net.Conn) bool {
	if !t.active.Load() {
		return false
	}
	if acknowledged := acknowledgedBytes(socket); acknowledged >= t.seenAcknowledged+stallBytes {
		t.seenAcknowledged = acknowledged
		t.seenAt = now
	}
	return t.stalled(now)
}

// closeStalled closes the stalled connections that hold memory which others need. Slowness alone is no reason to close one.
func (s *Server) closeStalled(now time.Duration) {
	var stalled []*conn
	s.mu.Lock()
	for c := range s.conns {
		blocksRequests := c.reader.receiving.stalled(now) && c.info.Memory.BlocksRequests()
		blocksResponses := c.sending.sendStalled(now, c.client.Socket) && c.info.Memory.BlocksResponses()
		if blocksRequests || blocksResponses {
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
