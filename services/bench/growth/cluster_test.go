package growth

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const timeout = 2 * time.Minute

var ok = testkit.Must

// measured knows its processes, to measure them.
type measured struct {
	*testkit.Cluster
	t       testing.TB
	address string
	pids    []int
}

func connect(t testing.TB, address string) *measured {
	c := testkit.Connect(t, []string{address},
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond))
	c.AdminClient.SetTimeoutMillis(int32(timeout.Milliseconds()))
	return &measured{Cluster: c, t: t, address: address}
}

// single is `chancery all` as a process of its own.
type single struct {
	*measured
	dir, adminAddress string
	cmd               *exec.Cmd
	// flags are further arguments, and binary is empty for the one under test.
	flags  []string
	binary string
}

func startSingle(t testing.TB) *single { return startProgram(t, "") }

func startProgram(t testing.TB, binary string, flags ...string) *single {
	s := &single{measured: connect(t, testkit.FreeAddress(t)), dir: t.TempDir(), adminAddress: testkit.FreeAddress(t), flags: flags, binary: binary}
	s.start()
	t.Cleanup(func() { s.stop(syscall.SIGKILL) })
	return s
}

func (s *single) launch() {
	binary := s.binary
	if binary == "" {
		binary = testkit.Binary(s.t)
	}
	s.cmd = exec.Command(binary, "all", "--data", s.dir, "--kafka-listen", s.address, "--set", "admin.listeners="+s.adminAddress)
	s.cmd.Args = append(s.cmd.Args, s.flags...)
	ok(s.t, s.cmd.Start())
	s.pids = []int{s.cmd.Process.Pid}
}

func (s *single) start() {
	s.launch()
	wait.For(s.t, "the broker to be ready", func() bool {
		resp, err := http.Get("http://" + s.adminAddress + "/readyz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

func (s *single) stop(signal os.Signal) error {
	s.cmd.Process.Signal(signal)
	return s.cmd.Wait()
}

func startSplit(t testing.TB) *measured {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1})
	c := connect(t, p.Bootstrap[0])
	for _, process := range p.Processes() {
		c.pids = append(c.pids, process.PID)
	}
	return c
}

type partition struct {
	topic   string
	topicID [16]byte
	index   int32
}

// create creates topics named t0, t1 and so on.
func (c *measured) create(topics, partitions int, replicas int16) []partition {
	return c.createUnder("", topics, partitions, replicas)
}

// createUnder is create with a prefix for the names.
func (c *measured) createUnder(prefix string, topics, partitions int, replicas int16) (all []partition) {
	for next := 0; next < topics; {
		var names []string
		for ; next < topics && len(names)*partitions < 2000; next++ {
			names = append(names, fmt.Sprint(prefix, "t", next))
		}
		created, err := c.AdminClient.CreateTopics(c.t.Context(), int32(partitions), replicas, nil, names...)
		ok(c.t, err)
		ok(c.t, created.Error())
		for _, name := range names {
			for i := range int32(partitions) {
				all = append(all, partition{name, created[name].ID, i})
			}
		}
	}
	return all
}

// stat sums a field of /proc/PID/stat, numbered as in proc(5), over the cluster's processes.
func (c *measured) stat(field int) (sum float64) {
	for _, pid := range c.pids {
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		ok(c.t, err)
		value, err := strconv.ParseFloat(strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))[field-3], 64)
		ok(c.t, err)
		sum += value
	}
	return sum
}

func (c *measured) cpuSeconds() float64  { return (c.stat(14) + c.stat(15)) / 100 }
func (c *measured) residentMiB() float64 { return c.stat(24) * float64(os.Getpagesize()) / (1 << 20) }
