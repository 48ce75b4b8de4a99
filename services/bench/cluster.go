package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/testkit/ports"
)

const (
	loopback     = "127.0.0.1"
	startTimeout = 2 * time.Minute
	stopTimeout  = 30 * time.Second
)

// deployment is what is measured: where clients go, and the processes whose use counts.
type deployment struct {
	shape
	target
	pids []int
	// machines has the machine that each of them stands on, if the shape has several. balancer is the pid of HAProxy, or 0.
	machines map[int]string
	balancer int
	// admins are the admin addresses of Chancery's processes by name. adminTLS is nil for an open cluster.
	admins   map[string]string
	adminTLS *tls.Config

	// What stop ends and removes.
	servers  []*exec.Cmd
	cleanUps []func()
	dir      string
}

// spawn starts a process of the cluster.
func (c *deployment) spawn(server *exec.Cmd) error {
	if err := server.Start(); err != nil {
		return err
	}
	c.servers = append(c.servers, server)
	c.pids = append(c.pids, server.Process.Pid)
	return nil
}

// spawnOn is spawn for a shape with machines.
func (c *deployment) spawnOn(machine string, server *exec.Cmd) error {
	if err := c.spawn(server); err != nil {
		return err
	}
	c.machines[server.Process.Pid] = machine
	return nil
}

// spawnAndWait starts a process, and returns the Kafka addresses that it prints when it is ready.
func (c *deployment) spawnAndWait(ctx context.Context, binary string, args ...string) ([]string, error) {
	server := exec.CommandContext(ctx, binary, args...)
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGTERM) }
	server.Stderr = os.Stderr
	out, err := server.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.spawn(server); err != nil {
		return nil, err
	}
	defer time.AfterFunc(startTimeout, func() { _ = server.Cancel() }).Stop()
	return ports.Announced(out)
}

// stop ends the servers, the last one first, and removes their data.
func (c *deployment) stop() (err error) {
	if c.client != nil {
		c.client.Close()
	}
	for _, server := range slices.Backward(c.servers) {
		if failure := stopServer(server); failure != nil {
			err = errors.Join(err, fmt.Errorf("stop %s: %w", c.name, failure))
		}
	}
	for _, cleanUp := range c.cleanUps {
		cleanUp()
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// startAll returns the clusters that have started, also if others have not.
func startAll(ctx context.Context, o options, shapes []shape, dir string, settings []string) (clusters []*deployment, err error) {
	for _, s := range shapes {
		c, failure := s.start(ctx, o, dir, settings)
		err = errors.Join(err, failure)
		if failure == nil {
			clusters = append(clusters, c)
		}
	}
	return clusters, err
}

func stopAll(clusters []*deployment) error {
	failures := make([]error, len(clusters))
	var stops sync.WaitGroup
	for i, c := range clusters {
		stops.Go(func() { failures[i] = c.stop() })
	}
	stops.Wait()
	return errors.Join(failures...)
}

func stopServer(server *exec.Cmd) error {
	if err := server.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	kill := time.AfterFunc(stopTimeout, func() { _ = server.Process.Kill() })
	err := server.Wait()
	if !kill.Stop() || server.ProcessState.ExitCode() == 128+int(syscall.SIGTERM) { // The latter is a JVM's orderly end.
		return nil
	}
	return err
}
