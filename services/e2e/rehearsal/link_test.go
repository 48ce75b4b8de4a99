package rehearsal

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

// linkedNode is the storage node that is reached through a link.
const linkedNode = 0

// link is a network path whose bandwidth towards its target can be limited. On loopback alone, a flood would use up the CPU that the
// applications share with the cluster, and show nothing about the cluster.
type link struct {
	address string

	mu sync.Mutex
	// bytesPerSecond is shared by all connections; 0 means no limit.
	bytesPerSecond int
	busyUntil      time.Time
}

func startLink(t testing.TB, target string) *link {
	l := &link{address: testkit.FreeAddress(t)}
	listener, err := net.Listen("tcp", l.address)
	testkit.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go l.carry(client, target)
		}
	}()
	return l
}

func (l *link) carry(client net.Conn, target string) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		io.Copy(linkWriter{l, server}, client)
	}()
	io.Copy(client, server)
}

func (l *link) limit(bytesPerSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesPerSecond = bytesPerSecond
}

// reserve returns how long it takes until some more bytes have passed.
func (l *link) reserve(size int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bytesPerSecond == 0 {
		return 0
	}
	delay := max(time.Until(l.busyUntil), 0) + time.Duration(size)*time.Second/time.Duration(l.bytesPerSecond)
	l.busyUntil = time.Now().Add(delay)
	return delay
}

type linkWriter struct {
	link *link
	to   io.Writer
}

func (w linkWriter) Write(data []byte) (int, error) {
	time.Sleep(w.link.reserve(len(data)))
	return w.to.Write(data)
}
