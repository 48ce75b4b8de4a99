// Package memory divides a gateway's memory for requests and responses in flight among its clients.
//
// Memory is charged for what is held now, at two levels: the connection's owner, and the gateway. Requests wait for their bytes before
// they are read (requests.go), and for what serving them takes before it is built (work.go). Fetches shrink to the room that is left
// (responses.go), and their records are charged as they arrive (records.go).
// The package only counts: it must never touch a socket or a buffer.
package memory

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Each of these may use 1/n of the gateway's memory.
const (
	tenantDivisor     = 4
	clientDivisor     = 2
	connectionDivisor = 16
)

// TenantBytes is a tenant's share of a budget.
func TenantBytes(limitBytes int64) int64 { return limitBytes / tenantDivisor }

// maxWait is half of the time after which most clients give up.
const maxWait = 15 * time.Second

// Owner identifies the connections that share a limit: those of a tenant or, outside tenants, of one principal on one host.
type Owner struct {
	Tenant          tenant.Prefix
	Principal, Host string
}

// level is the memory of the gateway or of an owner. Requests and responses each have limitBytes.
type level struct {
	limitBytes int64
	requestLevel
	// unsent is responses and kept records; fetching is what large fetches in flight may return.
	unsent, fetching atomic.Int64
	// excessBytes is what an owner's fetches hold beyond unsent; the budget's mutex for fetches guards it.
	excessBytes int64
	// lackingReaders counts the fetches that wait because this level has no room.
	lackingReaders atomic.Int64
	workLevel
	// accounts counts an owner's connections; the budget's mutex guards it.
	accounts int
}

func newLevel(limitBytes, mostBytes int64) *level {
	return &level{limitBytes: limitBytes, requestLevel: requestLevel{mostBytes: mostBytes, parties: make(map[Party]*share)}}
}

// Budget is the memory of a gateway.
type Budget struct {
	gateway *level
	waiting atomic.Int64

	// lines are the shares that have waiters, the one whose turn is next first.
	requests sync.Mutex
	lines    []*share

	// fetches makes a look at the free memory and the charge one step. waitingReaders spares a release that mutex.
	fetches        sync.Mutex
	readers        []*recordsWaiter
	waitingReaders atomic.Int64

	mu        sync.Mutex
	owners    map[Owner]*level
	workBytes int64
	waiters   []*workWaiter
}

// NewBudget creates a budget with limitBytes for requests, and as much again for responses.
func NewBudget(limitBytes int64) *Budget {
	return &Budget{gateway: newLevel(limitBytes, limitBytes/8*7), owners: make(map[Owner]*level)}
}

// Stats is the current use of a budget.
type Stats struct{ RequestBytes, WorkBytes, ResponseBytes, WaitingConnections int64 }

// Stats returns the current use.
func (p *Budget) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests.Lock()
	defer p.requests.Unlock()
	return Stats{p.gateway.wholeBytes, p.workBytes, p.gateway.unsent.Load(), p.waiting.Load()}
}

// await waits for a grant, but not for so long that the client gives up.
func (p *Budget) await(ctx context.Context, granted <-chan struct{}) {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	select {
	case <-granted:
	case <-ctx.Done():
	}
}

// Account is the memory of a connection. It is safe for concurrent use.
type Account struct {
	budget *Budget
	key    Owner
	owner  *level
	// window bounds the unanswered requests, whether or not their bytes are still held.
	window           *ratelimit.Budget
	unsent, reserved atomic.Int64
	// fetched is the size of the latest fetch's records, and lacked the room that it needed if it had to drop some.
	fetched, lacked atomic.Int64
	// The budget's mutex guards these.
	workBytes, encodedBytes int64
}

// Open creates the account of a new connection.
func (p *Budget) Open(key Owner) *Account {
	limitBytes := p.gateway.limitBytes / clientDivisor
	if key.Tenant != "" {
		key = Owner{Tenant: key.Tenant}
		limitBytes = TenantBytes(p.gateway.limitBytes)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	owner := p.owners[key]
	if owner == nil {
		owner = newLevel(limitBytes, limitBytes/8*3)
		p.owners[key] = owner
	}
	owner.accounts++
	return &Account{budget: p, key: key, owner: owner, window: ratelimit.NewBudget(max(p.gateway.limitBytes/connectionDivisor, 1))}
}

// OpenShared creates an account for what the connections of this one's tenant share. Outside tenants, they all share one owner.
func (a *Account) OpenShared() *Account { return a.budget.Open(Owner{Tenant: a.key.Tenant}) }

// Close is called once, after the account has released everything.
func (a *Account) Close() {
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.owner.accounts--
	if a.owner.accounts == 0 {
		delete(a.budget.owners, a.key)
	}
}
