package listener

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// connections tracks the open connections and enforces the limits on their number.
type connections struct {
	maxTotal, maxPerIP int
	overrides          map[netip.Addr]int

	mu sync.Mutex
	// room is signalled when a connection closes, and on stop.
	room sync.Cond
	// open maps each connection to the address that it counts against; nil while that is not known.
	open    map[*Conn]*netip.Addr
	perIP   map[netip.Addr]int
	stopped bool
}

func newConnections(node *configdef.Node) (*connections, error) {
	const key = "max.connections.per.ip.overrides"
	t := &connections{
		maxTotal: node.Int("max.connections"), maxPerIP: node.Int("max.connections.per.ip"),
		overrides: map[netip.Addr]int{}, open: map[*Conn]*netip.Addr{}, perIP: map[netip.Addr]int{},
	}
	t.room.L = &t.mu
	for _, pair := range commaSeparated(node.String(key)) {
		at := strings.LastIndexByte(pair, ':')
		n, err := strconv.Atoi(strings.TrimSpace(pair[at+1:]))
		if at < 0 || err != nil || n < 0 {
			return nil, fmt.Errorf("%s: %q is not host:count", key, pair)
		}
		ips, err := net.LookupIP(strings.Trim(pair[:at], "[] "))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		for _, ip := range ips {
			address, _ := netip.AddrFromSlice(ip)
			t.overrides[address.Unmap()] = n
		}
	}
	return t, nil
}

// add waits until the process and the listener have room for a connection. It returns false after stop.
func (t *connections) add(c *Conn) bool {
	full := func(n, limit int) bool { return limit > 0 && n >= limit }
	t.mu.Lock()
	defer t.mu.Unlock()
	for !t.stopped && (full(len(t.open), t.maxTotal) || full(int(c.listener.stats.Open.Load()), c.listener.maxConnections)) {
		t.room.Wait()
	}
	if t.stopped {
		return false
	}
	t.open[c] = nil
	c.listener.stats.Open.Add(1)
	return true
}

// charge counts a connection against its client's address. It returns false if that has too many, or the connection is closed.
func (t *connections) charge(c *Conn) bool {
	limit, ok := t.overrides[c.Address]
	if !ok {
		limit = t.maxPerIP
	}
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
		if t.perIP[*address]--; t.perIP[*address] == 0 {
			delete(t.perIP, *address)
		}
	}
	c.listener.stats.Open.Add(-1)
	t.room.Broadcast()
}

// stop refuses further connections and returns the open ones.
func (t *connections) stop() []*Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.room.Broadcast()
	open := make([]*Conn, 0, len(t.open))
	for c := range t.open {
		open = append(open, c)
	}
	return open
}
