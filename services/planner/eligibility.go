package planner

import (
	"math"
	"time"
)

// Tolerance is the passing trouble that a node may have when it gets a replica. Nothing else differs between those who place replicas.
type Tolerance struct {
	// downFor is the time from which a node that is down is refused.
	downFor      time.Duration
	shuttingDown bool
}

const forever = time.Duration(math.MaxInt64)

// ForManualAssignment accepts a node that is down or shutting down, as Kafka does. Whoever names it may know that it will return.
func ForManualAssignment() Tolerance { return Tolerance{downFor: forever, shuttingDown: true} }

// ForNewPartition accepts a fenced node, as Kafka does, so that topics can be created during a restart.
func ForNewPartition() Tolerance { return Tolerance{downFor: forever} }

// ForMove accepts only a node that can begin to copy now.
func ForMove() Tolerance { return Tolerance{} }

// forLaterMove accepts a node that may only be restarting. The balancer waits for such a node.
func forLaterMove(s *Settings) Tolerance {
	return Tolerance{downFor: s.RebuildDelay, shuttingDown: true}
}

// Ineligible is why a node may not take a replica. It completes the sentence "The assignment includes broker 1, but".
type Ineligible string

func (i Ineligible) Error() string { return string(i) }

// These are constants, so that a refusal allocates nothing: a plan asks for each pair of a partition and a node.
const (
	ErrUnregistered Ineligible = "no such broker is registered"
	ErrOtherPool    Ineligible = "that is not in the topic's pool"
	ErrCordoned     Ineligible = "all its log directories are cordoned"
	ErrDraining     Ineligible = "that is being drained"
	ErrShuttingDown Ineligible = "that is shutting down"
	ErrDown         Ineligible = "that is down"
)

// CheckEligible returns why a node may not take a new replica of a topic, or nil. Every way of adding a replica asks here: new
// partitions, mirrors and restored topics, manual assignments, and the balancer's moves. So a constraint of placement belongs here
// and nowhere else. A nil topic asks whether the node takes the replicas of any.
//
// Space and racks are no constraints. They rank the eligible nodes.
func CheckEligible(n *Node, t *Topic, tolerated Tolerance) error {
	switch {
	case n.Unregistered:
		return ErrUnregistered
	case t != nil && n.Pool != t.Pool:
		return ErrOtherPool
	case n.Cordoned:
		return ErrCordoned
	case n.Draining:
		return ErrDraining
	case n.ShuttingDown && !tolerated.shuttingDown:
		return ErrShuttingDown
	case n.Down && n.For >= tolerated.downFor:
		return ErrDown
	}
	return nil
}

// takesNow reports whether a move can bring a replica of a topic to the node.
func (n *node) takesNow(t *topic) bool { return CheckEligible(n.Node, t.Topic, ForMove()) == nil }

// takesLater reports whether a node takes a replica of a topic, now or after its restart.
func (pl *planner) takesLater(n *node, t *Topic) bool {
	return CheckEligible(n.Node, t, forLaterMove(&pl.settings)) == nil
}
