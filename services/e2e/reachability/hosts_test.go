//go:build links && linux

package reachability_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// host is a network namespace with one process.
type host struct {
	// name is the process as findings call it, such as "node 1".
	name, service string
	id            int
	ip            string
	// holder keeps the namespace alive.
	holder *exec.Cmd
}

// bridgedHosts is hosts on a bridge. The test itself is the host with the first address.
type bridgedHosts struct {
	t           *testing.T
	dir, bridge string
	subnet      string
	hosts       []*host
	// bootstrap are the addresses that clients are given.
	bootstrap []string
}

// services are the processes of a cluster; the ids of each kind start above its base.
var services = []struct {
	service, name string
	base, count   int
}{
	{"controllerd", "controller", 100, 3}, {"storaged", "node", 0, 3}, {"coordinatord", "coordinator", 20, 2},
	{"tiering", "tiering instance", 30, 2}, {"gateway", "gateway", 10, 2},
}

// startCluster runs a cluster with default timeouts and without node.ports. Its number must be unique among those that run.
func startCluster(t *testing.T, number int, oneAddress, tiered bool) *bridgedHosts {
	c := &bridgedHosts{t: t, dir: t.TempDir(), bridge: fmt.Sprint("bridge", number), subnet: fmt.Sprintf("10.77.%d.", number)}
	c.run(nil, "ip", "link", "add", c.bridge, "type", "bridge")
	c.run(nil, "ip", "address", "add", c.subnet+"1/24", "dev", c.bridge)
	c.run(nil, "ip", "link", "set", c.bridge, "up")
	c.run(nil, "ip", "link", "set", "lo", "up")
	for _, s := range services {
		for i := 1; i <= s.count && (tiered || s.service != "tiering"); i++ {
			c.addHost(&host{name: fmt.Sprint(s.name, " ", s.base+i), service: s.service, id: s.base + i})
		}
	}
	for _, g := range c.all("gateway") {
		c.bootstrap = append(c.bootstrap, g.ip+":9092")
	}
	if oneAddress {
		c.bootstrap = []string{c.startBalancer()}
	}
	if os.Getenv(testkit.SecureEnv) != "" {
		c.run(nil, testkit.Binary(t), "certs", "--dir", filepath.Join(c.dir, "certs"))
	}
	for _, h := range c.hosts {
		c.start(h, c.properties(h, oneAddress, tiered))
	}
	for _, h := range c.hosts {
		wait.Until(t, h.name+" to be ready", func() error {
			_, err := get(t.Context(), h, "/readyz")
			return err
		})
	}
	return c
}

func (c *bridgedHosts) addHost(h *host) {
	h.ip = c.subnet + strconv.Itoa(10+len(c.hosts))
	h.holder = exec.Command("sleep", "infinity")
	h.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	c.background(h.holder)
	outer := fmt.Sprintf("%s-%d", c.bridge, len(c.hosts))
	c.run(nil, "ip", "link", "add", outer, "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(h.holder.Process.Pid))
	c.run(nil, "ip", "link", "set", outer, "master", c.bridge, "up")
	c.run(h, "sh", "-c", "ip address add "+h.ip+"/24 dev eth0 && ip link set eth0 up && ip link set lo up")
	c.hosts = append(c.hosts, h)
}

func (c *bridgedHosts) properties(h *host, oneAddress, tiered bool) []string {
	var controllers, voters []string
	for _, v := range c.all("controllerd") {
		controllers = append(controllers, v.ip+":9090")
		voters = append(voters, fmt.Sprintf("%d@%s:9093", v.id, v.ip))
	}
	data := filepath.Join(c.dir, strconv.Itoa(h.id))
	set := []string{
		fmt.Sprint("node.id=", h.id), "admin.listeners=" + h.ip + ":9644", "controller.quorum.bootstrap.servers=" + strings.Join(controllers, ","),
		"default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6",
	}
	switch h.service {
	case "controllerd":
		set = append(set, "controller.quorum.voters="+strings.Join(voters, ","), "metadata.log.dir="+data)
	case "storaged":
		set = append(set, "log.dirs="+data, "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0")
	case "gateway":
		set = append(set, "listeners=PLAINTEXT://"+h.ip+":9092", "console.listeners=")
		if oneAddress {
			set = append(set, "advertised.listeners=PLAINTEXT://"+c.bootstrap[0])
		}
	}
	if h.service != "gateway" {
		set = append(set, "grpc.listeners="+h.ip+":9090")
	}
	if tiered {
		set = append(set, "remote.log.storage.system.enable=true", "remote.log.storage.manager.class.name=dir",
			"rsm.config.dir.path="+filepath.Join(c.dir, "store"), "remote.log.manager.task.interval.ms=500",
			"rlmm.config.remote.log.metadata.topic.num.partitions=6")
	}
	if os.Getenv(testkit.SecureEnv) != "" {
		set = append(set, "cluster.ssl.keystore.location="+filepath.Join(c.dir, "certs", h.service+".pem"),
			"cluster.ssl.truststore.location="+filepath.Join(c.dir, "certs", "ca.pem"))
	}
	return set
}

func (c *bridgedHosts) start(h *host, properties []string) {
	args := []string{testkit.Binary(c.t), h.service}
	for _, p := range properties {
		args = append(args, "--set", p)
	}
	log, err := os.Create(c.logPath(h))
	if err != nil {
		c.t.Fatal(err)
	}
	defer log.Close()
	cmd := command(h, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	c.background(cmd)
	c.t.Cleanup(func() {
		if c.t.Failed() {
			lines := slices.DeleteFunc(strings.Split(c.log(h), "\n"), func(line string) bool { return !strings.Contains(line, "level=WARN") })
			c.t.Logf("warnings of %s:\n%s", h.name, strings.Join(lines[:min(len(lines), 12)], "\n"))
		}
	})
}

func (c *bridgedHosts) logPath(h *host) string { return filepath.Join(c.dir, fmt.Sprint(h.id, ".log")) }

func (c *bridgedHosts) log(h *host) string {
	text, err := os.ReadFile(c.logPath(h))
	if err != nil {
		c.t.Error(err)
	}
	return string(text)
}

// background runs a program until the test ends.
func (c *bridgedHosts) background(cmd *exec.Cmd) {
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()         // It reports the kill.
	})
}

// command runs on a host, or beside the test if that is nil.
func command(h *host, args ...string) *exec.Cmd {
	if h != nil {
		args = append([]string{"nsenter", "--net", "--target", strconv.Itoa(h.holder.Process.Pid)}, args...)
	}
	return exec.Command(args[0], args[1:]...)
}

func (c *bridgedHosts) run(h *host, args ...string) {
	c.t.Helper()
	if out, err := command(h, args...).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (c *bridgedHosts) all(service string) []*host {
	return slices.DeleteFunc(slices.Clone(c.hosts), func(h *host) bool { return h.service != service })
}

// drop makes the packets from one host to another vanish, by sending them to a hardware address that nobody has.
func (c *bridgedHosts) drop(from, to *host) (mend func()) {
	c.run(from, "ip", "neighbor", "replace", to.ip, "lladdr", "02:00:00:00:00:01", "dev", "eth0", "nud", "permanent")
	return func() { c.run(from, "ip", "neighbor", "delete", to.ip, "dev", "eth0") }
}

// get returns the text of an admin route, and an error unless the status is 200.
func get(ctx context.Context, h *host, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.ip+":9644"+path, http.NoBody)
	if err != nil {
		return "", err
	}
	req.Close = true
	resp, err := (&http.Transport{}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}
