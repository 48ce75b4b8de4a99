package tail

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/lib/storage"
)

// A fetch that gets no records needs a confirmation before it ends. To end a poll for that costs three messages for each tenant and
// fetch. So while fetches wait, one message asks a node about all of their subscriptions. It carries no records, and no fetch waits for
// its answer: one that it has not confirmed in time ends its own poll.

// checkInterval is the time between two such messages. A subscription is in the second one after a reader has begun to wait, so that
// busy ones are in none.
const checkInterval = 100 * time.Millisecond

// checker asks one node. Its mutex is taken after all others.
type checker struct {
	node func() (storage.Node, error)

	mu sync.Mutex
	// due is for the next message, and fresh for the one after it.
	due, fresh []*subscription
	running    bool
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
	c.fresh = append(c.fresh, s)
	if !c.running {
		c.running = true
		time.AfterFunc(checkInterval, c.tick)
	}
}

func (c *checker) tick() {
	c.check(c.due) // Ticks do not overlap, and only they use due.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = c.fresh
	c.fresh = nil
	c.running = len(c.due) > 0
	if c.running {
		time.AfterFunc(checkInterval, c.tick)
	}
}

func (c *checker) check(subscriptions []*subscription) {
	bySession := map[uint64]*subscription{}
	for _, s := range subscriptions {
		if s.beginCheck() {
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
	ctx, cancel := context.WithTimeout(context.Background(), patience)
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

// wantCheck is called with the mutex held, for a reader that begins to wait for a fetch which began at some time.
func (s *subscription) wantCheck(began time.Time) {
	anotherIsFirst := s.waiting > 1 && s.unconfirmedSince.After(s.confirmedAt)
	if anotherIsFirst || !began.After(s.confirmedAt) {
		return
	}
	s.unconfirmedSince = began
	if !s.inChecker {
		s.inChecker = true
		s.checker.add(s)
	}
}

// beginCheck reports whether to ask the node about the subscription now.
func (s *subscription) beginCheck() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := s.waiting > 0 && s.minBytes == 1 && s.unconfirmedSince.After(s.confirmedAt) && !s.ended.Load()
	s.inChecker = wanted && time.Since(s.unconfirmedSince) < checkInterval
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
