package listener

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
)

const proxyHeaderTimeout = 10 * time.Second

// Proxies are the addresses of load balancers that send PROXY headers.
type Proxies []netip.Prefix

// AllProxies returns the proxy.protocol.sources of all listeners together.
func AllProxies(properties map[string]string) (all Proxies, err error) {
	for key, value := range properties {
		if key == proxySourcesKey || (strings.HasPrefix(key, "listener.name.") && strings.HasSuffix(key, "."+proxySourcesKey)) {
			networks, err := parseNetworks(slices.DeleteFunc(configdef.SplitList(value), func(s string) bool { return s == "" }))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			all = append(all, networks...)
		}
	}
	return all, nil
}

func (p Proxies) contain(address netip.Addr) bool {
	return slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(address) })
}

// Optional makes an HTTP port take a PROXY header from the proxies, without requiring one. A load balancer that sends the header
// to clients' ports also sends it in its health checks. What comes through a proxy never passes for a caller on this host.
func (p Proxies) Optional(l net.Listener) net.Listener {
	return optionalProxyListener{Listener: l, proxies: p, hidesLoopback: true}
}

type optionalProxyListener struct {
	net.Listener
	proxies       Proxies
	hidesLoopback bool
}

// Accept implements net.Listener.
func (l optionalProxyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if peer, _ := netip.ParseAddrPort(c.RemoteAddr().String()); !l.proxies.contain(peer.Addr().Unmap().WithZone("")) {
		return c, nil
	}
	return &optionalProxyConn{Conn: c, in: bufio.NewReader(c), peer: c.RemoteAddr(), hidesLoopback: l.hidesLoopback}, nil
}

// optionalProxyConn reads the header at its first use, so that a silent peer does not hold up the accept loop.
type optionalProxyConn struct {
	net.Conn
	once sync.Once
	in   *bufio.Reader
	peer net.Addr
	err  error

	hidesLoopback bool
}

func (c *optionalProxyConn) readHeader() {
	// A timer, because the deadlines belong to the server above.
	defer time.AfterFunc(proxyHeaderTimeout, func() { _ = c.Close() }).Stop()
	start, err := c.in.Peek(len(proxyV1Signature))
	c.err = err
	hasHeader := string(start) == proxyV1Signature || strings.HasPrefix(proxyV2Signature, string(start))
	if err != nil || !hasHeader {
		return
	}
	var client netip.Addr
	client, c.err = readProxyHeader(c.in)
	// A header without a client, or with a loopback address that must be hidden, gets an address that has no special rights.
	if !client.IsValid() || (c.hidesLoopback && client.IsLoopback()) {
		client = netip.IPv4Unspecified()
	}
	c.peer = net.TCPAddrFromAddrPort(netip.AddrPortFrom(client, 0))
}

// RemoteAddr implements net.Conn.
func (c *optionalProxyConn) RemoteAddr() net.Addr {
	c.once.Do(c.readHeader)
	return c.peer
}

// Read implements net.Conn.
func (c *optionalProxyConn) Read(p []byte) (int, error) {
	c.once.Do(c.readHeader)
	if c.err != nil {
		return 0, c.err
	}
	return c.in.Read(p)
}
