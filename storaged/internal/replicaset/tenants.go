package replicaset

import (
	"sync"
	"time"

	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file helps tenants stay within their limits on local bytes and on producer ids. It keeps their segments small, frees their space
// sooner when they are short of it, forgets their idle producers, and counts their producers. A tenant is known by the prefix of its
// topics' names; the empty prefix means no tenant.

const (
	// tenantRetentionInterval replaces log.retention.check.interval.ms for a tenant that is nearly full.
	tenantRetentionInterval = 5 * time.Second
	// evictionInterval is how often tenants' idle producers are looked for.
	evictionInterval = time.Minute
	// Space is freed in whole segments, so a tenant's are at most this part of its max.local.bytes, or else leastTenantSegmentBytes.
	tenantSegmentParts      = 16
	leastTenantSegmentBytes = 1 << 20
)

// segmentLimitOf returns log.Options.MaxSegmentBytes for a topic: a function, because the tenant's limit can change. 0 means no limit.
func (s *Set) segmentLimitOf(topic string) func() int64 {
	tally := s.o.Usage.Of(tenant.PrefixOf(topic))
	if tally == nil {
		return nil
	}
	return func() int64 {
		if limit := tally.Limit(tenant.LocalBytes); limit > 0 {
			return max(limit/tenantSegmentParts, leastTenantSegmentBytes)
		}
		return 0
	}
}

// minSegmentAgeOf returns log.Options.MinSegmentAge for a topic. Without it a tenant's timestamps could roll a segment for each record.
func minSegmentAgeOf(topic string) time.Duration {
	if tenant.PrefixOf(topic) == "" {
		return 0
	}
	return topicpolicy.MinSegmentTime
}

// removeForTenants ends file.delete.delay.ms early for tenants that will need the space, and for deleted ones, whom nobody bills.
func (s *Set) removeForTenants() {
	tenants := s.Newest().Tenants()
	hurried := func(topic string) bool {
		p := tenant.PrefixOf(topic)
		return p != "" && (tenants.Get(p) == nil || s.o.Usage.Of(p).IsHalfFull(tenant.LocalBytes))
	}
	for _, d := range s.dirs.Online() {
		onDisk(d, func() { d.Volume().RemoveNowOf(hurried) })
	}
}

// retainForTenants applies retention for the tenants that are nearly full, so that lowering it helps at once.
func (s *Set) retainForTenants() {
	full := map[tenant.Prefix]bool{}
	for _, t := range s.Newest().Tenants().All() {
		if s.isNearlyFull(t) {
			full[t.Prefix] = true
		}
	}
	if len(full) > 0 {
		s.retain((*replica.Replica).ApplyRetention, func(r *replica.Replica) bool { return full[tenant.PrefixOf(r.Topic())] })
	}
}

// isNearlyFull reports whether a tenant has used nine tenths of its max.local.bytes.
func (s *Set) isNearlyFull(t *tenant.Tenant) bool {
	limit := t.Limits[tenant.LocalBytes]
	return limit > 0 && s.o.Usage.Of(t.Prefix).Used(tenant.LocalBytes) >= limit-limit/10
}

// evictProducers forgets the idle producers of tenants that are running out of producer ids. Only leaders count towards the total,
// which may have fallen by the time that a follower looks, so a node also judges by what it holds itself.
func (s *Set) evictProducers() {
	var replicas []*replica.Replica
	held := map[tenant.Prefix]int64{}
	for _, r := range s.All() {
		if l, p := r.Log(), tenant.PrefixOf(r.Topic()); l != nil && p != "" && l.Producers().Count() > 0 {
			replicas = append(replicas, r)
			held[p] += l.Producers().Count()
		}
	}
	crowded := map[tenant.Prefix]bool{}
	for p, n := range held {
		tally := s.o.Usage.Of(p)
		crowded[p] = tally.IsCrowded(tenant.ProducerIDs) || tenant.IsCrowded(n, tally.Limit(tenant.ProducerIDs))
	}
	now := s.o.Clock.Now()
	onDisks(replicas, func(r *replica.Replica) {
		if l := r.Log(); l != nil {
			evicted := l.Producers().Evict(now, tenant.IdleAfter, crowded[tenant.PrefixOf(r.Topic())])
			if evicted > 0 {
				s.o.Logger.Info("forgetting idle producers to make room for their tenant's new ones",
					"topic", r.Topic(), "partition", r.Key().Partition, "producers", evicted)
			}
			r.NoteChange()
		}
	})
}

// CountProducers lists how many producers each tenant has in the partitions that this node leads.
func (s *Set) CountProducers(add func(topic string, n int64)) {
	for r := range s.recent.each {
		s.producers.recount(r, s.hosts(r))
	}
	s.producers.mu.Lock()
	defer s.producers.mu.Unlock()
	for p, n := range s.producers.ofTenant {
		add(string(p), n)
	}
}

// producerCounts has the number of producers in each replica that this node leads, and their sum for each tenant. So a count need only
// visit the replicas that have changed recently. The maps have no entries that are 0.
type producerCounts struct {
	mu        sync.Mutex
	ofReplica map[*replica.Replica]int64
	ofTenant  map[tenant.Prefix]int64
}

func (c *producerCounts) recount(r *replica.Replica, hosted bool) {
	p := tenant.PrefixOf(r.Topic())
	if p == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var n int64
	if l := r.Log(); hosted && l != nil && r.View().Leads() {
		n = l.Producers().Count()
	}
	c.ofTenant[p] += n - c.ofReplica[r]
	if c.ofTenant[p] == 0 {
		delete(c.ofTenant, p)
	}
	c.ofReplica[r] = n
	if n == 0 {
		delete(c.ofReplica, r)
	}
}
