package server

import (
	"maps"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/spread"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// Kafka's clients keep their connections for as long as they work, so a gateway that joins the cluster would get hardly any load. Spreading
// corrects that: a gateway that has clearly more connections than the new one closes those that reach connection.max.age.ms. Their clients
// reconnect, and some arrive at the new gateway. A close disturbs a client, so at all other times old connections stay open.
//
// Package spread decides when to spread. This file gives it the numbers of connections, and publishes its decision for retireForAge
// (retire.go), which closes them. The decision is made for each kind of client, a metadata.Client: a listener and a pool of gateways. The
// successors for a kind of client are the other gateways that can serve it.

// countsPerAge is how often the other gateways are asked for their connections within connection.max.age.ms.
const countsPerAge = 10

// spreading is what the spread.Machines have last decided.
type spreading struct {
	// isOn means that some gateway still waits for its share of the connections. Only a metric reads it.
	isOn atomic.Bool
	// decisions are by kind of client. Each map is immutable.
	decisions atomic.Pointer[map[metadata.Client]spread.Decision]
}

// mustMove reports whether a connection that has reached its age is to be closed.
func (c *conn) mustMove() bool {
	s := c.s
	decisions := s.spreading.decisions.Load()
	return decisions != nil && (*decisions)[c.whose()].Closes(s.deps.Now(), s.began.Add(c.opened), c.addressedNode())
}

// nextAge returns how long a connection lives until it is judged, or judged again. It differs, so that connections that were opened together
// do not close together. It stays below connection.max.age.ms, so that all have moved within that time of a gateway's arrival.
func (s *Server) nextAge() time.Duration {
	return s.config.MaxAge / 100 * time.Duration(80+rand.IntN(15))
}

// successorsByClient has the successors for each kind of client. The inner map has the epoch of each one's registration, by gateway id.
type successorsByClient map[metadata.Client]map[int32]int64

// watchSpread runs until the server stops. It owns a spread.Machine for each kind of client, and updates them countsPerAge times within
// connection.max.age.ms, and whenever the successors change. They also decide again when a process has declared where it runs.
//
// Each Machine knows only its own successors. So a new gateway that has just one tenant's listener disturbs no client of other listeners. A
// new gateway that does not answer counts as empty, so connections also spread while no coordinator forwards the gateways' reports to each
// other.
func (s *Server) watchSpread() {
	machines := map[metadata.Client]*spread.Machine{}
	for _, client := range s.clients() {
		machines[client] = &spread.Machine{MaxAge: s.config.MaxAge}
	}
	var counted successorsByClient
	var due time.Duration
	var decidedWith metadata.Reader
	for lifecycle.Tick(s.ctx, s.checkInterval()) == nil {
		successors := successorsByClient{}
		for client := range machines {
			successors[client] = s.successors(client)
		}
		isDue := s.since() >= due || !maps.EqualFunc(successors, counted, maps.Equal)
		if isDue {
			counted = successors
			due = s.since() + s.config.MaxAge/countsPerAge
			s.countConnections(machines, successors)
		}
		if image := s.deps.Handlers.Image(); isDue || !clustersettings.Same(image, decidedWith) {
			decidedWith = image
			s.decideSpread(machines, image)
		}
	}
}

// countConnections asks the other gateways for their numbers of connections, and passes those to the machines.
func (s *Server) countConnections(machines map[metadata.Client]*spread.Machine, successors successorsByClient) {
	var answers map[int32]report.Gateway
	if successors.exist() {
		answers = s.deps.AskGateways(s.ctx)
	}
	own := s.connectionsByListener()
	for client, machine := range machines {
		var peers []spread.Peer
		for id, epoch := range successors[client] {
			peers = append(peers, successors.peer(client, epoch, answers[id]))
		}
		machine.Observe(s.deps.Now(), successors.count(client, own), peers)
	}
}

// decideSpread publishes what the machines decide.
func (s *Server) decideSpread(machines map[metadata.Client]*spread.Machine, image metadata.Reader) {
	beside := map[int32]int64{}
	for node, id := range clustersettings.Read(image).GatewaysBeside() {
		if g := image.Service(metadata.Gateway, id); g.Pool == s.deps.Handlers.Addresses.Pool() {
			beside[node] = g.Epoch
		}
	}
	decisions := map[metadata.Client]spread.Decision{}
	isOn := false
	for client, machine := range machines {
		decisions[client] = machine.Decide(beside)
		isOn = isOn || machine.IsSpreading()
	}
	s.spreading.decisions.Store(&decisions)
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

// count adds up one gateway's connections on all listeners that have the same successors as client. If two listeners lead to the same
// gateways, a load balancer evens out the sum of their connections, and not those of each listener.
func (s successorsByClient) count(client metadata.Client, byListener map[string]int) (sum int) {
	for other, epochs := range s {
		if maps.Equal(epochs, s[client]) {
			sum += byListener[other.Listener]
		}
	}
	return sum
}

// peer turns a successor's answer, which is zero if it gave none, into the input of the client's Machine.
func (s successorsByClient) peer(client metadata.Client, epoch int64, answer report.Gateway) spread.Peer {
	switch {
	case answer.GatewayLoad == nil:
		return spread.Peer{Epoch: epoch, Silent: true}
	case answer.ListenerConnections == nil:
		// The gateway has sent only its total, which may include other listeners. It then looks fuller, so fewer connections are closed.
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
