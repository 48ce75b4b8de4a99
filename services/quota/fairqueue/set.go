// Package fairqueue divides saturated resources equally among tenants, without any configured rate.
//
// Whatever is behind a service serves requests roughly in their order of arrival. So a backlog is kept here, where each tenant has
// its own (queue.go), and only what keeps the resource busy is let through (window.go). The gateway's own CPU is divided by temporary
// rates (cpu.go), and background work by its time (worker_time.go). All clients outside tenants count as one tenant. The package only
// delays: it must never refuse a request.
package fairqueue

import (
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Resource is what tenants take turns at.
type Resource string

// Each storage node has a queue for Appends and one for Fetches.
const (
	Appends   Resource = "append"
	Fetches   Resource = "fetch"
	coldReads Resource = "cold_read"
	cpu       Resource = "cpu"
)

// Set is the resources of a service. It is safe for concurrent use.
type Set struct {
	CPU *CPU

	tenants func() *tenant.Set
	waits   *waits

	mu     sync.RWMutex
	queues map[queueKey]*Queue
}

// queueKey identifies a queue. node is -1 for a resource that is not one node's, and ofCommands marks the queue of a coordinator's
// writes.
type queueKey struct {
	resource   Resource
	node       int32
	ofCommands bool
}

// New creates a set. tenants returns the cluster's current ones.
func New(tenants func() *tenant.Set) *Set {
	w := &waits{total: map[waitKey]time.Duration{}, each: map[Resource]*telemetry.Histogram{}}
	for _, r := range []Resource{Appends, Fetches, coldReads, cpu} {
		w.each[r] = telemetry.NewHistogram()
	}
	return &Set{CPU: newCPU(w), tenants: tenants, waits: w, queues: map[queueKey]*Queue{}}
}

// Node returns a storage node's queue. It is nil for a nil set and in a cluster without tenants, where nothing is to be divided.
func (s *Set) Node(r Resource, id int32) *Queue {
	return s.queueAmongTenants(queueKey{resource: r, node: id})
}

// Burst returns a node's queue for Appends in any cluster. It is for appends that must not pile up at their leader, even if nothing is
// to be divided.
func (s *Set) Burst(id int32) *Queue { return s.queue(queueKey{resource: Appends, node: id}) }

func (s *Set) queueAmongTenants(key queueKey) *Queue {
	if s == nil || len(s.tenants().All()) == 0 {
		return nil
	}
	return s.queue(key)
}

func (s *Set) queue(key queueKey) *Queue {
	if s == nil {
		return nil
	}
	s.mu.RLock()
	q := s.queues[key]
	s.mu.RUnlock()
	if q != nil {
		return q
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues[key] == nil {
		s.queues[key] = newQueue(key.resource, s.waits)
		s.queues[key].ofCommands = key.ofCommands
	}
	return s.queues[key]
}

// Store is Node for the remote tier.
func (s *Set) Store() *Queue { return s.Node(coldReads, -1) }

// Creations is Node for the opening of new partitions on all nodes.
func (s *Set) Creations() *Queue { return s.Node(Appends, -1) }

// waits counts the time that requests have waited for their turns.
type waits struct {
	each map[Resource]*telemetry.Histogram

	mu    sync.Mutex
	total map[waitKey]time.Duration
}

type waitKey struct {
	resource Resource
	tenant   tenant.Prefix
}

func (w *waits) note(r Resource, who tenant.Prefix, waited time.Duration) {
	w.each[r].Observe(waited)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.total[waitKey{r, who}] += waited
}

// Histograms has the waits for each resource.
func (s *Set) Histograms() map[Resource]*telemetry.Histogram { return s.waits.each }

// TenantWait is how long all requests of a tenant have waited for a resource.
type TenantWait struct {
	Tenant   string
	Resource Resource
	Waited   time.Duration
}

// TenantWaits lists the tenants that have waited, and forgets deleted ones.
func (s *Set) TenantWaits() (all []TenantWait) {
	tenants := s.tenants()
	s.waits.mu.Lock()
	defer s.waits.mu.Unlock()
	maps.DeleteFunc(s.waits.total, func(key waitKey, _ time.Duration) bool { return tenants.Get(key.tenant) == nil })
	for key, waited := range s.waits.total {
		all = append(all, TenantWait{tenants.Get(key.tenant).Name, key.resource, waited})
	}
	return all
}
