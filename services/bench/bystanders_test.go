//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
)

var bystanderJars = flag.String("kafka-jars", "", "also measure Apache Kafka, from the jars in this folder")

// bystanding is a cluster of two nodes, whose partitions have one replica.
type bystanding struct {
	target
	// fronts are the processes that clients talk to, and secondNode is the one that hangs.
	fronts     []int
	secondNode int
}

// BenchmarkBystanders measures what one party's trouble or heavy use costs the others. Chancery's clients are all of one tenant.
func BenchmarkBystanders(b *testing.B) {
	settings := map[string]string{
		"default.replication.factor": "1", "min.insync.replicas": "1", "message.max.bytes": "10000000",
		"group.initial.rebalance.delay.ms": "3000",
	}
	run := func(b *testing.B, c bystanding) {
		// The first reports a peak of memory, and the last leaves a backlog.
		b.Run("50 readers of 50 MB", c.manyReaders)
		b.Run("slow upload", c.slowUpload)
		b.Run("80 consumers of 500 topics", c.wideGroup)
		b.Run("hung node", c.hungNode)
	}
	b.Run("kafka", func(b *testing.B) {
		if *bystanderJars == "" {
			b.Skip("it needs -kafka-jars")
		}
		var lines []string
		for key, value := range settings {
			lines = append(lines, key+"="+value)
		}
		kafka := shape{name: kafkaShape, program: kafkaProgram, nodes: 2}
		c, err := kafka.start(context.WithoutCancel(b.Context()), options{kafkaJars: *bystanderJars}, b.TempDir(), lines)
		testkit.Must(b, err)
		defer func() { testkit.Must(b, c.stop()) }()
		run(b, bystanding{c.target, c.pids, c.pids[1]})
	})
	b.Run("chancery", func(b *testing.B) {
		settings["fetch.file.passing.enable"] = "false"
		settings["tenant.listener.names"] = "PLAINTEXT"
		p := testkit.StartPlayground(b, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Properties: settings})
		gateway := p.Process("gateway-1")
		to := targetAt(b, p.Bootstrap)
		testkit.CreateTenant(b, gateway.Addresses["admin"], tenant, "listeners=PLAINTEXT")
		testkit.Must(b, awaitBrokers(b.Context(), to, 2))
		run(b, bystanding{to, []int{gateway.PID}, p.Process("storage-2").PID})
	})
	b.Run("chancery relay", smallRelayedRequests)
}

func targetAt(b *testing.B, bootstrap []string) target {
	to := target{bootstrap: bootstrap}
	testkit.Must(b, to.connect())
	b.Cleanup(to.client.Close)
	return to
}

// place is a partition, with its leader's address.
type place struct {
	address, topic string
	partition      int32
}

// newTopic returns a partition on each node, once its leader answers.
func (c bystanding) newTopic(b *testing.B) (places []place) {
	topic := fmt.Sprint("t", time.Now().UnixNano())
	testkit.Must(b, ensureTopic(b.Context(), c.target, topic, map[string]*string{"max.message.bytes": new("100000000")}))
	routes, err := c.routes(b.Context(), topic, 1)
	testkit.Must(b, err)
	for _, r := range routes {
		at := place{r.address, topic, r.partitions[0]}
		first := at.connect(b.Context(), b)
		testkit.Must(b, await(b.Context(), "the first write", func(context.Context) error { return write(first, at.record(100)) }))
		places = append(places, at)
	}
	return places
}

func (at place) connect(ctx context.Context, b *testing.B) *conn {
	c, err := target{}.dial(ctx, at.address)
	testkit.Must(b, err)
	return c
}

// record is the frame of a request that writes one record.
func (at place) record(size int) []byte {
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: at.partition, Records: buildBatch(0, size)}}
	topics := []kmsg.ProduceRequestTopic{{Topic: at.topic, Partitions: partitions}}
	return frame(&kmsg.ProduceRequest{Version: produceVersion, Acks: -1, TimeoutMillis: 30_000, Topics: topics}, 0)
}

func write(c *conn, request []byte) error {
	if _, err := c.Write(request); err != nil {
		return err
	}
	return readWritten(c)
}

func readWritten(c *conn) error {
	f, err := c.readFrame()
	if err != nil {
		return err
	}
	resp := kmsg.ProduceResponse{Version: produceVersion}
	if err := resp.ReadFrom(f[flexibleResponseHeader:]); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func timeWrite(b *testing.B, c *conn, request []byte) time.Duration {
	began := time.Now()
	testkit.Must(b, write(c, request))
	return time.Since(began)
}

// hungNode reports the longest write to one node while producers send 130 MB to the other, which is paused.
func (c bystanding) hungNode(b *testing.B) {
	places := c.newTopic(b)
	bystander := places[0].connect(b.Context(), b)
	small := places[0].record(100)
	large := places[1].record(100_000)
	var longest time.Duration
	for b.Loop() {
		ctx, cancel := context.WithCancel(b.Context())
		var producers sync.WaitGroup
		testkit.Must(b, syscall.Kill(c.secondNode, syscall.SIGSTOP))
		context.AfterFunc(ctx, func() { syscall.Kill(c.secondNode, syscall.SIGCONT) })
		for range 10 {
			producer := places[1].connect(ctx, b)
			producers.Go(func() {
				for range 130 {
					producer.Write(large)
				}
			})
		}
		for began := time.Now(); time.Since(began) < 5*time.Second; time.Sleep(50 * time.Millisecond) {
			longest = max(longest, timeWrite(b, bystander, small))
		}
		cancel()
		producers.Wait()
	}
	b.ReportMetric(longest.Seconds(), "s/longest-write")
}

// slowUpload reports how long a record of 3 MB takes while one of 50 MB arrives at 2 MB/s.
func (c bystanding) slowUpload(b *testing.B) {
	at := c.newTopic(b)[0]
	bystander := at.connect(b.Context(), b)
	large := at.record(3_000_000)
	huge := at.record(hugeRecordBytes)
	var longest time.Duration
	for b.Loop() {
		ctx, cancel := context.WithCancel(b.Context())
		var upload sync.WaitGroup
		slow := at.connect(ctx, b)
		upload.Go(func() { copyAt(ctx, slow, bytes.NewReader(huge), int64(len(huge)), 2_000_000) })
		time.Sleep(2 * time.Second)
		longest = max(longest, timeWrite(b, bystander, large))
		cancel()
		upload.Wait()
	}
	b.ReportMetric(longest.Seconds(), "s/write")
}

// manyReaders reports how long 50 readers at 10 MB/s need for a record of 50 MB, and the peak memory of the largest process before them.
func (c bystanding) manyReaders(b *testing.B) {
	var longest time.Duration
	for b.Loop() {
		at := c.newTopic(b)[0]
		var readers errgroup.Group
		for range hugeRecordReaders {
			reader := at.connect(b.Context(), b)
			readers.Go(func() error {
				defer reader.Close()
				return readHugeRecord(b.Context(), reader, at.topic, at.partition, 1)
			})
		}
		testkit.Must(b, write(at.connect(b.Context(), b), at.record(hugeRecordBytes)))
		written := time.Now()
		testkit.Must(b, readers.Wait())
		longest = max(longest, time.Since(written))
	}
	b.ReportMetric(longest.Seconds(), "s/last-reader")
	b.ReportMetric(c.peakMiB(b), "MiB/peak")
}

func (c bystanding) peakMiB(b *testing.B) (peak float64) {
	for _, pid := range c.fronts {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		testkit.Must(b, err)
		kib, err := strconv.ParseFloat(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]), 64)
		testkit.Must(b, err)
		peak = max(peak, kib/1024)
	}
	return peak
}

// wideGroup reports how long a classic group takes until all its members have partitions.
func (c bystanding) wideGroup(b *testing.B) {
	const members = 80
	ctx := b.Context()
	topics := make([]string, 500)
	for i := range topics {
		topics[i] = fmt.Sprintf("production.warehouse-eu-central.inventory.public.table_%05d", i)
	}
	admin := kadm.NewClient(testkit.NewClient(b, c.options()...))
	created, err := admin.CreateTopics(ctx, 1, -1, nil, topics...)
	testkit.Must(b, errors.Join(err, created.Error()))
	// The first group creates the topic of offsets. Nodes open partitions in order, so by then they have these too.
	c.settle(b, 1, topics[len(topics)-1:])
	var longest time.Duration
	for b.Loop() {
		longest = max(longest, c.settle(b, members, topics))
	}
	b.ReportMetric(longest.Seconds(), "s/settled")
}

func (c bystanding) settle(b *testing.B, members int, topics []string) time.Duration {
	var working atomic.Int32
	var leaving sync.WaitGroup
	over := make(chan struct{})
	defer leaving.Wait()
	defer close(over)
	began := time.Now()
	for range members {
		var works atomic.Bool
		stop := func(context.Context, *kgo.Client, map[string][]int32) {
			if works.Swap(false) {
				working.Add(-1)
			}
		}
		start := func(_ context.Context, _ *kgo.Client, assigned map[string][]int32) {
			if len(assigned) > 0 && !works.Swap(true) {
				working.Add(1)
			}
		}
		member, err := kgo.NewClient(c.options(
			kgo.ConsumerGroup(fmt.Sprint("g", began.UnixNano())), kgo.ConsumeTopics(topics...),
			kgo.Balancers(kgo.RoundRobinBalancer(), kgo.RangeBalancer()),
			kgo.OnPartitionsAssigned(start), kgo.OnPartitionsRevoked(stop), kgo.OnPartitionsLost(stop))...)
		testkit.Must(b, err)
		leaving.Go(func() {
			<-over
			member.Close()
		})
	}
	testkit.Must(b, await(b.Context(), "the group to settle", func(context.Context) error {
		if n := int(working.Load()); n < members {
			return fmt.Errorf("%d of %d members have partitions", n, members)
		}
		return nil
	}))
	return time.Since(began)
}

// smallRelayedRequests sends as librdkafka does by default: one partition in each request, and any number in flight. The relay's linger
// stands for the time of a real store.
func smallRelayedRequests(b *testing.B) {
	const partitions, perSecond, seconds = 100, 900, 15
	p := testkit.StartPlayground(b, testkit.PlaygroundOptions{Zones: 3, Tiering: 3, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		"default.replication.factor": "3", "relay.linger.ms": "500", "relay.min.object.bytes": "0",
	}})
	to := targetAt(b, p.ZoneBootstrap("a"))
	testkit.Must(b, ensurePartitions(b.Context(), to, "relayed", partitions, map[string]*string{"relay.enable": new("true")}))
	routes, err := to.routes(b.Context(), "relayed", 1)
	testkit.Must(b, err)
	var requests [][]byte
	for _, partition := range routes[0].partitions {
		requests = append(requests, place{topic: "relayed", partition: partition}.record(100))
	}
	producer := place{address: to.bootstrap[0]}.connect(b.Context(), b)
	testkit.Must(b, await(b.Context(), "the first write", func(context.Context) error { return write(producer, requests[len(requests)-1]) }))
	var delays []time.Duration
	for b.Loop() {
		began := time.Now()
		due := func(i int) time.Time { return began.Add(time.Duration(i) * time.Second / perSecond) }
		go func() {
			for i := range perSecond * seconds {
				time.Sleep(time.Until(due(i)))
				producer.Write(requests[i%len(requests)])
			}
		}()
		for i := range perSecond * seconds {
			testkit.Must(b, readWritten(producer))
			delays = append(delays, time.Since(due(i)))
		}
	}
	slices.Sort(delays)
	b.ReportMetric(delays[len(delays)/2].Seconds(), "s/median")
	b.ReportMetric(delays[len(delays)-1].Seconds(), "s/slowest")
}
