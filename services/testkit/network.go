package testkit

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/cli/playground"
)

// Network proxies all connections to a playground's storage nodes and controllers, and can isolate individual processes.
// Controller quorum traffic bypasses it.
type Network struct {
	// source names the process that opened a connection.
	source func(net.Conn) string

	mu      sync.Mutex
	changed *sync.Cond
	cut     map[string]bool
	// life ends when the network is closed.
	life context.Context
}

// Intercept puts a network between the processes of a playground. It restarts the controllers and storage nodes, which are
// reached at other addresses from then on.
func Intercept(t testing.TB, p *Playground) *Network {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("who has made a connection is known on Linux only")
	}
	n := newNetwork(t, p.owner)
	var controllers []string
	for _, service := range []string{"controllerd", "storaged"} {
		for _, process := range slices.DeleteFunc(p.Processes(), func(other Process) bool { return other.Service != service }) {
			address := n.listen(t, process.Name, process.Addresses["grpc"])
			p.Stop(process.Name)
			p.SetProperty(process, "advertised.grpc.listeners", address)
			if service == "controllerd" {
				controllers = append(controllers, address)
			} else {
				p.SetProperty(process, "controller.quorum.bootstrap.servers", strings.Join(controllers, ","))
			}
			p.Restart(process.Name)
		}
	}
	return n
}

func newNetwork(t testing.TB, source func(net.Conn) string) *Network {
	life, end := context.WithCancel(context.Background())
	n := &Network{source: source, cut: map[string]bool{}, life: life}
	n.changed = sync.NewCond(&n.mu)
	t.Cleanup(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		end()
		n.changed.Broadcast()
	})
	return n
}

// SetProperty changes a setting of one process, effective at its next start.
func (p *Playground) SetProperty(process playground.Process, key, value string) {
	p.t.Helper()
	p.replaceProperty(process, key, key+"="+value)
}

// UnsetProperty removes a setting of one process, from its next start on.
func (p *Playground) UnsetProperty(process playground.Process, key string) {
	p.t.Helper()
	p.replaceProperty(process, key, "")
}

func (p *Playground) replaceProperty(process playground.Process, key, newLine string) {
	p.t.Helper()
	name := filepath.Join(p.dir, process.Name, process.Service+".properties")
	old, err := os.ReadFile(name)
	Must(p.t, err)
	var lines []string
	for line := range strings.Lines(string(old)) {
		if k, _, _ := strings.Cut(line, "="); strings.TrimSpace(k) != key {
			lines = append(lines, strings.TrimRight(line, "\n"))
		}
	}
	lines = append(lines, newLine, "")
	Must(p.t, os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o600))
}

// Cut blocks all traffic to and from a process. Connections stay open, as when a cable is pulled.
func (n *Network) Cut(name string) { n.set(name, true) }

// Mend restores traffic, including data that was in flight.
func (n *Network) Mend(name string) { n.set(name, false) }

func (n *Network) set(name string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if cut {
		n.cut[name] = true
	} else {
		delete(n.cut, name)
	}
	n.changed.Broadcast()
}

// listen accepts connections for a process.
func (n *Network) listen(t testing.TB, name, target string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	t.Cleanup(func() { _ = l.Close() }) // A close error does not matter here.
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go n.serve(c, name, target)
		}
	}()
	return l.Addr().String()
}

// serve proxies one connection.
func (n *Network) serve(from net.Conn, name, target string) {
	defer from.Close()
	// On a busy machine, finding the source can outlast a caller's patience, and each new attempt makes that worse. So traffic waits
	// for it only while a process is cut off.
	source := sync.OnceValue(func() string { return n.source(from) })
	go source()
	if !n.pass(source, name) {
		return
	}
	to, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer to.Close()
	// The end of either direction, or of the network, closes both ends.
	ctx, hangUp := context.WithCancel(n.life)
	defer hangUp()
	for _, way := range [][2]net.Conn{{from, to}, {to, from}} {
		go func() {
			_, _ = io.Copy(gate{way[1], func() bool { return n.pass(source, name) }}, way[0])
			hangUp()
		}()
	}
	<-ctx.Done()
}

// gate holds each write back until pass returns.
type gate struct {
	to   io.Writer
	pass func() bool
}

func (g gate) Write(p []byte) (int, error) {
	if !g.pass() {
		return 0, net.ErrClosed
	}
	return g.to.Write(p)
}

// pass waits until two processes can reach each other. It returns false once the network is closed.
func (n *Network) pass(source func() string, target string) bool {
	if n.isWhole() {
		return n.life.Err() == nil
	}
	from := source()
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.life.Err() == nil && (n.cut[from] || n.cut[target]) {
		n.changed.Wait()
	}
	return n.life.Err() == nil
}

func (n *Network) isWhole() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.cut) == 0
}

// owner returns the process that opened a connection; empty if it is not part of the playground.
func (p *Playground) owner(c net.Conn) string {
	inode, err := inodeOf(c.RemoteAddr(), c.LocalAddr())
	if err != nil {
		return ""
	}
	processes, err := p.processes()
	if err != nil {
		return ""
	}
	for _, process := range processes {
		if process.PID > 0 && hasSocket(process.PID, inode) {
			return process.Name
		}
	}
	return ""
}

func hasSocket(pid int, inode string) bool {
	dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
	entries, _ := os.ReadDir(dir) // A process that has ended has none.
	for _, e := range entries {
		if link, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil && link == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
