// Package topicusage remembers which clients of one gateway have used each topic, and since when it would know.
//
// It owns that memory and its bounds. A request that repeats what its connection has just done must never allocate, read the clock,
// or take a lock that other connections take.
package topicusage

import (
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// Every topic has room for assuredClients, whatever the clients of other topics do. It may have up to maxClients while the gateway has
// fewer than spareClients in all. These bounds cost only names: the times of a topic's last uses are always kept.
const (
	assuredClients = 4
	maxClients     = 100
	spareClients   = 50_000
	clientsKeptFor = 35 * 24 * time.Hour
)

// Kind is a way to use a topic.
type Kind uint8

// The kinds.
const (
	Write Kind = iota
	Read
	Commit
	// linkRead is a Read by another cluster's link, which reads whatever it mirrors, whether anybody needs that or not.
	linkRead
	kinds
)

// Client is who uses a topic. The principal is the stored one.
type Client struct{ Principal, ID string }

// lastUse has the tracker's age at the last use of each kind, or 0 for none.
type lastUse [kinds]time.Duration

func (u *lastUse) latest() time.Duration { return slices.Max(u[:]) }

func (u *lastUse) note(kind Kind, age time.Duration) { u[kind] = max(u[kind], age) }

type clientUse struct {
	Client
	lastUse
}

type tenantUse struct {
	prefix tenant.Prefix
	lastUse
}

type topic struct {
	// found is the tracker's age when it learnt of the topic, and crowded when it last forgot a client for lack of room.
	found, crowded time.Duration
	tenants        []tenantUse
	clients        []clientUse
}

// Tracker is a gateway's memory of uses. It is safe for concurrent use. Note and Tick accept a nil tracker.
type Tracker struct {
	image   func() metadata.Reader
	now     func() time.Time
	started time.Time

	// mu is held for one topic at a time, since requests wait for it.
	mu      sync.Mutex
	topics  map[uuid.UUID]*topic
	clients int

	period period
}

// New creates a tracker.
func New(image func() metadata.Reader, now func() time.Time) *Tracker {
	return &Tracker{image: image, now: now, started: now(), topics: map[uuid.UUID]*topic{}}
}

// age is never 0, which stands for no time.
func (tr *Tracker) age(at time.Time) time.Duration { return max(1, at.Sub(tr.started)) }

type use struct {
	topic uuid.UUID
	kind  Kind
}

// Conn has what one connection has lately told the tracker. The zero value is ready to use.
type Conn struct {
	mu       sync.Mutex
	until    time.Time
	clientID string
	told     map[use]struct{}
	// last spares the lookup for the partitions of one topic.
	last use
}

// isNews is true for each use once in report.UsageResolution.
func (c *Conn) isNews(u use, clientID string, at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !at.Before(c.until) || clientID != c.clientID {
		clear(c.told)
		c.until = at.Add(report.UsageResolution)
		c.clientID = clientID
	} else if u == c.last {
		return false
	}
	c.last = u
	if _, told := c.told[u]; told {
		return false
	}
	if c.told == nil {
		c.told = map[use]struct{}{}
	}
	c.told[u] = struct{}{}
	return true
}

// Note records the use of a topic that exists.
func (tr *Tracker) Note(c *Conn, who Client, id uuid.UUID, kind Kind, at time.Time) {
	if tr == nil || !c.isNews(use{id, kind}, who.ID, at) {
		return
	}
	who.ID = strings.ToValidUTF8(clientquota.Shorten(who.ID), "\uFFFD")
	age := tr.age(at)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	t := tr.topic(id, age)
	tr.ofClient(t, who, age).note(kind, age)
	if kind == Read && mirror.IsClientID(who.ID) {
		kind = linkRead
	}
	t.ofTenant(tenant.PrefixOfPrincipal(who.Principal)).note(kind, age)
}

// topic finds or adds a topic. It needs the lock.
func (tr *Tracker) topic(id uuid.UUID, age time.Duration) *topic {
	if tr.topics[id] == nil {
		tr.topics[id] = &topic{found: age}
	}
	return tr.topics[id]
}

func (t *topic) ofTenant(prefix tenant.Prefix) *lastUse {
	i := slices.IndexFunc(t.tenants, func(u tenantUse) bool { return u.prefix == prefix })
	if i < 0 {
		i = len(t.tenants)
		t.tenants = append(t.tenants, tenantUse{prefix: prefix})
	}
	return &t.tenants[i].lastUse
}

// ofClient finds or adds a client. It needs the lock.
func (tr *Tracker) ofClient(t *topic, who Client, age time.Duration) *lastUse {
	if i := slices.IndexFunc(t.clients, func(u clientUse) bool { return u.Client == who }); i >= 0 {
		return &t.clients[i].lastUse
	}
	i := len(t.clients)
	if i < assuredClients || (i < maxClients && tr.clients < spareClients) {
		t.clients = append(t.clients, clientUse{})
		tr.clients++
	} else {
		i = t.leastMissed()
		t.crowded = age
	}
	t.clients[i] = clientUse{Client: Client{who.Principal, strings.Clone(who.ID)}}
	return &t.clients[i].lastUse
}

// leastMissed returns the oldest client of the principal that has the most. So an application with random client ids replaces its own,
// and the job that runs once a month stays.
func (t *topic) leastMissed() (chosen int) {
	counts := map[string]int{}
	for _, c := range t.clients {
		counts[c.Principal]++
	}
	for i, c := range t.clients {
		more := counts[c.Principal] - counts[t.clients[chosen].Principal]
		if more > 0 || (more == 0 && c.latest() < t.clients[chosen].latest()) {
			chosen = i
		}
	}
	return chosen
}
