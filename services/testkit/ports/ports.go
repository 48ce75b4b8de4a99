// Package ports finds free ports on this machine for tests.
//
// It never hands out a port twice, neither within a process nor to two processes, so a server that a test has stopped finds its
// port free when it restarts. It must never hand out a port from the kernel's ephemeral range.
package ports

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
)

// The blocks lie below the ephemeral range, so that no outgoing connection occupies a port that is about to be used.
const (
	first     = 12000
	last      = 32000
	blockSize = 200
)

// allocator hands out ports from blocks that it owns by listening on their first port.
type allocator struct {
	mu     sync.Mutex
	guards []net.Listener
	// next and end bound what is left of the newest block.
	next, end int
}

// process is this process's allocator.
var process allocator

// FreeRun finds n consecutive free ports and returns the first.
func FreeRun(n int) (int, error) { return process.run(n) }

func (a *allocator) run(n int) (int, error) {
	if n >= blockSize {
		return 0, fmt.Errorf("%d consecutive ports requested, the limit is %d", n, blockSize-1)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for ; ; a.next++ {
		if a.next+n > a.end {
			if err := a.claimBlock(); err != nil {
				return 0, err
			}
		}
		if free(a.next, n) {
			a.next += n
			return a.next - n, nil
		}
	}
}

func (a *allocator) claimBlock() error {
	for _, i := range rand.Perm((last - first) / blockSize) {
		base := first + i*blockSize
		if guard, err := listen(base); err == nil {
			a.guards = append(a.guards, guard)
			a.next = base + 1
			a.end = base + blockSize
			return nil
		}
	}
	return errors.New("no free block of ports")
}

func free(base, n int) bool {
	for port := base; port < base+n; port++ {
		l, err := listen(port)
		if err != nil {
			return false
		}
		defer l.Close()
	}
	return true
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// FreeAddresses are n addresses of the loopback interface on which nobody listens.
func FreeAddresses(n int) ([]string, error) {
	port, err := FreeRun(n)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for i := range n {
		addresses = append(addresses, net.JoinHostPort("127.0.0.1", strconv.Itoa(port+i)))
	}
	return addresses, nil
}

// Announced waits for the line in which a server says where it serves Kafka, and returns those addresses. It drains the rest of the
// output, so that the server never blocks on it.
func Announced(out io.Reader) ([]string, error) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if _, rest, ok := strings.Cut(lines.Text(), "Kafka on "); ok {
			go func() { _, _ = io.Copy(io.Discard, out) }()
			list, _, _ := strings.Cut(rest, " ")
			return strings.Split(strings.TrimRight(list, ",;."), ","), nil
		}
	}
	return nil, errors.Join(errors.New("it ended before it was ready"), lines.Err())
}
