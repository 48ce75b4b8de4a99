// Package fetcher replicates from leaders to the followers on this node.
//
// It owns the assignment of replicas to fetchers, and their back-off. It must never change a log: responses go to the replica,
// which decides whether they are still current.
//
// # Sessions
//
// A worker sends a partition's position only when it changes, and the leader remembers it. The cost of a fetch therefore does
// not depend on the number of idle partitions.
package fetcher

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/resolver"
)

// Config configures replication.
type Config struct {
	Self int32
	// Epoch is the node's broker epoch, which leaders check; -1 while it has none.
	Epoch func() int64
	// Nodes returns the leaders.
	Nodes func(id int32) (storage.Node, error)
	// InSync reports whether this node's replica is in the ISR.
	InSync func(kafka.TopicIDPartition) bool
	// MetadataOffset returns the offset of the node's latest image.
	MetadataOffset func() int64
	// Fetchers is the number of concurrent fetches per leader (num.replica.fetchers).
	Fetchers int
	// Flows says when each of them is divided into several sessions.
	Flows flows.Rule
	// MaxWait, MinBytes, ResponseMaxBytes and PartitionMaxBytes are replica.fetch.wait.max.ms and so on.
	MaxWait           time.Duration
	MinBytes          int
	ResponseMaxBytes  int
	PartitionMaxBytes int
	// Backoff is the longest pause after a failure (replica.fetch.backoff.ms).
	Backoff time.Duration
	// Timeout bounds a fetch beyond MaxWait (replica.socket.timeout.ms).
	Timeout time.Duration
	// Quota limits replication of the partitions that their topic's configs list as throttled
	// (follower.replication.throttled.rate).
	Quota *ratelimit.Quota
	// Resolver is nil on a node without a zone.
	Resolver *resolver.Resolver
	// Copies paces the replicas that the balancer adds.
	Copies *catchup.Set
	// ConfirmSkip fails unless the remote tier has what could be lost by skipping to the local start of a description.
	ConfirmSkip func(context.Context, kafka.TopicIDPartition, *storagev1.TierDescription) error
	Metrics     *replica.Metrics
	Logger      *slog.Logger
}

// Set is all the fetchers of a node. It is safe for concurrent use and does not block.
type Set struct {
	// tierFailedAt is when the remote tier last kept a replica waiting in vain.
	tierFailedAt atomic.Pointer[time.Time]
	// confirming has a slot for each replica that asks whether it may skip records that it could also copy.
	confirming *semaphore.Weighted

	config Config
	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu sync.Mutex
	// fetchers is the current number of workers for each leader.
	fetchers int
	workers  map[workerID]*worker
	// placed maps each replica to the worker that fetches for it.
	placed map[kafka.TopicIDPartition]*worker
	// backlogAt has the tenants with their own workers, and when each last had a backlog.
	backlogAt map[tenantAt]time.Time
}

type workerID struct {
	leader int32
	index  int
	// flow is 0 except for the further workers of a busy fetcher; see spreading.go.
	flow int
	// adding marks the workers of replicas that the balancer adds. In-sync replicas would otherwise wait for their large fetches.
	adding bool
	// reserved marks the workers that fetch only for one tenant; see tenants.go.
	reserved bool
	tenant   tenant.Prefix
}

// New creates an empty set.
func New(c Config) *Set {
	ctx, cancel := context.WithCancel(context.Background())
	return &Set{
		config: c, ctx: ctx, cancel: cancel, fetchers: c.Fetchers, confirming: semaphore.NewWeighted(maxConfirming),
		workers: map[workerID]*worker{}, placed: map[kafka.TopicIDPartition]*worker{}, backlogAt: map[tenantAt]time.Time{},
	}
}

// Start starts replicating from a leader, replacing the replica's previous one.
func (s *Set) Start(r *replica.Replica, from partition.FetchFrom) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.startLocked(r, from)
}

func (s *Set) startLocked(r *replica.Replica, from partition.FetchFrom) {
	if s.ctx.Err() != nil {
		return
	}
	s.removeLocked(r.Key())
	id := workerID{leader: from.Leader, index: spread(r.Key(), s.fetchers), adding: s.config.copyOf(r.Key()) != nil}
	owner := tenant.PrefixOf(r.Topic())
	if _, backlogged := s.backlogAt[tenantAt{owner, from.Leader}]; backlogged && !id.adding {
		id.reserved = true
		id.tenant = owner
	}
	w := s.workerOfLocked(id, r.Key())
	w.add(r, from.LeaderEpoch)
	s.placed[r.Key()] = w
}

// spread chooses one of n fetchers for a replica.
func spread(k kafka.TopicIDPartition, n int) int {
	h := uint32(k.Partition)
	for _, b := range k.TopicID {
		h = h*31 + uint32(b)
	}
	return int(h % uint32(max(1, n)))
}

// Reconfigure changes the number of workers per leader.
func (s *Set) Reconfigure(fetchers int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.fetchers
	s.fetchers = fetchers
	for k := range maps.Clone(s.placed) {
		if spread(k, before) != spread(k, fetchers) {
			s.regroupLocked(k)
		}
	}
}

// Regroup gives a replica to the right worker after it has begun or ceased to be one that the balancer adds.
func (s *Set) Regroup(k kafka.TopicIDPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.regroupLocked(k)
}

// regroupLocked may read a worker's parts, because only holders of the set's mutex change them.
func (s *Set) regroupLocked(k kafka.TopicIDPartition) {
	if w := s.placed[k]; w != nil {
		s.startLocked(w.parts[k].replica, partition.FetchFrom{Leader: w.leader, LeaderEpoch: w.parts[k].leaderEpoch})
	}
}

// withPart calls f under the mutex of a replica's worker, if it has one.
func (s *Set) withPart(k kafka.TopicIDPartition, f func(*worker, *part)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.placed[k]; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		f(w, w.parts[k])
	}
}

// Touch resends a replica's position after its log start offset has advanced.
func (s *Set) Touch(k kafka.TopicIDPartition) { s.withPart(k, (*worker).queue) }

// Hurry resends a replica's position at once. It ends the wait of the fetch in flight, which brings the high watermark.
func (s *Set) Hurry(k kafka.TopicIDPartition) {
	s.withPart(k, func(w *worker, p *part) {
		w.queue(p)
		if w.lastFailure.Load() == nil { // A worker that backs off from its leader keeps doing so.
			w.wake()
		}
	})
}

// Failure returns why the last fetch for a replica failed, or "" if it did not.
func (s *Set) Failure(k kafka.TopicIDPartition) (why string) {
	s.withPart(k, func(w *worker, p *part) {
		if text := w.lastFailure.Load(); text != nil {
			why = *text
		} else if p.failures > 0 {
			why = p.lastFailure.Name()
		}
	})
	return why
}

// Stop stops replicating. A response in flight is still offered to the replica.
func (s *Set) Stop(k kafka.TopicIDPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(k)
}

func (s *Set) removeLocked(k kafka.TopicIDPartition) {
	if w := s.placed[k]; w != nil {
		w.remove(k)
		delete(s.placed, k)
	}
}

// Close stops all fetchers and waits for them.
func (s *Set) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.done.Wait()
}
