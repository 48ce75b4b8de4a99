package fetchsession

import (
	"math/rand/v2"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/quotashare"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// maxWeight bounds the memory of all sessions, in partitions with short names.
const maxWeight = 1 << 20

// weightBytes is the memory of such a partition.
const weightBytes = 256

// Cache holds the sessions of a gateway, up to a limit. Its mutex guards the map, the order of use and the fields of
// sessions that say so; it is never taken while a session's own is held.
type Cache struct {
	// Usage has the tenants' limits; it may be nil. It is set before the cache is used.
	Usage *tenantusage.Meter
	// TenantBytes bounds the memory of one tenant's sessions, unless it is 0. It is set before the cache is used.
	TenantBytes int64

	limit int
	// evictAfter is how long a session must be unused before any other may take its place, and how old it must be before
	// a larger one may.
	evictAfter time.Duration

	mu       sync.Mutex
	sessions map[int32]*session
	// order is the sentinel of the ring of sessions: order.newer is the one that was used longest ago.
	order      session
	partitions int
	evictions  int64
	// slots and weights divide the sessions and their memory among tenants.
	slots, weights quotashare.Allowance
}

// NewCache creates a cache for at most limit sessions; with none, every fetch is without a session. A session keeps its place
// for evictAfter at least.
func NewCache(limit int, evictAfter time.Duration) *Cache {
	c := &Cache{limit: limit, evictAfter: evictAfter, sessions: make(map[int32]*session)}
	c.order.older, c.order.newer = &c.order, &c.order
	return c
}

// Stats are the numbers of sessions, of their partitions, and of sessions that were evicted so far.
func (c *Cache) Stats() (sessions, partitions int, evictions int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions), c.partitions, c.evictions
}

// Begin resolves a session id and epoch to the partitions to read. An error code applies to the whole response. The Fetch
// retains wanted. owner is the client's principal, which includes its tenant; the sessions of others do not exist for it.
func (c *Cache) Begin(now time.Time, owner string, id, epoch int32, usesIDs bool, wanted []Read, forgotten []Key) (*Fetch, errcode.Code) {
	if epoch == InitialEpoch || epoch == FinalEpoch {
		if id != NoSession {
			c.remove(owner, id)
		}
		return &Fetch{Reads: unique(wanted), cache: c, owner: owner, opens: epoch == InitialEpoch, usesIDs: usesIDs}, errcode.None
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.sessions[id]
	if s == nil || s.owner != owner {
		return nil, errcode.FetchSessionIdNotFound
	}
	s.longestName = max(s.longestName, longestName(wanted))
	f, code := s.begin(epoch, usesIDs, wanted, forgotten)
	switch {
	case code != errcode.None:
		return nil, code
	case f.session == nil:
		c.end(s)
		f.Reads = unique(wanted)
	case !c.mayGrow(s.tenant, weight(f.Size, s.longestName)-s.weight):
		c.end(s) // The client's next fetch is a full one.
		return nil, errcode.FetchSessionIdNotFound
	default:
		c.touch(s, now, f.Size)
	}
	f.cache = c
	return f, errcode.None
}

// begin applies a request to the session. If no partitions remain, the Fetch has no session and the caller closes it.
func (s *session) begin(epoch int32, usesIDs bool, wanted []Read, forgotten []Key) (*Fetch, errcode.Code) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.epoch != epoch {
		return nil, errcode.InvalidFetchSessionEpoch
	}
	if s.usesIDs != usesIDs {
		return nil, errcode.FetchSessionTopicIdError
	}
	s.update(wanted, forgotten)
	if len(s.entries) == 0 {
		return &Fetch{}, errcode.None
	}
	s.epoch = nextEpoch(s.epoch)
	f := &Fetch{
		Reads: make([]Read, 0, s.awake), Size: len(s.entries), Watch: s.watch,
		session: s, epoch: s.epoch, entries: make([]*entry, 0, s.awake),
	}
	s.watch = nil
	for e := s.ring.next; e != &s.ring; e = e.next {
		f.include(e)
	}
	if f.Watch == nil {
		f.wakeAll()
	}
	return f, errcode.None
}

// open creates a session, or returns NoSession when there is no room.
func (c *Cache) open(now time.Time, owner string, usesIDs bool, reads []Read, outcomes []Outcome) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	prefix := tenant.PrefixOfPrincipal(owner)
	longest := longestName(reads)
	if weight(len(reads), longest) > maxWeight || c.Usage.Of(prefix).Check(tenant.FetchSessions, 1) != nil {
		return NoSession
	}
	if !c.makeRoomInShare(now, prefix, weight(len(reads), longest)) {
		return NoSession
	}
	for !c.slots.Fits(prefix, 1, c.limit) || !c.weights.Fits(prefix, weight(len(reads), longest), maxWeight) {
		if !c.evict(now, prefix, len(reads)) {
			return NoSession
		}
	}
	c.slots.Add(prefix, 1)
	c.Usage.Of(prefix).Add(tenant.FetchSessions, 1)
	s := newSession(c.newID(), usesIDs, now, len(reads))
	s.owner = owner
	s.tenant = prefix
	s.longestName = longest
	for i, r := range reads {
		s.add(&entry{read: r, highWatermark: outcomes[i].HighWatermark, logStartOffset: outcomes[i].LogStartOffset})
	}
	c.sessions[s.id] = s
	c.touch(s, now, len(reads))
	return s.id
}

func (c *Cache) mayGrow(who tenant.Prefix, more int) bool {
	return c.fitsShare(who, more) && c.weights.Fits(who, more, maxWeight)
}

func (c *Cache) fitsShare(who tenant.Prefix, more int) bool {
	return who == "" || c.TenantBytes == 0 || int64(c.weights.Held(who)+more)*weightBytes <= c.TenantBytes
}

// makeRoomInShare evicts a tenant's own idle sessions until more weight fits its share, and reports whether it does.
func (c *Cache) makeRoomInShare(now time.Time, who tenant.Prefix, more int) bool {
	for s := c.order.newer; !c.fitsShare(who, more); s = s.newer {
		if s == &c.order || now.Sub(s.lastUsed) <= c.evictAfter {
			return false
		}
		if s.tenant == who {
			c.unlink(s)
			c.evictions++
		}
	}
	return true
}

// evict removes the least recently used session if it has been idle long enough, or else the tenant's own smallest session that
// is old enough and smaller than size.
func (c *Cache) evict(now time.Time, own tenant.Prefix, size int) bool {
	victim := c.order.newer
	if victim == &c.order {
		return false
	}
	if now.Sub(victim.lastUsed) <= c.evictAfter {
		victim = nil
		for _, s := range c.sessions {
			if s.tenant == own && now.Sub(s.created) > c.evictAfter && (victim == nil || s.size < victim.size || s.size == victim.size && s.id < victim.id) {
				victim = s
			}
		}
		if victim == nil || victim.size >= size {
			return false
		}
	}
	c.unlink(victim)
	c.evictions++
	return true
}

func (c *Cache) remove(owner string, id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[id]; s != nil && s.owner == owner {
		c.end(s)
	}
}

// end removes a session that is in use. Its tenant may open the next one before InUse is asked again.
func (c *Cache) end(s *session) {
	c.unlink(s)
	if tally := c.Usage.Of(s.tenant); tally.Used(tenant.FetchSessions) > 0 {
		tally.Add(tenant.FetchSessions, -1)
	}
}

func (c *Cache) unlink(s *session) {
	delete(c.sessions, s.id)
	s.older.newer, s.newer.older = s.newer, s.older
	c.partitions -= s.size
	c.slots.Add(s.tenant, -1)
	c.weights.Add(s.tenant, -s.weight)
}

// touch makes s the session used last.
func (c *Cache) touch(s *session, now time.Time, size int) {
	if s.older != nil {
		s.older.newer, s.newer.older = s.newer, s.older
	}
	s.older = c.order.older
	s.newer = &c.order
	s.older.newer, c.order.older = s, s
	s.lastUsed = now
	c.partitions += size - s.size
	w := weight(size, s.longestName)
	c.weights.Add(s.tenant, w-s.weight)
	s.size = size
	s.weight = w
}

// weight counts a partition several times if names take more memory than the rest of it.
func weight(partitions, longestName int) int { return partitions * (1 + longestName/128) }

func longestName(reads []Read) (bytes int) {
	for i := range reads {
		bytes = max(bytes, len(reads[i].Topic))
	}
	return bytes
}

// InUse lists the sessions by tenant. Those that any other may evict do not count: clients abandon sessions without a word.
func (c *Cache) InUse(now time.Time, add func(prefix string, n int64)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := c.order.older; s != &c.order && now.Sub(s.lastUsed) <= c.evictAfter; s = s.older {
		add(string(s.tenant), 1)
	}
}

// newID returns a random id, so that a client that comes from another gateway does not meet a session by chance.
func (c *Cache) newID() int32 {
	for {
		if id := rand.Int32N(1<<31-2) + 1; c.sessions[id] == nil {
			return id
		}
	}
}

// unique drops all but the last of several reads of one partition; it stays in the place of the first.
func unique(reads []Read) []Read {
	if len(reads) < 2 {
		return reads
	}
	at := make(map[Key]int, len(reads))
	out := reads[:0]
	for _, r := range reads {
		if i, ok := at[r.Key]; ok {
			out[i] = r
			continue
		}
		at[r.Key] = len(out)
		out = append(out, r)
	}
	return out
}
