package server

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Totals is part of load.Server.
func (s *Server) Totals() load.Totals {
	t := load.Totals{BytesIn: s.metrics.received.Load(), BytesOut: s.metrics.sent.Load(), Errors: map[errcode.Code]int64{}}
	for key, a := range s.metrics.apis {
		t.Requests += a.requests.Load()
		for code, n := range a.codes.All() {
			t.Errors[code] += n.Load()
		}
		if key == kmsg.Produce.Int16() {
			t.ProduceLatency = a.total.Distribution()
		}
	}
	t.ListenerConnections = s.connectionsByListener()
	for _, n := range t.ListenerConnections {
		t.Connections += n
	}
	return t
}

// WaitingForMemory is part of load.Server.
func (s *Server) WaitingForMemory() int64 { return s.memory.Stats().WaitingConnections }

// MemoryByTenant is part of load.Server.
func (s *Server) MemoryByTenant() load.Usage { return s.memory.BytesByTenant() }

// RecentCores is part of load.Server.
func (s *Server) RecentCores() (logins float64, requests load.Usage) { return s.deps.CPU.RecentCores() }
