package tail

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
)

// A tail may tell a fetch that there are no records only after a confirmation: the node has said, after the fetch arrived, that the tail is
// complete. Ending the subscription's standing poll would confirm that, but costs three messages for each tenant and fetch.
//
// So while fetches wait, one message, the check, asks a node which of their subscriptions are unchanged. It carries no records, and no
// fetch waits for its answer: a fetch that has not been confirmed in time ends its subscription's poll. A fetch whose wait is below about
// 200 ms, or whose fetch.min.bytes is above 1, always does.

const (
	// checkInterval is the time between two such messages, and the least that a fetch waits before it is in one.
	checkInterval = 100 * time.Millisecond
	// checkLead is how long before its deadline a fetch becomes due for the next message. Records that come earlier make that needless.
	checkLead = 3 * checkInterval
)

// checker asks one node. Its mutex is taken after all others.
type checker struct {
	node func() (storage.Node, error)

	mu sync.Mutex
	// waiting are the subscriptions that the next tick looks at.
	waiting []*subscription
	running bool
}

// checkerOf needs the set's mutex.
func (set *Set) checkerOf(node int32) *checker {
	if set.checkers == nil {
		set.checkers = map[int32]*checker{}
	}
	if set.checkers[node] == nil {
		set.checkers[node] = &checker{node: func() (storage.Node, error) { return set.Storage(node) }}
	}
	return set.checkers[node]
}

func (c *checker) add(s *subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, s)
	if !c.running {
		c.scheduleTick()
	}
}

// scheduleTick needs the mutex. The checkers of all nodes tick together, which wakes the process once.
func (c *checker) scheduleTick() {
	c.running = len(c.waiting) > 0
	if c.running {
		time.AfterFunc(lifecycle.UntilTick(time.Now(), checkInterval), c.tick)
	}
}

func (c *checker) tick() {
	c.mu.Lock()
	subscriptions := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	c.check(subscriptions)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scheduleTick()
}

// check asks the node in one message about the subscriptions that are due, and confirms those that are unchanged. After an error it
// confirms none.
func (c *checker) check(subscriptions []*subscription) {
	bySession := map[uint64]*subscription{}
	now := time.Now()
	for _, s := range subscriptions {
		if s.beginCheck(now) {
			bySession[s.session.ID] = s
		}
	}
	if len(bySession) == 0 {
		return
	}
	node, err := c.node()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxOverdue)
	defer cancel()
	sentAt := time.Now()
	res, err := node.Fetch(ctx, &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, CheckedSessions: slices.Collect(maps.Keys(bySession)),
	})
	if err != nil {
		return
	}
	defer res.Release()
	for _, id := range res.UnchangedSessions {
		if s := bySession[id]; s != nil {
			s.confirmUnchanged(sentAt)
		}
	}
}

// wantCheck schedules a check for a reader that begins to wait in a fetch, unless the subscription has been confirmed since the fetch
// began. The mutex is held.
func (s *subscription) wantCheck(began, deadline time.Time) {
	if !began.After(s.confirmedAt) {
		return
	}
	checkAt := began.Add(max(deadline.Sub(began)-checkLead, checkInterval))
	// If another reader already waits for a confirmation, the check comes at the earlier of their times.
	anotherIsFirst := s.waiting > 1 && s.unconfirmedSince.After(s.confirmedAt)
	if !anotherIsFirst {
		s.unconfirmedSince = began
	}
	if !anotherIsFirst || checkAt.Before(s.checkAt) {
		s.checkAt = checkAt
	}
	if !s.inChecker {
		s.inChecker = true
		s.checker.add(s)
	}
}

// beginCheck reports whether to ask the node about the subscription now.
func (s *subscription) beginCheck(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := s.waiting > 0 && s.minBytes == 1 && s.unconfirmedSince.After(s.confirmedAt) && !s.ended.Load()
	s.inChecker = wanted && now.Before(s.checkAt)
	if s.inChecker {
		s.checker.add(s)
		return false
	}
	s.unconfirmedSince = time.Time{}
	return wanted
}

// confirmUnchanged notes that the tails were complete at some time. The node has compared with the result of the poll before the one
// that waits, and that result was applied before the next poll was sent.
func (s *subscription) confirmUnchanged(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if at.After(s.confirmedAt) {
		s.confirmedAt = at
	}
}
