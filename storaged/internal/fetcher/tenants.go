package fetcher

import (
	"maps"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A worker has one fetch in flight, so each of its partitions waits for the records of all others. Gateways keep that wait short
// for acks=all, but with acks=1 a tenant can build up any backlog. Such a tenant gets workers of its own. The other tenants go on
// sharing theirs, because a fetch for each of many small tenants would cost much more CPU.

const (
	// backlogBytes in one response are a backlog. One partition can reach that under the default replica.fetch.max.bytes.
	backlogBytes = 512 << 10
	// backlogMemory is how long a tenant keeps its own workers after such a response.
	backlogMemory = time.Minute
	// slowRound is how long a round must take before its backlog gets a tenant its own workers. Rounds with acks=all are shorter, and
	// gateways divide that traffic more evenly than separate connections would. The wait of an idle fetch, the default
	// replica.fetch.wait.max.ms, is shorter too.
	slowRound = 600 * time.Millisecond
)

// tenantAt is the partitions that a tenant has at one leader. All topics outside tenants count as one tenant's.
type tenantAt struct {
	tenant tenant.Prefix
	leader int32
}

func isBacklog(res *storage.FetchResult) bool {
	total := 0
	for i := range res.Partitions {
		total += res.Partitions[i].Records.Len()
	}
	return total >= backlogBytes
}

// backlogsIn returns the tenants that need their own workers. parts has the partition of each entry in the response, or nil.
func (w *worker) backlogsIn(res *storage.FetchResult, parts []*part) (backlogged []tenant.Prefix) {
	if !w.behind || w.adding {
		return nil
	}
	bytes := map[tenant.Prefix]int{}
	for i, p := range parts {
		if p != nil {
			bytes[tenant.PrefixOf(p.replica.Topic())] += res.Partitions[i].Records.Len()
		}
	}
	// A reserved worker, which fetches for one tenant only, goes on reporting the backlog, so that the tenant keeps it.
	if len(bytes) == 1 && !w.reserved {
		return nil // It has delayed nobody.
	}
	for who, n := range bytes {
		if n >= backlogBytes {
			backlogged = append(backlogged, who)
		}
	}
	return backlogged
}

// regroupTenants moves the backlogged tenants to workers of their own, and moves back those whose last backlog is older than
// backlogMemory. It follows each round, that is each fetch, of a worker. The round's records are written by then, so the next worker does
// not fetch them again.
func (s *Set) regroupTenants(id workerID, backlogged []tenant.Prefix, began time.Time) {
	if len(backlogged) > 0 && time.Since(began) < slowRound {
		backlogged = nil
	}
	if len(backlogged) == 0 && !id.reserved {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, who := range backlogged {
		key := tenantAt{who, id.leader}
		_, known := s.backlogAt[key]
		s.backlogAt[key] = now
		if !known {
			s.regroupTenantLocked(key)
		}
	}
	s.expireBacklogsLocked(now)
}

// expireBacklogsLocked returns tenants without a recent backlog to the shared workers. It looks at all tenants, because one whose
// partitions have left a leader has no more rounds there.
func (s *Set) expireBacklogsLocked(now time.Time) {
	for key, last := range s.backlogAt {
		if now.Sub(last) <= backlogMemory {
			continue
		}
		delete(s.backlogAt, key)
		s.regroupTenantLocked(key)
		maps.DeleteFunc(s.workers, func(id workerID, _ *worker) bool { return id.reserved && key == tenantAt{id.tenant, id.leader} })
	}
}

func (s *Set) regroupTenantLocked(key tenantAt) {
	for k, w := range maps.Clone(s.placed) {
		if w.leader == key.leader && !w.adding && tenant.PrefixOf(w.parts[k].replica.Topic()) == key.tenant {
			s.regroupLocked(k)
		}
	}
}
