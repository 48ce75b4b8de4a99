package tail

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/flows"
)

// Source is what the readers of one subscription have in common.
type Source struct {
	Node      int32
	Rack      string
	Isolation int8
	Tenant    tenant.Prefix
}

// sessionKey identifies a subscription. A source has only that of flow 0, unless one poll at a time cannot carry its records.
type sessionKey struct {
	source Source
	flow   int
}

// group is what the subscriptions of one source share.
type group struct {
	sessions *flows.Sessions
	// subscribers counts the readers of all of them; the set's mutex guards it.
	subscribers int
}

// Set is the subscriptions of a gateway. It is safe for concurrent use.
type Set struct {
	// Storage finds the storage node of an id.
	Storage func(nodeID int32) (storage.Node, error)
	// Flows says when a source gets several subscriptions.
	Flows flows.Rule

	mu            sync.RWMutex
	subscriptions map[sessionKey]*subscription
	groups        map[Source]*group
	checkers      map[int32]*checker
}

// keyOf returns the subscription in which a partition belongs.
func (set *Set) keyOf(source Source, partition kafka.TopicIDPartition) sessionKey {
	set.mu.RLock()
	g := set.groups[source]
	set.mu.RUnlock()
	if g == nil {
		return sessionKey{source: source}
	}
	return sessionKey{source, g.sessions.Of(partition)}
}

func (set *Set) join(key sessionKey, reader *memory.Account) *subscription {
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.subscriptions == nil {
		set.subscriptions = map[sessionKey]*subscription{}
		set.groups = map[Source]*group{}
	}
	if set.groups[key.source] == nil {
		set.groups[key.source] = &group{sessions: flows.NewSessions(set.Flows)}
	}
	s := set.subscriptions[key]
	if s == nil || s.ended.Load() {
		s = set.start(key, reader)
		set.subscriptions[key] = s
	}
	s.subscribers++
	s.group.subscribers++
	return s
}

// start needs the mutex.
func (set *Set) start(key sessionKey, reader *memory.Account) *subscription {
	ctx, cancel := context.WithCancel(crosszone.WithReader(context.Background(), key.source.Tenant))
	s := &subscription{
		sessionKey: key, group: set.groups[key.source], checker: set.checkerOf(key.source.Node),
		account: reader.OpenShared(), cancel: cancel, wake: make(chan struct{}, 1),
		tails: map[kafka.TopicIDPartition]*tail{}, session: storage.FetchSession{ID: rand.Uint64() | 1},
	}
	s.overdue = time.AfterFunc(math.MaxInt64, s.end)
	go s.run(ctx, set.Storage)
	return s
}

func (set *Set) leave(s *subscription) {
	set.mu.Lock()
	defer set.mu.Unlock()
	s.group.subscribers--
	if s.group.subscribers == 0 {
		delete(set.groups, s.source)
	}
	s.subscribers--
	if s.subscribers > 0 {
		return
	}
	if set.subscriptions[s.sessionKey] == s {
		delete(set.subscriptions, s.sessionKey)
	}
	s.end()
}
