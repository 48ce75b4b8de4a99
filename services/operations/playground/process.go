package playground

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// State is the state of a playground process.
type State string

// The states. A process is stopped or killed on request, and failed if it exited with an error.
const (
	Running State = "running"
	Stopped State = "stopped"
	Killed  State = "killed"
	Paused  State = "paused"
	Failed  State = "failed"
)

// Process is the status of a process.
type Process struct {
	Name    string `json:"name"`
	Service string `json:"service"`
	// Zone is the process's broker.rack, if the playground has zones.
	Zone string `json:"zone,omitempty"`
	// Pool is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// PID is 0 while the process is not running.
	PID int `json:"pid"`
	// Addresses are where the process listens, by purpose: kafka, kafka-zone, kafka-tenants, grpc, quorum, admin.
	Addresses map[string]string `json:"addresses"`
	State     State             `json:"state"`
}

// child is one process across restarts.
type child struct {
	plan       processPlan
	binary     string
	configPath string
	logPath    string
	// changed is called after each change of the state, without the lock.
	changed func()

	mu    sync.Mutex
	state State
	cmd   *exec.Cmd
	// exited is closed when the current run has exited; nil before the first.
	exited chan struct{}
}

// newChild creates a process's directory and writes its properties.
func (s *supervisor) newChild(p processPlan) (*child, error) {
	logPath := filepath.Join(p.dir, p.service+".log")
	c := &child{plan: p, binary: s.config.Binary, configPath: p.configPath(), logPath: logPath, changed: s.save, state: Stopped}
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return nil, err
	}
	return c, os.WriteFile(c.configPath, encodeProperties(p.properties), 0o600)
}

func (c *child) info() Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := Process{Name: c.plan.name, Service: c.plan.service, Zone: c.plan.zone, Pool: c.plan.pool, Addresses: c.plan.addresses, State: c.state}
	if c.runsLocked() {
		p.PID = c.cmd.Process.Pid
	}
	return p
}

func (c *child) runsLocked() bool { return c.state == Running || c.state == Paused }

// start runs the process with its existing data.
func (c *child) start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runsLocked() {
		return fmt.Errorf("%s is %s already", c.plan.name, c.state)
	}
	if c.exited != nil && !isClosed(c.exited) {
		return fmt.Errorf("%s is still stopping", c.plan.name)
	}
	log, err := os.OpenFile(c.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // The child has its own copy.
	cmd := exec.Command(c.binary, c.plan.service, "--config", c.configPath)
	cmd.Stdout = log
	cmd.Stderr = log
	tieToParent(cmd)
	started := make(chan error)
	exited := make(chan struct{})
	go c.run(cmd, started, exited)
	if err := <-started; err != nil {
		return fmt.Errorf("start %s: %w", c.plan.name, err)
	}
	c.cmd = cmd
	c.exited = exited
	c.state = Running
	go c.changed()
	return nil
}

// run starts the process and records its exit. If it was asked to stop, its state is already set.
func (c *child) run(cmd *exec.Cmd, started chan<- error, exited chan struct{}) {
	// The kernel ties a child's lifetime to the thread that started it, not to the process, so that thread must outlive the child.
	runtime.LockOSThread()
	err := cmd.Start()
	started <- err
	if err != nil {
		return
	}
	state := Failed
	if cmd.Wait() == nil {
		state = Stopped // Such as a controller that was removed from the quorum.
	}
	c.mu.Lock()
	if c.runsLocked() {
		c.state = state
	}
	c.mu.Unlock()
	close(exited)
	c.changed()
}

// end sends a terminating signal and waits for the exit.
func (c *child) end(ctx context.Context, signal syscall.Signal, state State) error {
	c.mu.Lock()
	if c.exited == nil || !c.runsLocked() && isClosed(c.exited) {
		defer c.mu.Unlock()
		return fmt.Errorf("%s does not run: it is %s", c.plan.name, c.state)
	}
	paused := c.state == Paused
	process := c.cmd.Process
	exited := c.exited
	c.state = state
	c.mu.Unlock()
	if paused && signal != syscall.SIGKILL {
		// A paused process sees no signal before it is resumed.
		_ = process.Signal(syscall.SIGCONT)
	}
	_ = process.Signal(signal) // An error means that it has just exited, which is the goal.
	select {
	case <-exited:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s (process %d) has not exited yet: %w", c.plan.name, process.Pid, ctx.Err())
	}
}

// signal sends a signal that takes the process from one state to another.
func (c *child) signal(from State, signal syscall.Signal, to State) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state != from {
		return fmt.Errorf("%s is %s, not %s", c.plan.name, c.state, from)
	}
	if err := c.cmd.Process.Signal(signal); err != nil {
		return fmt.Errorf("%s: %w", c.plan.name, err)
	}
	c.state = to
	go c.changed()
	return nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
