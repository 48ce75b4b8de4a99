package rehearsal

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chancery.example/chancery.git/services/testkit"
)

// The services, by the names of their commands.
const (
	controller = "controllerd"
	storage    = "storaged"
	gateway    = "gateway"
)

// The ports of the chart's pods.
const (
	grpcPort           = "9090"
	operatorPort       = "9092"
	tenantPort         = "9094"
	adminPort          = "9644"
	registryPort       = "9681"
	tenantRegistryPort = "9682"
)

// podData is where a pod has its volumes.
const podData = "/var/lib/chancery"

// brokerPorts is the length of each range in broker.ports.
const brokerPorts = 4

// password is that of every user, and the store's.
const password = "rehearsal-secret"

type pod struct {
	service string
	index   int
}

func (p pod) String() string { return fmt.Sprintf("%s-%d", p.service, p.index) }

// kubernetes does for the chart's workloads what Kubernetes would, with processes in place of pods.
type kubernetes struct {
	machine
	store   *store
	haproxy *process
	// link leads to the storage node linkedNode.
	link    *testkit.Link
	release release

	mu sync.Mutex
	// addresses has a loopback address for each HOST:PORT of the chart.
	addresses map[string]string
	// ranges has the first port of each HOST/LISTENER.
	ranges  map[string]int
	running map[pod]*process
	// peaks has, for each service, the most resident bytes of any process that was stopped.
	peaks map[string]int64
	// crashes are the processes that have ended unasked.
	crashes []error
}

func newKubernetes(t testing.TB, m machine) *kubernetes {
	c := &kubernetes{machine: m, addresses: map[string]string{}, ranges: map[string]int{}, running: map[pod]*process{}, peaks: map[string]int64{}}
	mustRun(t, exec.Command(testkit.Binary(t), "certs", "--dir", c.secret("")))
	m.write(t, "etc/secrets/scram-users", "SCRAM-SHA-512=[name="+operator+",password="+password+"]\n")
	m.write(t, "etc/secrets/console-secret", strings.Repeat(password, 3))
	m.write(t, "etc/recovery/keys", strings.Repeat(password, 3))
	c.store = startStore(t, m)
	c.link = testkit.StartLink(t, c.address(t, pod{storage, linkedNode}.String(), grpcPort))
	c.startHAProxy(t)
	return c
}

func (c *kubernetes) secret(name string) string { return filepath.Join(c.data, "etc/secrets", name) }

func (c *kubernetes) disks() string { return filepath.Join(c.data, "disks") }

func (c *kubernetes) address(t testing.TB, host, port string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := net.JoinHostPort(host, port)
	if c.addresses[key] == "" {
		c.addresses[key] = testkit.FreeAddress(t)
	}
	return c.addresses[key]
}

// firstBrokerPort returns where a host's range for a listener begins on this machine.
func (c *kubernetes) firstBrokerPort(t testing.TB, host, listener string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := host + "/" + listener
	if c.ranges[key] == 0 {
		c.ranges[key] = testkit.FreePorts(t, brokerPorts)
	}
	return c.ranges[key]
}

// mapBrokerPorts moves a gateway's ranges to this machine's ports, and advertises those of HAProxy.
func (c *kubernetes) mapBrokerPorts(t testing.TB, p pod, properties string) string {
	return regexp.MustCompile(`(?m)^broker\.ports=.*`).ReplaceAllStringFunc(properties, func(line string) string {
		at := func(host string) string {
			return regexp.MustCompile(`[A-Z]+:\d+-\d+`).ReplaceAllStringFunc(line, func(entry string) string {
				listener, _, _ := strings.Cut(entry, ":")
				first := c.firstBrokerPort(t, host, listener)
				return fmt.Sprintf("%s:%d-%d", listener, first, first+brokerPorts-1)
			})
		}
		return at(p.String()) + "\nadvertised." + at(haproxyHost)
	})
}

func (c *kubernetes) adminURL(t testing.TB, p pod) string {
	return "http://" + c.address(t, p.String(), adminPort)
}

// properties returns the chart's settings for a pod, with this machine's paths and addresses.
func (c *kubernetes) properties(t testing.TB, p pod) string {
	text := c.mapBrokerPorts(t, p, c.release[p.service].properties)
	if p == (pod{storage, linkedNode}) {
		const key = "advertised.grpc.listeners="
		text = strings.Replace(text, key+"${env:POD_IP}:"+grpcPort, key+c.link.Address, 1)
	}
	text = strings.NewReplacer(
		"${env:POD_INDEX}", strconv.Itoa(p.index),
		"${env:POD_IP}", p.String(),
		".chancery-controller.default.svc.cluster.local", "",
		"chancery-controller", controller,
		"chancery.default.svc.cluster.local:"+operatorPort, c.front(t, operatorPort),
		"chancery.default.svc.cluster.local:"+registryPort, c.front(t, registryPort),
		"localhost:"+tenantPort, c.front(t, tenantPort),
		"localhost:"+registryPort, c.front(t, tenantRegistryPort),
		"/etc/chancery/secrets/service.pem", c.secret(p.service+".pem"),
		"/etc/chancery", filepath.Join(c.data, "etc"),
		podData, filepath.Join(c.disks(), p.String()),
	).Replace(text)
	return regexp.MustCompile(`[a-z]+-\d+:\d+`).ReplaceAllStringFunc(text, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		return c.address(t, host, port)
	})
}

// command returns a pod's command, or one of its subcommands.
func (c *kubernetes) command(t testing.TB, p pod, subcommand ...string) *exec.Cmd {
	config := c.write(t, "etc/"+p.String()+".properties", c.properties(t, p))
	args := slices.Concat([]string{p.service}, subcommand, []string{"--config", config})
	cmd := exec.Command(c.release[p.service].binary, args...)
	// Like a pod, it gets a part of the machine.
	cmd.Env = append(c.store.environment(), fmt.Sprint("GOMAXPROCS=", max(runtime.NumCPU()/2, 1)))
	if dir, isOnVolume := strings.CutPrefix(c.release[p.service].tempDir, podData); isOnVolume {
		cmd.Env = append(cmd.Env, "TMPDIR="+filepath.Join(c.disks(), p.String(), dir))
	}
	return cmd
}

// startPod returns when the pod is ready.
func (c *kubernetes) startPod(t testing.TB, p pod) {
	started := c.start(t, p.String(), c.command(t, p), nil)
	c.mu.Lock()
	c.running[p] = started
	c.mu.Unlock()
	started.awaitHealthy(t, c.adminURL(t, p)+c.release[p.service].readyPath)
}

// addPod starts another pod of a service, with the lowest free index.
func (c *kubernetes) addPod(t testing.TB, service string) pod {
	added := pod{service, 0}
	for slices.Contains(c.pods(service), added) {
		added.index++
	}
	c.startPod(t, added)
	return added
}

// remove returns a pod's process, which the caller must end.
func (c *kubernetes) remove(p pod) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	removed := c.running[p]
	delete(c.running, p)
	c.peaks[p.service] = max(c.peaks[p.service], removed.peakBytes())
	if err := removed.ended(); err != nil {
		c.crashes = append(c.crashes, err)
	}
	return removed
}

func (c *kubernetes) stopPod(t testing.TB, p pod) { c.remove(p).stop(t, syscall.SIGTERM) }

func (c *kubernetes) services() []string { return slices.Sorted(maps.Keys(c.release)) }

// pods returns the running pods of some services.
func (c *kubernetes) pods(services ...string) []pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.SortedFunc(maps.Keys(c.running), func(a, b pod) int { return strings.Compare(a.String(), b.String()) })
	return slices.DeleteFunc(all, func(p pod) bool { return !slices.Contains(services, p.service) })
}

// install starts all pods of the release, and returns when clients reach them.
func (c *kubernetes) install(t testing.TB) {
	var pods []pod
	for service, w := range c.release {
		for index := range w.replicas {
			pods = append(pods, pod{service, index})
		}
	}
	together(t, pods, c.startPod)
	c.awaitHAProxy(t)
}

// roll replaces a service's pods one by one. A Deployment starts the new pod first, and a StatefulSet stops the old one first.
func (c *kubernetes) roll(t testing.TB, service string) {
	for _, p := range slices.Backward(c.pods(service)) {
		if c.release[service].stateful {
			c.stopPod(t, p)
			c.startPod(t, p)
		} else {
			c.addPod(t, service)
			c.stopPod(t, p)
		}
	}
}

func (c *kubernetes) killAll(t testing.TB) {
	together(t, c.pods(c.services()...), func(_ testing.TB, p pod) { c.remove(p).kill() })
}

// total adds up a metric without labels over the pods of a service.
func (c *kubernetes) total(t testing.TB, service, metric string) (sum int) {
	for _, p := range c.pods(service) {
		page, err := call(http.MethodGet, c.adminURL(t, p)+"/metrics", nil)
		testkit.Must(t, err)
		_, rest, _ := strings.Cut(string(page), "\n"+metric+" ")
		var count int
		_, err = fmt.Sscan(rest, &count)
		testkit.Must(t, err)
		sum += count
	}
	return sum
}
