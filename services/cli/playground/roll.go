package playground

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// RollOptions describe a rolling restart.
type RollOptions struct {
	// Names are the processes to restart, in order; empty means all that are running.
	Names []string
	// Binary is the program that they run from now on; empty keeps theirs.
	Binary string
	// Timeout bounds the restart of each process.
	Timeout time.Duration
	// GatewayPause precedes the restart of each gateway. A client that has just refreshed its metadata will not do so again for some
	// time, 5 s in franz-go, and stalls if a gateway of release 0.1 leaves meanwhile.
	GatewayPause time.Duration
}

// Roll restarts processes one at a time, each when the previous one is ready and in sync. It stops at the first failure.
func Roll(ctx context.Context, dir string, o RollOptions, out io.Writer) error {
	processes, err := Status(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range o.Names {
		if !slices.ContainsFunc(processes, func(p Process) bool { return p.Name == name }) {
			return fmt.Errorf("no process is called %q; 'chancery playground status' lists them", name)
		}
	}
	if len(o.Names) == 0 {
		for _, p := range processes {
			if p.State == Running {
				o.Names = append(o.Names, p.Name)
			}
		}
	}
	if o.Binary != "" {
		o.Binary, err = filepath.Abs(o.Binary)
		if err != nil {
			return err
		}
		if text, err := exec.CommandContext(ctx, o.Binary, "version").Output(); err != nil || !bytes.HasPrefix(text, []byte("chancery ")) {
			return errors.Join(fmt.Errorf("--binary %s is not a chancery binary that runs here", o.Binary), err)
		}
	}
	for _, name := range o.Names {
		if slices.ContainsFunc(processes, func(p Process) bool { return p.Name == name && p.Service == serviceGateway }) {
			select {
			case <-time.After(o.GatewayPause):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		begin := time.Now()
		query := url.Values{"name": {name}, "binary": {o.Binary}, "timeout": {o.Timeout.String()}}
		if err := ask(ctx, dir, http.MethodPost, "restart?"+query.Encode(), nil); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s restarted in %s\n", name, time.Since(begin).Round(time.Millisecond))
	}
	return nil
}

// restart is the supervisor's side of one step of Roll. It finishes the step even if the caller is interrupted.
func (s *supervisor) restart(ctx context.Context, query url.Values) error {
	c, err := s.find(query.Get("name"))
	if err != nil {
		return err
	}
	timeout, err := time.ParseDuration(query.Get("timeout"))
	if err != nil || timeout <= 0 {
		return fmt.Errorf("--timeout %s: expected a positive duration, such as 2m", query.Get("timeout"))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if c.info().PID != 0 {
		if err := c.end(ctx, syscall.SIGTERM, Stopped); err != nil {
			return err
		}
	}
	c.mu.Lock()
	binary := cmp.Or(query.Get("binary"), c.binary)
	c.binary = binary
	c.mu.Unlock()
	if err := c.dropUnknownKeys(ctx, binary); err != nil {
		return err
	}
	if err := c.start(); err != nil {
		return err
	}
	return c.await(ctx, func(ctx context.Context) error { return s.inSync(ctx, c) })
}

// inSync probes /readyz/replicas. For a release without that route it asks all leaders for under-replicated partitions.
func (s *supervisor) inSync(ctx context.Context, c *child) error {
	if got, err := c.get(ctx, "/readyz/replicas"); got.status != http.StatusNotFound {
		return err
	}
	if err := c.ready(ctx); err != nil || c.plan.service != serviceStorage {
		return err
	}
	for _, node := range s.all() {
		if node.plan.service != serviceStorage || node.info().State != Running {
			continue
		}
		metrics, err := node.get(ctx, "/metrics")
		if !strings.Contains(string(metrics.body), "\nchancery_storage_under_replicated_partitions 0\n") {
			return cmp.Or(err, fmt.Errorf("%s leads under-replicated partitions", node.plan.name))
		}
	}
	return nil
}

const (
	consoleKey     = "console.listeners"
	registryKey    = "schema.registry.listeners"
	brokerPortsKey = "broker.ports"
)

// dropUnknownKeys takes the console, the schema registry and the brokers' ports, which the playground turns on by itself, out of the
// settings of a release that lacks them and would refuse to start.
func (c *child) dropUnknownKeys(ctx context.Context, binary string) error {
	for _, key := range []string{consoleKey, registryKey, brokerPortsKey} {
		value := c.plan.properties[key]
		if value == "" || value != "auto" && key != brokerPortsKey {
			continue
		}
		// Without the other settings, every release exits with an error.
		out, _ := exec.CommandContext(ctx, binary, c.plan.service, "--set", key+"=auto").CombinedOutput()
		if !bytes.Contains(out, []byte("unknown key")) {
			continue
		}
		text, err := os.ReadFile(c.configPath)
		if err != nil {
			return err
		}
		if err := os.WriteFile(c.configPath, bytes.Replace(text, []byte(key+"="+value+"\n"), nil, 1), 0o600); err != nil {
			return err
		}
	}
	return nil
}
