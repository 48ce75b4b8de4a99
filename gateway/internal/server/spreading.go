package server

import (
	"maps"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/spread"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// countsPerAge is how often the other gateways are asked for their connections within connection.max.age.ms.
const countsPerAge = 10

// spreading is what the spread.Machines have last decided.
type spreading struct {
	isOn atomic.Bool
	// closing has the clients whose aged connections are closed. Each map is immutable.
	closing atomic.Pointer[map[metadata.Client]bool]
}

func (s *spreading) closes(client metadata.Client) bool {
	closing := s.closing.Load()
	return closing != nil && (*closing)[client]
}

// successorsByClient has the result of Server.successors for each kind of client.
type successorsByClient map[metadata.Client]map[int32]int64

// watchSpread owns a spread.Machine for each kind of client, which knows only the gateways that can serve it. It counts the
// connections when that is due, and when those gateways change.
//
// So only the listeners that a new gateway has count, and a gateway for one tenant's listener disturbs no other client. A new gateway that
// does not answer counts as empty, so connections also spread while no coordinator forwards reports.
func (s *Server) watchSpread() {
	machines := map[metadata.Client]*spread.Machine{}
	for _, client := range s.clients() {
		machines[client] = &spread.Machine{MaxAge: s.config.MaxAge}
	}
	var counted successorsByClient
	var due time.Duration
	for lifecycle.Tick(s.ctx, s.checkInterval()) == nil {
		successors := successorsByClient{}
		for client := range machines {
			successors[client] = s.successors(client)
		}
		if s.since() < due && maps.EqualFunc(successors, counted, maps.Equal) {
			continue
		}
		counted = successors
		due = s.since() + s.config.MaxAge/countsPerAge
		s.decideSpread(machines, successors)
	}
}

func (s *Server) decideSpread(machines map[metadata.Client]*spread.Machine, successors successorsByClient) {
	var answers map[int32]report.Gateway
	if successors.exist() {
		answers = s.deps.AskGateways(s.ctx)
	}
	own := s.connectionsByListener()
	closing := map[metadata.Client]bool{}
	isOn := false
	for client, machine := range machines {
		var peers []spread.Peer
		for id, epoch := range successors[client] {
			peers = append(peers, successors.peer(client, epoch, answers[id]))
		}
		machine.Observe(s.deps.Now(), successors.count(client, own), peers)
		closing[client] = machine.Closes()
		isOn = isOn || machine.IsSpreading()
	}
	s.spreading.closing.Store(&closing)
	s.spreading.isOn.Store(isOn)
}

func (s successorsByClient) exist() bool {
	for _, epochs := range s {
		if len(epochs) > 0 {
			return true
		}
	}
	return false
}

// count adds up the connections of all clients that have the same gateways as one. A load balancer evens out their sum, and not
// those of each listener.
func (s successorsByClient) count(client metadata.Client, byListener map[string]int) (sum int) {
	for other, epochs := range s {
		if maps.Equal(epochs, s[client]) {
			sum += byListener[other.Listener]
		}
	}
	return sum
}

func (s successorsByClient) peer(client metadata.Client, epoch int64, answer report.Gateway) spread.Peer {
	switch {
	case answer.GatewayLoad == nil:
		return spread.Peer{Epoch: epoch, Silent: true}
	case answer.ListenerConnections == nil: // The total may be too high, which only spares connections.
		return spread.Peer{Epoch: epoch, Connections: answer.Connections}
	}
	return spread.Peer{Epoch: epoch, Connections: s.count(client, answer.ListenerConnections)}
}

func (s *Server) connectionsByListener() map[string]int {
	counts := map[string]int{}
	for _, c := range s.connections() {
		counts[c.client.Listener]++
	}
	return counts
}
