package testkit

import (
	"context"
	"fmt"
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

	"chancery.example/chancery.git/services/operations/playground"
	"chancery.example/chancery.git/services/testkit/proxy"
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
}

// Intercept puts a network between the processes of a playground. It restarts the controllers and storage nodes, which are
// reached at other addresses from then on.
func Intercept(t testing.TB, p *Playground) *Network {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("who has made a connection is known on Linux only")
	}
	n := newNetwork(p.owner)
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

func newNetwork(source func(net.Conn) string) *Network {
	n := &Network{source: source, cut: map[string]bool{}}
	n.changed = sync.NewCond(&n.mu)
	return n
}

// close lets go of the connections that wait for a cut to be mended.
func (n *Network) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.changed.Broadcast()
}

// SetProperty changes a setting of one process, effective at its next start.
func (p *Playground) SetProperty(process playground.Process, key, value string) {
	p.t.Helper()
	p.replaceProperty(process, key, key+"="+value)
}

// Join stops the storage node and the gateway that have a number, and lets the node run that gateway from its next start on. It returns
// the node's name, which then stands for both in the playground's commands.
func (p *Playground) Join(number int) (node string) {
	p.t.Helper()
	node = fmt.Sprint("storage-", number)
	gateway := fmt.Sprint("gateway-", number)
	p.Stop(gateway)
	p.Stop(node)
	p.SetProperty(p.Process(node), "gateway.config.file", filepath.Join(p.Dir(), gateway, "gateway.properties"))
	return node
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
	p := proxy.Start(t, "127.0.0.1:0", func(client net.Conn) proxy.Route { return n.route(client, name, target) })
	t.Cleanup(n.close) // The proxy waits for the connections that a cut holds.
	return p.Address
}

func (n *Network) route(client net.Conn, name, target string) proxy.Route {
	// On a busy machine, finding the source can outlast a caller's patience, and each new attempt makes that worse. So traffic waits
	// for it only while a process is cut off.
	source := sync.OnceValue(func() string { return n.source(client) })
	go source()
	pass := func() bool { return n.pass(source, name) }
	gated := func(to io.Writer, from io.Reader) (int64, error) { return io.Copy(gate{to, pass}, from) }
	return proxy.Route{Address: target, Admit: func(context.Context) bool { return pass() }, Requests: gated, Responses: gated}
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

// pass waits until two processes can reach each other. It returns false if the network is closed meanwhile.
func (n *Network) pass(source func() string, target string) bool {
	if n.isWhole() {
		return true
	}
	from := source()
	n.mu.Lock()
	defer n.mu.Unlock()
	for !n.closed && (n.cut[from] || n.cut[target]) {
		n.changed.Wait()
	}
	return !n.closed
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
