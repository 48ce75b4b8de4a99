// Package memory divides a gateway's memory for requests and responses in flight among its clients.
//
// Bytes are charged at three levels: the connection, its owner, and the gateway. Requests wait for their bytes before they are
// read. The size of a response is not known in advance, so it is charged afterwards and limits what the connection may start next.
// The package only counts: it must never touch a socket or a buffer.
package memory

import (
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// Each of these may use 1/n of the gateway's memory.
const (
	tenantDivisor     = 4
	clientDivisor     = 2
	connectionDivisor = 16
)

// Owner identifies the connections that share a limit: those of a tenant or, outside tenants, of one principal on one host.
type Owner struct {
	Tenant          tenant.Prefix
	Principal, Host string
}

// level is the memory of the gateway or of an owner. Requests and responses each have limitBytes.
type level struct {
	limitBytes int64
	lanes      [laneCount]*queue
	unsent     atomic.Int64
	// accounts counts an owner's connections; the pool's mutex guards it.
	accounts int
}

func newLevel(limitBytes int64) *level {
	return &level{limitBytes: limitBytes, lanes: [laneCount]*queue{
		otherLane: newQueue(limitBytes / 4), produceLane: newQueue(limitBytes / 8 * 3), largeLane: newQueue(limitBytes / 8 * 3),
	}}
}

// Pool is the memory of a gateway.
type Pool struct {
	gateway  *level
	requests atomic.Int64
	waiting  atomic.Int64

	mu     sync.Mutex
	owners map[Owner]*level
}

// NewPool creates a pool with limitBytes for requests, and as much again for responses.
func NewPool(limitBytes int64) *Pool {
	return &Pool{gateway: newLevel(limitBytes), owners: make(map[Owner]*level)}
}

// Stats is the current use of a pool.
type Stats struct{ RequestBytes, ResponseBytes, WaitingConnections int64 }

// Stats returns the current use.
func (p *Pool) Stats() Stats {
	return Stats{RequestBytes: p.requests.Load(), ResponseBytes: p.gateway.unsent.Load(), WaitingConnections: p.waiting.Load()}
}

// Account is the memory of a connection. It is safe for concurrent use.
type Account struct {
	pool     *Pool
	key      Owner
	owner    *level
	requests *queue
	// lane is that of the latest request.
	lane             atomic.Int32
	unsent, reserved atomic.Int64
}

// Open creates the account of a new connection.
func (p *Pool) Open(key Owner) *Account {
	limitBytes := p.gateway.limitBytes / clientDivisor
	if key.Tenant != "" {
		key, limitBytes = Owner{Tenant: key.Tenant}, p.gateway.limitBytes/tenantDivisor
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	owner := p.owners[key]
	if owner == nil {
		owner = newLevel(limitBytes)
		p.owners[key] = owner
	}
	owner.accounts++
	return &Account{pool: p, key: key, owner: owner, requests: newQueue(p.gateway.limitBytes / connectionDivisor)}
}

// Close is called once, after the account has released everything.
func (a *Account) Close() {
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	if a.owner.accounts--; a.owner.accounts == 0 {
		delete(a.pool.owners, a.key)
	}
}
