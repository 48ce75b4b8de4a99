package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/testkit/ports"
)

// cluster is what is measured: where clients go, and the processes whose use counts.
type cluster struct {
	shape     string
	bootstrap []string
	pids      []int
	// server is the process to end after the measurement; nil for a cluster that was given.
	server *exec.Cmd
}

// usage is what processes have used: CPU time since their start, resident memory now.
type usage struct {
	cpuSeconds float64
	rssMiB     float64
	// privateMiB leaves out the binary's pages, which all processes share.
	privateMiB float64
}

// clockTicksPerSecond is the unit of the times in /proc, which is fixed for programs.
const clockTicksPerSecond = 100

func (c *cluster) usage() usage {
	var u usage
	for _, pid := range c.pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		if stat, err := os.ReadFile(filepath.Join(dir, "stat")); err == nil {
			// The fields after the name in brackets, which may hold spaces: state is the first.
			f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
			for _, i := range []int{11, 12} {
				ticks, _ := strconv.ParseFloat(f[i], 64)
				u.cpuSeconds += ticks / clockTicksPerSecond
			}
		}
		if status, err := os.ReadFile(filepath.Join(dir, "status")); err == nil {
			for line := range strings.Lines(string(status)) {
				var name string
				var kib float64
				_, _ = fmt.Sscan(line, &name, &kib) // Lines without a number are of no interest.
				switch name {
				case "VmRSS:":
					u.rssMiB += kib / 1024
				case "RssAnon:":
					u.privateMiB += kib / 1024
				}
			}
		}
	}
	return u
}

// givenCluster is one that runs already, with comma-separated addresses and process ids.
func givenCluster(shape, bootstrap, pids string) (*cluster, error) {
	c := &cluster{shape: shape, bootstrap: strings.Split(bootstrap, ",")}
	for s := range strings.SplitSeq(pids, ",") {
		if s = strings.TrimSpace(s); s == "" {
			continue
		}
		pid, err := strconv.Atoi(s)
		if err != nil {
			return nil, fmt.Errorf("%q is no process id", s)
		}
		c.pids = append(c.pids, pid)
	}
	return c, nil
}

const (
	// allShapes are the clusters that the program can start from the binary.
	allShapes   = "floor,all,split,replicated"
	kafkaShape  = "kafka"
	besideShape = "beside"

	startTimeout = time.Minute
)

// benchSettings make retention keep up with the load, in Chancery and Apache Kafka alike.
var benchSettings = []string{"log.retention.check.interval.ms=300", "log.initial.task.delay.ms=0", "group.initial.rebalance.delay.ms=0"}

// splitPorts is more than the largest playground needs.
const splitPorts = 40

// startCluster starts the binary in a shape and waits until it says where Kafka clients go.
func startCluster(ctx context.Context, o options, shape, dir string) (*cluster, error) {
	port, err := ports.FreeRun(splitPorts)
	if err != nil {
		return nil, err
	}
	c := &cluster{shape: shape}
	binary, args := o.binary, []string{"--data", dir}
	// Processes on separate hosts cannot pass files, so these must not either.
	for _, s := range slices.Concat(benchSettings, []string{"fetch.file.passing.enable=false"}, o.settings) {
		args = append(args, "--set", s)
	}
	playground := []string{"playground", "--gateways", "1", "--controllers", "1", "--coordinators", "1", "--tiering", "0", "--base-port", strconv.Itoa(port)}
	switch shape {
	case "floor":
		if binary, err = os.Executable(); err != nil {
			return nil, err
		}
		args = []string{"--serve-floor", dir}
	case "all":
		args = append([]string{"all", "--kafka-listen", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), "--set", "admin.listeners=127.0.0.1:0"}, args...)
	case "split":
		args = slices.Concat(playground, []string{"--storage", "1"}, args)
	case "replicated":
		args = slices.Concat(playground, []string{"--storage", "3", "--set", "default.replication.factor=3", "--set", "min.insync.replicas=2"}, args)
	default:
		return nil, fmt.Errorf("unknown shape %q; want one of %s", shape, allShapes)
	}
	c.server = exec.CommandContext(ctx, binary, args...)
	c.server.Cancel = func() error { return c.server.Process.Signal(syscall.SIGTERM) }
	c.server.Stderr = os.Stderr
	out, err := c.server.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.server.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if c.bootstrap = addressesIn(lines.Text()); len(c.bootstrap) > 0 {
			break
		}
	}
	if len(c.bootstrap) == 0 {
		return nil, fmt.Errorf("%s %s ended before it was ready: %w", binary, strings.Join(args, " "), c.server.Wait())
	}
	go func() {
		for lines.Scan() { // Drained, so that the server never blocks on its output.
		}
	}()
	c.pids = []int{c.server.Process.Pid}
	if args[0] == "playground" {
		c.pids, err = playgroundPids(ctx, binary, dir)
	}
	return c, err
}

// addressesIn finds the Kafka addresses in the line that a server prints when it is ready: what follows "Kafka on".
func addressesIn(line string) []string {
	_, rest, ok := strings.Cut(line, "Kafka on ")
	if !ok {
		return nil
	}
	list, _, _ := strings.Cut(rest, " ")
	return strings.Split(strings.TrimRight(list, ",;."), ",")
}

func playgroundPids(ctx context.Context, binary, dir string) ([]int, error) {
	out, err := exec.CommandContext(ctx, binary, "playground", "status", "--json", "--data", dir).Output()
	if err != nil {
		return nil, fmt.Errorf("playground status: %w", err)
	}
	var processes []struct {
		Pid int `json:"pid"`
	}
	if err := json.Unmarshal(out, &processes); err != nil {
		return nil, fmt.Errorf("playground status: %w", err)
	}
	var pids []int
	for _, p := range processes {
		pids = append(pids, p.Pid)
	}
	return pids, nil
}

// stop ends the server and waits for it.
func (c *cluster) stop() error {
	if c.server == nil {
		return nil
	}
	if err := c.server.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- c.server.Wait() }()
	select {
	case err := <-ended:
		if c.server.ProcessState.ExitCode() == 128+int(syscall.SIGTERM) { // A JVM's orderly end.
			return nil
		}
		return err
	case <-time.After(30 * time.Second):
		return c.server.Process.Kill()
	}
}
