package testkit

import (
	"bytes"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/proxy"
)

// Bandwidth lets bytes pass at a limited rate, in their order of arrival. The zero value has no limit.
type Bandwidth struct {
	mu             sync.Mutex
	bytesPerSecond int
	busyUntil      time.Time
	// eachBytesPerSecond and bytes are used only in a Link.
	eachBytesPerSecond, bytes atomic.Int64
}

// Limit sets the rate; 0 removes the limit.
func (b *Bandwidth) Limit(bytesPerSecond int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytesPerSecond = bytesPerSecond
}

// LimitEach sets the rate of each connection of a Link, as clouds limit each TCP flow; 0 removes the limit.
func (b *Bandwidth) LimitEach(bytesPerSecond int) { b.eachBytesPerSecond.Store(int64(bytesPerSecond)) }

// Bytes returns how many have passed in a Link.
func (b *Bandwidth) Bytes() int64 { return b.bytes.Load() }

// Pass returns once some more bytes have passed.
func (b *Bandwidth) Pass(size int) {
	if delay := b.reserve(size); delay > 0 {
		<-time.After(delay)
	}
}

func (b *Bandwidth) reserve(size int) time.Duration {
	// A caller that its timer wakes so much too late loses no bandwidth by that.
	const lateness = 5 * time.Millisecond
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytesPerSecond == 0 {
		return 0
	}
	delay := max(time.Until(b.busyUntil), -lateness) + time.Duration(size)*time.Second/time.Duration(b.bytesPerSecond)
	b.busyUntil = time.Now().Add(delay)
	return delay
}

// Link is a network path whose connections share a bandwidth in each direction. On loopback alone, a flood would use up the CPU that
// the clients share with the cluster, and show nothing about the cluster.
type Link struct {
	Address string
	// In leads to the target, and Out back from it.
	In, Out Bandwidth

	oneWayNanos atomic.Int64
	connections atomic.Int64
	closed      chan struct{}
}

// SetRoundTrip delays each direction by half of a round trip, also on open connections.
func (l *Link) SetRoundTrip(d time.Duration) { l.oneWayNanos.Store(int64(d / 2)) }

// Connections returns how many are open.
func (l *Link) Connections() int64 { return l.connections.Load() }

// StartLink forwards connections to a target until the test ends.
func StartLink(t testing.TB, target string) *Link {
	t.Helper()
	l := &Link{closed: make(chan struct{})}
	route := proxy.Route{Address: target, Requests: l.requests, Responses: l.responses}
	l.Address = proxy.Start(t, FreeAddress(t), func(net.Conn) proxy.Route { return route }).Address
	t.Cleanup(func() { close(l.closed) })
	return l
}

// await lets a delay pass, unless the test has ended.
func (l *Link) await(delay time.Duration) {
	if delay <= 0 {
		return
	}
	select {
	case <-time.After(delay):
	case <-l.closed:
	}
}

func (l *Link) requests(to io.Writer, from io.Reader) (int64, error) {
	l.connections.Add(1)
	defer l.connections.Add(-1)
	return l.forward(to, from, &l.In)
}

func (l *Link) responses(to io.Writer, from io.Reader) (int64, error) {
	return l.forward(to, from, &l.Out)
}

// forward copies one direction. Delayed pieces travel at the same time, so that distance does not limit the rate.
func (l *Link) forward(to io.Writer, from io.Reader, bandwidth *Bandwidth) (read int64, _ error) {
	const pieceBytes, maxPieces = 32 << 10, 1024
	type piece struct {
		data []byte
		due  time.Time
	}
	pieces := make(chan piece, maxPieces)
	defer close(pieces)
	var travelling sync.WaitGroup
	defer travelling.Wait()
	// If a write fails, the opposite direction fails to read from that end, and the proxy closes both.
	write := func(data []byte) { _, _ = to.Write(data) }
	go func() {
		for p := range pieces {
			l.await(time.Until(p.due))
			write(p.data)
			travelling.Done()
		}
	}()
	buffer := make([]byte, pieceBytes)
	var own Bandwidth
	for {
		n, err := from.Read(buffer)
		if errors.Is(err, io.EOF) {
			return read, nil
		}
		if err != nil {
			return read, err
		}
		read += int64(n)
		own.Limit(int(bandwidth.eachBytesPerSecond.Load()))
		l.await(own.reserve(n))
		l.await(bandwidth.reserve(n))
		bandwidth.bytes.Add(int64(n))
		if delay := time.Duration(l.oneWayNanos.Load()); delay > 0 {
			travelling.Add(1)
			pieces <- piece{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
			continue
		}
		travelling.Wait()
		write(buffer[:n])
	}
}
