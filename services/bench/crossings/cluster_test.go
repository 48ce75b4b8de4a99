package crossings

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	zones      = 3
	partitions = 12
)

// realStore takes 150 ms for a PUT and 100 ms for a GET on average, and then moves 90 MB/s.
var realStore = s3.Latency{FirstByte: 90 * time.Millisecond, Spread: 10 * time.Millisecond, Write: 50 * time.Millisecond, BytesPerSecond: 90 << 20}

// threeZones has one process of each service in each of three zones, with default settings apart from those for the store.
type threeZones struct {
	*testkit.Cluster
	*testkit.Playground
	store *s3.Simulated
}

// start runs the binary under test, or the one that CHANCERY_RELEASED_BINARY names.
func start(t testing.TB, latency s3.Latency) *threeZones {
	_, err := exec.LookPath("ss")
	need.Met(t, "ss from iproute2", err)
	c := &threeZones{store: s3.NewSimulated(t, latency)}
	c.Playground = testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Zones: zones, Coordinators: zones, Tiering: zones, NoNodePorts: true, Binary: os.Getenv("CHANCERY_RELEASED_BINARY"),
		Properties: map[string]string{
			"min.insync.replicas": "2", "fetch.file.passing.enable": "false",
			"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "s3",
			"rsm.config.bucket": "bucket", "rsm.config.endpoint": c.store.Endpoint, "rsm.config.region": s3.Region,
			"rsm.config.access.key": "a", "rsm.config.secret.key": "b",
			"remote.log.manager.task.interval.ms": "500", "log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "6",
		},
	})
	c.Cluster = testkit.Connect(t, c.ZoneBootstrap("a"), c.clientOptions("a", access{})...)
	return c
}

// access is how a client reaches the cluster. The zero value is the chart's way: one address that leads to the client's own zone,
// and no client setting.
type access struct {
	// direct shows the client every gateway's own address.
	direct bool
	// rack sets client.rack.
	rack bool
	// old makes it a client that names no node in its requests.
	old bool
	// folded makes it an old client that also takes nodes with one address for the same node, such as KafkaJS.
	folded bool
}

func (c *threeZones) clientOptions(zone string, a access) (opts []kgo.Opt) {
	seeds := c.ZoneBootstrap(zone)
	if a.direct {
		seeds = c.Bootstrap
	}
	var dialer net.Dialer
	for host, hostZone := range clientHosts {
		if hostZone == zone {
			dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(host)}
		}
	}
	opts = append(opts, kgo.SeedBrokers(seeds...), kgo.Dialer(dialer.DialContext), kgo.ClientID("client-"+zone))
	if a.rack {
		opts = append(opts, kgo.Rack(zone))
	}
	if a.old || a.folded {
		opts = append(opts, kgo.MaxVersions(kversion.V3_6_0()))
	}
	if a.folded {
		opts = append(opts, kgo.SoftwareNameAndVersion("librdkafka", "2.3.0"))
	}
	return opts
}

func (c *threeZones) client(t testing.TB, zone string, a access, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(opts, c.clientOptions(zone, a)...)...)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// eachZone opens a client in every zone. The caller closes them.
func (c *threeZones) eachZone(t testing.TB, a access, opts ...kgo.Opt) (clients []*kgo.Client, closeAll func()) {
	for _, zone := range []string{"a", "b", "c"} {
		clients = append(clients, c.client(t, zone, a, opts...))
	}
	return clients, func() {
		for _, client := range clients {
			client.Close()
		}
	}
}

// awaitOffsets waits until an offset of every partition has reached what is wanted of it.
func awaitOffsets(t testing.TB, what string, list func() (kadm.ListedOffsets, error), want func(partition int32) int64) {
	t.Helper()
	wait.Until(t, what, func() error {
		offsets, err := list()
		offsets.Each(func(o kadm.ListedOffset) {
			if o.Err != nil || o.Offset < want(o.Partition) {
				err = fmt.Errorf("partition %d is at %d (error %w), want %d", o.Partition, o.Offset, o.Err, want(o.Partition))
			}
		})
		return err
	})
}

// crossings returns how many bytes cross between zones for each byte that the work says it has handled.
func (c *threeZones) crossings(t testing.TB, work func() (bytes int64)) float64 {
	t.Helper()
	zoneOfPID := map[int]string{}
	for _, p := range c.Processes() {
		zoneOfPID[p.PID] = p.Zone
	}
	before := readSockets(t)
	bytes := work()
	return float64(crossedSince(t, before, zoneOfPID)) / float64(bytes)
}
