package server

import (
	"maps"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/spread"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
)

// countsPerAge is how often the other gateways are asked for their connections within connection.max.age.ms.
const countsPerAge = 10

// spreading is what the spread.Machine has last decided.
type spreading struct{ isOn, closes atomic.Bool }

// watchSpread owns the spread.Machine. It counts the connections when that is due, and when the gateways change.
func (s *Server) watchSpread() {
	machine := spread.Machine{MaxAge: s.config.MaxAge}
	var counted map[int32]int64
	var due time.Duration
	for lifecycle.Tick(s.ctx, s.checkInterval()) == nil {
		epochs := s.otherGateways()
		if s.since() < due && maps.Equal(epochs, counted) {
			continue
		}
		counted = epochs
		due = s.since() + s.config.MaxAge/countsPerAge
		peers := s.countConnections(epochs)
		machine.Observe(s.deps.Now(), len(s.connections()), peers)
		s.spreading.closes.Store(machine.Closes())
		s.spreading.isOn.Store(machine.IsSpreading())
	}
}

// otherGateways returns the epochs of those that take clients, by id.
func (s *Server) otherGateways() map[int32]int64 {
	epochs := map[int32]int64{}
	for _, g := range s.deps.Handlers.Image().Services(metadata.Gateway) {
		if g.ID != s.config.GatewayID && g.TakesClients() {
			epochs[g.ID] = g.Epoch
		}
	}
	return epochs
}

func (s *Server) countConnections(epochs map[int32]int64) (peers []spread.Peer) {
	if len(epochs) == 0 {
		return nil
	}
	answers := s.deps.CountConnections(s.ctx)
	for id, epoch := range epochs {
		connections, answered := answers[id]
		peers = append(peers, spread.Peer{Epoch: epoch, Connections: connections, Silent: !answered})
	}
	return peers
}
