package adminclient

import (
	"context"
	"net"
	"time"
)

const (
	dialTimeout = 30 * time.Second
	// loopbackTimeout ends the wait where a firewall or a container's published port drops what comes from loopback.
	loopbackTimeout = time.Second
)

// dial calls any address of this host from loopback, which is how an admin port knows a caller on the same host. The system would choose
// the address itself, so a port that listens only there could not be operated without a certificate.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	peer, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok || peer.IP.IsLoopback() || !isOfThisHost(peer.IP) {
		return conn, nil
	}
	dialer = net.Dialer{Timeout: loopbackTimeout, LocalAddr: &net.TCPAddr{IP: loopbackFor(peer.IP)}}
	if local, err := dialer.DialContext(ctx, network, peer.String()); err == nil {
		_ = conn.Close() // Nothing was sent.
		return local, nil
	}
	return conn, nil
}

// isOfThisHost asks the system, because the interfaces do not list the addresses that a route makes local.
func isOfThisHost(ip net.IP) bool {
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: ip})
	if err != nil {
		return false
	}
	_ = socket.Close() // Nothing was sent.
	return true
}

func loopbackFor(ip net.IP) net.IP {
	if ip.To4() == nil {
		return net.IPv6loopback
	}
	return net.IPv4(127, 0, 0, 1)
}
