//go:build linux

package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
)

// narrowRate is the bytes per second of each bottleneck. It is so low that the machine's own speed does not matter.
const narrowRate = 8_000_000

// BenchmarkFairShares lets three tenants compete for each bottleneck, without quotas. In Apache Kafka they are three sets of clients.
func BenchmarkFairShares(b *testing.B) {
	b.Run("kafka", kafkaShares)
	b.Run("chancery", func(b *testing.B) {
		b.Run("link", func(b *testing.B) {
			tenants, link := startLinked(b, nil)
			tenants.write(b, &link.In, 1)
		})
		b.Run("50 tenants", fiftyShares)
		b.Run("disk", diskShares)
		b.Run("followers", func(b *testing.B) {
			tenants, link := startLinked(b, nil)
			tenants.write(b, &link.Out, 2)
		})
		b.Run("old records", func(b *testing.B) {
			tenants, link := startLinked(b, nil)
			tenants.fill(b, nil)
			tenants.read(b, &link.Out)
		})
		b.Run("share groups", func(b *testing.B) {
			tenants, link := startLinked(b, nil)
			tenants.fill(b, nil)
			tenants.work(b, &link.Out)
		})
		b.Run("object store", storeShares)
		b.Run("memory", func(b *testing.B) {
			tenants, link := startLinked(b, map[string]string{"queued.max.request.bytes": "8388608", "socket.request.max.bytes": "8388608"})
			tenants.write(b, &link.In, 1)
		})
		b.Run("cpu", func(b *testing.B) {
			b.Setenv("GOMAXPROCS", "1")
			tenants, _ := startLinked(b, nil)
			tenants.describe(b)
		})
	})
}

func kafkaShares(b *testing.B) {
	if *bystanderJars == "" {
		b.Skip("it needs -kafka-jars")
	}
	var followers *testkit.Link
	o := options{kafkaJars: *bystanderJars, linkToKafka: func(address string) string {
		followers = testkit.StartLink(b, address)
		return followers.Address
	}}
	kafka := shape{name: kafkaShape, program: kafkaProgram, nodes: 2}
	c, err := kafka.start(context.WithoutCancel(b.Context()), o, b.TempDir(), []string{"min.insync.replicas=1"})
	testkit.Must(b, err)
	defer func() { testkit.Must(b, c.stop()) }()
	clients := testkit.StartLink(b, c.bootstrap[0])
	tenants := newRivals(func() string { return clients.Address })
	b.Run("link", func(b *testing.B) { tenants.write(b, &clients.In, 1) })
	b.Run("followers", func(b *testing.B) { tenants.write(b, &followers.Out, 2) })
	b.Run("old records", func(b *testing.B) {
		tenants.fill(b, nil)
		tenants.read(b, &clients.Out)
	})
}

// listeners returns the settings that give each tenant a listener, beside the operator's.
func (rs rivals) listeners(operator string) map[string]string {
	var names []string
	listeners := "PLAINTEXT://" + operator
	protocols := "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
	for _, r := range rs {
		name := strings.ToUpper(r.name)
		names = append(names, name)
		listeners += "," + name + "://" + r.address
		protocols += "," + name + ":PLAINTEXT"
	}
	return map[string]string{
		"listeners": listeners, "advertised.listeners": listeners,
		"listener.security.protocol.map": protocols, "tenant.listener.names": strings.Join(names, ","),
	}
}

func (rs rivals) register(b *testing.B, adminAddress string) {
	for _, r := range rs {
		testkit.CreateTenant(b, adminAddress, r.name, "listeners="+strings.ToUpper(r.name))
	}
}

// startLinked starts two nodes, and returns the link through which the first one is reached.
func startLinked(b *testing.B, settings map[string]string) (rivals, *testkit.Link) {
	tenants := newRivals(func() string { return testkit.FreeAddress(b) })
	return tenants, tenants.startLinked(b, 2, settings)
}

func (rs rivals) startLinked(b *testing.B, nodes int, settings map[string]string) *testkit.Link {
	o := testkit.PlaygroundOptions{Storage: nodes, Gateways: 1, Controllers: 1, Coordinators: 2, Properties: map[string]string{
		"fetch.file.passing.enable": "false", "min.insync.replicas": "1",
	}}
	maps.Copy(o.Properties, settings)
	if settings["rsm.config.endpoint"] != "" {
		o.Tiering = 1
	}
	p := testkit.StartPlayground(b, o)

	node := p.Process("storage-1")
	link := testkit.StartLink(b, node.Addresses["grpc"])
	p.Stop(node.Name)
	p.SetProperty(node, "advertised.grpc.listeners", link.Address)
	p.Restart(node.Name)

	gateway := p.Process("gateway-1")
	p.Stop(gateway.Name)
	for key, value := range rs.listeners(p.Bootstrap[0]) {
		p.SetProperty(gateway, key, value)
	}
	p.Restart(gateway.Name)
	rs.register(b, gateway.Addresses["admin"])
	return link
}

// fiftyShares reports the smallest and the largest share of greedy tenants, in percent of an equal one.
func fiftyShares(b *testing.B) {
	var tenants rivals
	for n := range 50 {
		tenants = append(tenants, &rival{name: fmt.Sprint("greedy", n), address: testkit.FreeAddress(b), connections: 1 + n%4})
	}
	link := tenants.startLinked(b, 2, nil)
	for _, r := range tenants {
		r.createTopic(b, r.connections, 1, nil)
	}
	link.In.Limit(narrowRate)
	defer link.In.Limit(0)
	var rates []float64
	for b.Loop() {
		rates = tenants.contest(b, narrowRate, 4*contestWarmUp, 2*contestTime, writer)
	}
	equal := float64(narrowRate / len(tenants))
	b.ReportMetric(100*slices.Min(rates)/equal, "%/least")
	b.ReportMetric(100*slices.Max(rates)/equal, "%/most")
}

// startTiered returns the link to the store.
func startTiered(b *testing.B) (rivals, *testkit.Link) {
	store := s3.NewSimulated(b, s3.FarStore)
	link := testkit.StartLink(b, strings.TrimPrefix(store.Endpoint, "http://"))
	settings := map[string]string{}
	for _, setting := range storeSettings("http://" + link.Address) {
		key, value, _ := strings.Cut(setting, "=")
		settings[key] = value
	}
	settings["log.retention.check.interval.ms"] = "500"
	settings["log.initial.task.delay.ms"] = "0"
	tenants, _ := startLinked(b, settings)
	return tenants, link
}

func storeShares(b *testing.B) {
	tenants, link := startTiered(b)
	tenants.fill(b, map[string]string{"remote.storage.enable": "true", "segment.bytes": fmt.Sprint(4 << 20), "local.retention.ms": "1"})
	for _, r := range tenants {
		r.awaitTiered(b)
	}
	tenants.read(b, &link.Out)
}

// diskShares runs the cluster in this process, because slowing the disk of another takes privileges.
func diskShares(b *testing.B) {
	disk := slowDisk{vfs.OS{}, new(testkit.Bandwidth)}
	tenants := newRivals(func() string { return testkit.FreeAddress(b) })
	all := testkit.StartAll(b, testkit.AllOptions{Properties: tenants.listeners(testkit.FreeAddress(b)), Disk: disk})
	tenants.register(b, all.Admin)
	tenants.write(b, disk.writes, 1)
}

type slowDisk struct {
	vfs.FS
	writes *testkit.Bandwidth
}

func (d slowDisk) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	file, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return slowFile{file, d.writes}, nil
}

type slowFile struct {
	vfs.File
	writes *testkit.Bandwidth
}

func (f slowFile) WriteBuffers(buffers [][]byte, offset int64) (int64, error) {
	written, err := f.File.WriteBuffers(buffers, offset)
	f.writes.Pass(int(written))
	return written, err
}
