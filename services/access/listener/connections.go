package listener

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// connections counts the open connections and the rates of new ones.
type connections struct {
	// Each rate is a token bucket that saves up for burst at most. window is the longest time for which a connection is delayed.
	window, burst time.Duration

	mu sync.Mutex
	// room is closed when a connection closes; nil unless an acceptor waits for that.
	room chan struct{}
	// open maps each connection to the address that it counts against; nil while that is not known.
	open    map[*Conn]*netip.Addr
	perIP   map[netip.Addr]int
	buckets ratelimit.Buckets[rateKey]
	stopped bool
}

// rateKey selects the rate of a listener or of an address. The zero value selects that of the whole process.
type rateKey struct {
	listener string
	address  netip.Addr
}

func newConnections(node *configdef.Node) *connections {
	seconds := int64(configdef.QuotaWindowSizeSeconds.Of(node))
	return &connections{
		window: saturate.Duration(seconds, time.Second), burst: saturate.Duration(seconds*max(1, int64(configdef.QuotaWindowNum.Of(node))-1), time.Second),
		open: map[*Conn]*netip.Addr{}, perIP: map[netip.Addr]int{},
	}
}

// take counts a new connection against a rate and returns its delay. One that would wait longer than maxDelay is not counted.
func (t *connections) take(now time.Time, key rateKey, perSecond int, maxDelay time.Duration) time.Duration {
	if perSecond == 0 {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.buckets.Get(now, key, float64(perSecond), t.burst)
	b.Take(now, 1)
	delay := b.Delay(now)
	if delay > maxDelay {
		b.Take(now, -1)
	}
	return delay
}

// add counts a connection if the process and the listener have room. Otherwise it returns a channel to wait on.
func (t *connections) add(c *Conn, l *limits) (wait <-chan struct{}) {
	full := func(n, limit int) bool { return limit > 0 && n >= limit }
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped || full(len(t.open), l.process.count) || full(int(c.listener.stats.Open.Load()), l.listeners[c.Listener].count) {
		if t.room == nil {
			t.room = make(chan struct{})
		}
		return t.room
	}
	t.open[c] = nil
	c.listener.stats.Open.Add(1)
	return nil
}

// charge counts a connection against its client's address. It returns false if that has too many, or the connection is closed.
func (t *connections) charge(c *Conn, limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, open := t.open[c]; !open || t.perIP[c.Address] >= limit {
		return false
	}
	t.open[c] = &c.Address
	t.perIP[c.Address]++
	return true
}

func (t *connections) remove(c *Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	address, open := t.open[c]
	if !open {
		return
	}
	delete(t.open, c)
	if address != nil {
		t.perIP[*address]--
		if t.perIP[*address] == 0 {
			delete(t.perIP, *address)
		}
	}
	c.listener.stats.Open.Add(-1)
	if t.room != nil {
		close(t.room)
		t.room = nil
	}
}

func (t *connections) all() []*Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.open))
}

// stop refuses further connections and returns the open ones.
func (t *connections) stop() []*Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	return slices.Collect(maps.Keys(t.open))
}
