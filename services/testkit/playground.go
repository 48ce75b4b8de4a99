package testkit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/operations/playground"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// commandTime bounds each command to a playground.
	commandTime = time.Minute
	// readyTime bounds how long a process may take to become ready.
	readyTime = time.Minute
	// maxAddedNodes is for how many added storage nodes ports are kept free.
	maxAddedNodes = 3
)

// PlaygroundOptions is the shape of a playground. Zero values mean three storage nodes, two gateways, three controllers, two
// coordinators; no tiering and no mirroring.
type PlaygroundOptions struct {
	Storage, Gateways, Controllers, Coordinators, Tiering, Mirroring int
	// LogDirs is how many log directories each storage node has; 0 means one.
	LogDirs int
	// Zones spreads each service's processes over the zones a, b, c and so on. Each zone then has a gateway, unless Gateways is set.
	Zones int
	// NoNodePorts leaves node.ports and broker.ports unset: each listener has one address for all nodes.
	NoNodePorts bool
	// Properties are given to every process.
	Properties map[string]string
	// Secure starts it with --secure, as SecureEnv does for all playgrounds. Clients then need LoginFor.
	Secure bool
	// Tenants starts it with --tenants.
	Tenants bool
	// AddedGateways is for how many added gateways ports are kept free.
	AddedGateways int
	// Pools are added, in this order, once the default pool is ready. Their processes get the next numbers.
	Pools []Pool
	// Binary is the program that the services run; empty means the one under test.
	Binary string
	// KeepLogsIn is a directory that gets the processes' logs if the test fails. Without it their tails are printed.
	KeepLogsIn string
}

// Pool is the shape of a further pool.
type Pool struct {
	Name              nodepool.Name
	Storage, Gateways int
}

// Process is the status of one process of a playground.
type Process = playground.Process

// Playground is a cluster of real processes.
type Playground struct {
	t   testing.TB
	cmd *exec.Cmd
	dir string
	// Bootstrap is the Kafka address of each gateway of the default pool.
	Bootstrap []string
}

// StartPlayground runs `chancery playground` until the test ends, and returns once it is ready for clients.
func StartPlayground(t testing.TB, o PlaygroundOptions) *Playground {
	t.Helper()
	slots.Serial(t)
	shape := playground.Config{
		Storage: cmp.Or(o.Storage, 3), Gateways: cmp.Or(o.Gateways, o.Zones, 2), Controllers: cmp.Or(o.Controllers, 3),
		Coordinators: cmp.Or(o.Coordinators, 2), Tiering: o.Tiering, Mirroring: o.Mirroring, Zones: o.Zones,
		Secure: o.Secure || os.Getenv(SecureEnv) != "", Tenants: o.Tenants,
	}
	if o.NoNodePorts {
		shape.Overrides = map[string]string{"node.ports": ""}
	}
	spare := maxAddedNodes*playground.PortsPerAddedNode + o.AddedGateways*shape.PortsPerGateway()
	for _, pool := range o.Pools {
		spare += pool.Storage*playground.PortsPerAddedNode + pool.Gateways*shape.PortsPerGateway()
	}
	p := &Playground{t: t, dir: t.TempDir()}
	args := []string{"playground",
		"--storage", strconv.Itoa(shape.Storage), "--gateways", strconv.Itoa(shape.Gateways), "--controllers", strconv.Itoa(shape.Controllers),
		"--coordinators", strconv.Itoa(shape.Coordinators), "--tiering", strconv.Itoa(shape.Tiering), "--mirroring", strconv.Itoa(shape.Mirroring),
		"--log-dirs", strconv.Itoa(cmp.Or(o.LogDirs, 1)), "--zones", strconv.Itoa(shape.Zones), "--data", p.dir,
		"--base-port", strconv.Itoa(FreePorts(t, shape.Ports()+spare))}
	if shape.Secure {
		args = append(args, "--secure")
	}
	if shape.Tenants {
		args = append(args, "--tenants")
	}
	for _, setting := range mergedSettings(quickGroups, o.Properties) {
		args = append(args, "--set", setting)
	}
	if o.NoNodePorts {
		args = append(args, "--set", "node.ports=")
	}
	if o.Binary != "" {
		args = append(args, "--binary", o.Binary)
	}
	p.cmd = exec.Command(Binary(t), args...)
	var stderr bytes.Buffer
	p.cmd.Stderr = &stderr
	out, err := p.cmd.StdoutPipe()
	Must(t, err)
	Must(t, p.cmd.Start())
	t.Cleanup(func() { reportLogFiles(t, p.dir, o.KeepLogsIn) })
	t.Cleanup(p.end)
	p.Bootstrap, err = ports.Announced(out)
	if err != nil {
		_ = p.cmd.Wait() // It fills stderr.
		p.cmd = nil
		t.Fatalf("playground: %v\n%s", err, stderr.String())
	}
	if shape.Secure {
		p.publishLogin()
	}
	for _, pool := range o.Pools {
		p.addPool(pool)
	}
	return p
}

func (p *Playground) addPool(pool Pool) {
	p.t.Helper()
	place := playground.Place{Pool: pool.Name}
	for range pool.Storage {
		_, err := playground.AddStorage(p.t.Context(), p.dir, place)
		Must(p.t, err)
	}
	for range pool.Gateways {
		_, err := playground.AddGateway(p.t.Context(), p.dir, place, io.Discard)
		Must(p.t, err)
	}
}

func (p *Playground) end() {
	if p.cmd == nil {
		return
	}
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.t.Errorf("end the playground: %v", err)
	}
	if err := p.cmd.Wait(); err != nil {
		p.t.Errorf("the playground ended with %v", err)
	}
	// The playground has waited for its processes, so their time is in its own. .ci/dearest.jq reads this line.
	ended := p.cmd.ProcessState
	p.t.Logf("the cluster used %.1f s of CPU", (ended.UserTime() + ended.SystemTime()).Seconds())
}

// Dir returns the playground's directory.
func (p *Playground) Dir() string { return p.dir }

// Kill kills a process with SIGKILL.
func (p *Playground) Kill(name string) { p.command(playground.Kill, name) }

// KillIfRunning kills a process that may exit by itself at any moment.
func (p *Playground) KillIfRunning(name string) {
	p.t.Helper()
	if err := playground.Command(p.t.Context(), p.dir, playground.Kill, name); err != nil && !p.HasFailed(name) {
		p.t.Fatal(err)
	}
}

// Stop sends SIGTERM to a process and waits for it to exit.
func (p *Playground) Stop(name string) { p.command(playground.Stop, name) }

// Start starts a process that was killed or stopped.
func (p *Playground) Start(name string) { p.command(playground.Start, name) }

// Pause suspends a process with SIGSTOP.
func (p *Playground) Pause(name string) { p.command(playground.Pause, name) }

// Resume resumes a paused process.
func (p *Playground) Resume(name string) { p.command(playground.Resume, name) }

// Slow lets processes run for only a fifth of the time, until the caller ends that.
func (p *Playground) Slow(names ...string) (end func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var slowing sync.WaitGroup
	for _, name := range names {
		pid := p.Process(name).PID
		slowing.Go(func() {
			for ctx.Err() == nil {
				_ = syscall.Kill(pid, syscall.SIGSTOP) // A process that has ended fails the test elsewhere.
				<-time.After(80 * time.Millisecond)    // These lengths are the input.
				_ = syscall.Kill(pid, syscall.SIGCONT)
				<-time.After(20 * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		slowing.Wait()
	}
}

// Restart starts a process that was killed or stopped, and waits until it is ready.
func (p *Playground) Restart(name string) {
	p.t.Helper()
	p.Start(name)
	p.AwaitReady(name)
}

func (p *Playground) command(command, name string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), commandTime)
	defer cancel()
	Must(p.t, playground.Command(ctx, p.dir, command, name))
}

// ZoneBootstrap returns the addresses whose clients stay with the gateways of a zone, as behind a zone-aware load balancer.
func (p *Playground) ZoneBootstrap(zone string) []string {
	p.t.Helper()
	var addresses []string
	for _, process := range p.Processes() {
		if address, ok := process.Addresses[playground.AddressKafkaZone]; ok && process.Zone == zone {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// AddStorage starts another storage node and waits until it is ready. Without a zone it goes where the fewest nodes are.
func (p *Playground) AddStorage(zone string) Process {
	p.t.Helper()
	added, err := playground.AddStorage(p.t.Context(), p.dir, playground.Place{Zone: zone})
	Must(p.t, err)
	return added
}

// RemoveStorage drains a storage node, stops it and deletes its directory.
func (p *Playground) RemoveStorage(ctx context.Context, name string) {
	p.t.Helper()
	var out bytes.Buffer
	if err := playground.Remove(ctx, p.dir, name, Binary(p.t), &out); err != nil {
		p.t.Fatalf("%v\n%s", err, out.String())
	}
}

// Processes returns all processes of the playground.
func (p *Playground) Processes() []playground.Process {
	p.t.Helper()
	processes, err := p.processes()
	Must(p.t, err)
	return processes
}

func (p *Playground) processes() ([]playground.Process, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), commandTime)
	defer cancel()
	return playground.Status(ctx, p.dir)
}

// Process returns a process by name.
func (p *Playground) Process(name string) playground.Process {
	p.t.Helper()
	processes := p.Processes()
	i := slices.IndexFunc(processes, func(p playground.Process) bool { return p.Name == name })
	if i < 0 {
		p.t.Fatalf("no process %q", name)
	}
	return processes[i]
}

// HasFailed reports whether a process has exited unexpectedly.
func (p *Playground) HasFailed(name string) bool {
	p.t.Helper()
	return p.Process(name).State == playground.Failed
}

// AwaitReady waits until a process reports that it is ready.
func (p *Playground) AwaitReady(name string) {
	p.t.Helper()
	url := "http://" + p.Process(name).Addresses["admin"] + "/readyz"
	ctx, cancel := context.WithTimeout(p.t.Context(), readyTime)
	defer cancel()
	wait.Within(ctx, p.t, name+" to be ready", func() (bool, error) {
		_, err := get(url, time.Second)
		return err == nil, err
	})
}

func get(url string, limit time.Duration) ([]byte, error) {
	resp, err := (&http.Client{Timeout: limit}).Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

// StatusJSON is what `chancery playground status --json` prints, for tests of the command line itself.
func (p *Playground) StatusJSON() []playground.Process {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), Binary(p.t), "playground", "status", "--json", "--data", p.dir)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	Must(p.t, err)
	var processes []playground.Process
	if err := json.Unmarshal(out, &processes); err != nil {
		p.t.Fatalf("%v in %s", err, out)
	}
	return processes
}
