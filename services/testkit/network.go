package testkit

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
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
	closed  bool
	conns   map[net.Conn]struct{}
}

// Intercept puts a network between the processes of a playground. It restarts the controllers and storage nodes, which are
// reached at other addresses from then on.
func Intercept(t testing.TB, p *Playground) *Network {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("who has made a connection is known on Linux only")
	}
	n := newNetwork(t, p.owner)
	var controllers, others []playground.Process
	bootstrap := map[string]string{}
	var addresses []string
	for _, process := range p.Processes() {
		if process.Service != "controllerd" && process.Service != "storaged" {
			continue
		}
		bootstrap[process.Name] = n.listen(t, process.Name, process.Addresses["grpc"])
		if process.Service == "controllerd" {
			controllers = append(controllers, process)
			addresses = append(addresses, bootstrap[process.Name])
		} else {
			others = append(others, process)
		}
	}
	for _, process := range append(controllers, others...) {
		p.Stop(process.Name)
		p.SetProperty(process, "advertised.grpc.listeners", bootstrap[process.Name])
		if process.Service == "storaged" {
			p.SetProperty(process, "controller.quorum.bootstrap.servers", strings.Join(addresses, ","))
		}
		p.Restart(process.Name)
	}
	return n
}

func newNetwork(t testing.TB, source func(net.Conn) string) *Network {
	n := &Network{source: source, cut: map[string]bool{}, conns: map[net.Conn]struct{}{}}
	n.changed = sync.NewCond(&n.mu)
	t.Cleanup(n.close)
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
	if err != nil {
		p.t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(string(old)) {
		if k, _, _ := strings.Cut(line, "="); strings.TrimSpace(k) != key {
			lines = append(lines, strings.TrimRight(line, "\n"))
		}
	}
	lines = append(lines, newLine, "")
	if err := os.WriteFile(name, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// Cut blocks all traffic to and from a process. Connections stay open, as when a cable is pulled.
func (n *Network) Cut(name string) { n.set(name, true) }

// Mend restores traffic, including data that was in flight.
func (n *Network) Mend(name string) { n.set(name, false) }

func (n *Network) set(name string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[name] = cut
	n.changed.Broadcast()
}

func (n *Network) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.changed.Broadcast()
	for c := range n.conns {
		_ = c.Close() // The connection is no longer used.
	}
}

// listen accepts connections for a process.
func (n *Network) listen(t testing.TB, name, target string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() }) // A close error does not matter here.
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go n.serve(c, name, target)
		}
	}()
	return l.Addr().String()
}

// serve proxies one connection.
func (n *Network) serve(from net.Conn, name, target string) {
	defer from.Close()
	source := n.source(from)
	if !n.pass(source, name) {
		return
	}
	to, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer to.Close()
	if !n.keep(from, to) {
		return
	}
	defer n.forget(from, to)
	var both sync.WaitGroup
	for _, way := range [][2]net.Conn{{from, to}, {to, from}} {
		both.Go(func() {
			n.carry(way[0], way[1], source, name)
			// Propagate the close to both ends.
			_ = from.Close()
			_ = to.Close()
		})
	}
	both.Wait()
}

func (n *Network) keep(conns ...net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range conns {
		n.conns[c] = struct{}{}
	}
	return !n.closed
}

func (n *Network) forget(conns ...net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range conns {
		delete(n.conns, c)
	}
}

func (n *Network) carry(from io.Reader, to io.Writer, a, b string) {
	buf := make([]byte, 64<<10)
	for {
		read, err := from.Read(buf)
		if read > 0 {
			if !n.pass(a, b) {
				return
			}
			if _, err := to.Write(buf[:read]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// pass waits until two processes can reach each other. It returns false once the network is closed.
func (n *Network) pass(a, b string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.closed && (n.cut[a] || n.cut[b]) {
		n.changed.Wait()
	}
	return !n.closed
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
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, e := range entries {
		if link, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil && link == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
