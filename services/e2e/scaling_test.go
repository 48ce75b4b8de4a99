package e2e_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	crowdClients    = 200
	crowdPartitions = 3
)

// crowd is many clients that each write to a topic of their own and read it back. Any error that reaches one fails the test.
type crowd struct {
	t      *testing.T
	rounds [crowdClients]atomic.Int64
}

func startCrowd(t *testing.T, p *testkit.Playground, seeds []string) *crowd {
	c := &crowd{t: t}
	var topics []string
	for i := range crowdClients {
		topics = append(topics, fmt.Sprint("client-", i))
	}
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, p.Bootstrap), crowdPartitions, 1, nil, topics...)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i, name := range topics {
		opts := []kgo.Opt{
			kgo.SeedBrokers(seeds...), kgo.ClientID(name), kgo.DefaultProduceTopic(name), kgo.ConsumeTopics(name),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(250 * time.Millisecond),
		}
		if i%10 == 0 {
			opts = append(opts, kgo.ConsumerGroup(name), kgo.DisableAutoCommit())
		}
		client := testkit.ClientOf(t, p.Bootstrap, opts...)
		running.Go(func() {
			for ctx := t.Context(); testkit.NextTick(ctx, time.Second); c.rounds[i].Add(1) {
				if err := echoRound(ctx, client, c.rounds[i].Load()); err != nil && ctx.Err() == nil {
					t.Errorf("%s at %s: %v", name, time.Now().Format(time.StampMilli), err)
					return
				}
			}
		})
	}
	return c
}

// echoRound writes one record, reads it back and, in a group, commits.
func echoRound(ctx context.Context, client *kgo.Client, round int64) error {
	sent := &kgo.Record{Partition: int32(round % crowdPartitions), Value: fmt.Appendf(nil, "%d", round)}
	if err := client.ProduceSync(ctx, sent).FirstErr(); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	var got []*kgo.Record
	for len(got) == 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		got = fetches.Records()
	}
	if len(got) != 1 || !slices.Equal(got[0].Value, sent.Value) {
		return fmt.Errorf("read %d records beginning with %s, want only %s", len(got), got[0].Value, sent.Value)
	}
	if client.OptValue(kgo.ConsumerGroup) == "" {
		return nil
	}
	return client.CommitRecords(ctx, got...)
}

// awaitRounds waits until every client has finished n more rounds.
func (c *crowd) awaitRounds(n int64) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.RecoveryTime)
	defer cancel()
	var want [crowdClients]int64
	for i := range want {
		want[i] = c.rounds[i].Load() + n
	}
	for i := range want {
		wait.Within(ctx, c.t, fmt.Sprint("client-", i), func() (bool, error) { return c.rounds[i].Load() >= want[i] || c.t.Failed(), nil })
	}
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// awaitBalance waits until each gateway receives within 25 % of the mean.
func (c *crowd) awaitBalance(gateways []testkit.Process) {
	const metric = "chancery_gateway_received_bytes_total"
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.RecoveryTime)
	defer cancel()
	wait.Within(ctx, c.t, "an even load", func() (bool, error) {
		loads := make([]float64, len(gateways))
		mean := 0.0
		for i, g := range gateways {
			loads[i] = -testkit.ProcessMetric(c.t, g, metric)
		}
		c.awaitRounds(crowdPartitions)
		for i, g := range gateways {
			loads[i] += testkit.ProcessMetric(c.t, g, metric)
			mean += loads[i] / float64(len(loads))
		}
		c.t.Logf("bytes received per gateway: %.0f", loads)
		return slices.Min(loads) >= 0.75*mean && slices.Max(loads) <= 1.25*mean, nil
	})
}

func skipIfSecure(t *testing.T) {
	if os.Getenv(testkit.SecureEnv) != "" {
		t.Skip("needs plaintext ports")
	}
}

func TestGatewaysScale(t *testing.T) {
	if os.Getenv("CHANCERY_E2E_ROUNDS") == "" {
		t.Skip("needs the machine to itself for a minute; run make test-scaling")
	}
	skipIfSecure(t)
	for name, balanced := range map[string]bool{"direct": false, "balancer": true} {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			testGatewaysScale(t, balanced)
		})
	}
}

func testGatewaysScale(t *testing.T, balanced bool) {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Gateways: 4, Controllers: 1, Coordinators: 1, NoNodePorts: true, Properties: map[string]string{"offsets.topic.num.partitions": "3"},
	})
	gateways := slices.DeleteFunc(p.Processes(), func(g testkit.Process) bool { return g.Service != "gateway" })
	lb := testkit.StartLoadBalancer(t, gateways)
	seeds := p.Bootstrap[:1]
	for _, g := range gateways {
		p.Stop(g.Name)
		p.UnsetProperty(g, "node.id")
		p.SetProperty(g, "connection.max.age.ms", "5000")
		p.SetProperty(g, "shutdown.delay.ms", "4000")
		if balanced {
			seeds = []string{lb.Address}
			p.SetProperty(g, "advertised.listeners", "PLAINTEXT://"+seeds[0])
		}
	}
	p.Restart(gateways[0].Name)
	lb.Probe()
	lb.Refused.Store(0) // A starting gateway tries its advertised address before the balancer knows which ones are up.
	t.Cleanup(func() {
		if n := lb.Refused.Load(); n > 0 {
			t.Errorf("gateways refused %d connections of the load balancer, want none", n)
		}
	})
	c := startCrowd(t, p, seeds)
	c.awaitRounds(crowdPartitions)
	for _, g := range gateways[1:] {
		p.Restart(g.Name)
	}
	c.awaitBalance(gateways)
	for _, g := range gateways {
		p.Stop(g.Name)
		p.Restart(g.Name)
	}
	c.awaitRounds(1)
	for _, g := range gateways[1:] {
		p.Stop(g.Name)
	}
	c.awaitRounds(crowdPartitions)
}

func TestJoinOutlastsTheConnectionAge(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 2, Controllers: 1, Coordinators: 1, Properties: map[string]string{
		"connection.max.age.ms": "500", "group.initial.rebalance.delay.ms": "4000", "offsets.topic.num.partitions": "1",
	}})
	p.Stop("gateway-2")
	cluster := testkit.Connect(t, p.Bootstrap[:1])
	cluster.CreateTopic("a", 1, 1)
	cluster.Commit("first", "a", 0) // The coordinator is ready after this.
	join := &kmsg.JoinGroupRequest{
		Group: "g", InstanceID: new("static"), SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000,
		ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test"}},
	}
	for range 3 { // Without other connections, there would be nothing to spread.
		testkit.Must(t, cluster.NewClient().Ping(t.Context()))
	}
	// The join waits for further members, and meanwhile the second gateway arrives.
	gateway := cluster.NewClient().SeedBrokers()[0]
	p.Start("gateway-2")
	resp, err := join.RequestWith(t.Context(), gateway)
	testkit.Must(t, err)
	testkit.Must(t, kerr.ErrorForCode(resp.ErrorCode))
}

func TestNodeIDsFromTheController(t *testing.T) {
	slots.Parallel(t)
	// With sessions of an hour, a process that was given a killed one's id would never get ready.
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 1, Controllers: 1, Tiering: 1, Secure: true, Properties: map[string]string{"broker.session.timeout.ms": "3600000"},
	})
	stateless := slices.DeleteFunc(p.Processes(), func(s testkit.Process) bool { return s.Service == "storaged" || s.Service == "controllerd" })
	for range 2 {
		p.Kill("controller-1")
		for _, s := range stateless {
			p.Kill(s.Name)
			p.UnsetProperty(s, "node.id")
			p.Start(s.Name)
		}
		p.Start("controller-1")
		for _, s := range stateless {
			p.AwaitReady(s.Name)
		}
	}
}

func TestIdleConnectionsAreSmall(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	connections := testkit.NumberFromEnv(t, "CHANCERY_E2E_CONNECTIONS", 2000)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1})
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, p.Bootstrap), 1, 1, nil, "a")
	g := p.Process("gateway-1")
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 12
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "a", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	measure := func() (live, resident float64) {
		resp, err := http.Get("http://" + g.Addresses["admin"] + "/debug/pprof/heap?gc=1")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		scale := float64(connections << 10)
		return (testkit.ProcessMetric(t, g, "go_memstats_heap_alloc_bytes") + testkit.ProcessMetric(t, g, "go_memstats_stack_inuse_bytes")) / scale,
			testkit.ProcessMetric(t, g, "process_resident_memory_bytes") / scale
	}
	liveBefore, residentBefore := measure()
	for range connections {
		conn, err := net.Dial("tcp", p.Bootstrap[0])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(testkit.RecoveryTime))
		for _, request := range []kmsg.Request{kmsg.NewPtrApiVersionsRequest(), &kmsg.MetadataRequest{Version: 12}, fetch} {
			_, err = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("idle")).AppendRequest(nil, request, 1))
			if err == nil {
				err = skipFrame(conn)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	live, resident := measure()
	t.Logf("per connection: %.1f KiB live, %.1f KiB resident", live-liveBefore, resident-residentBefore)
	if live-liveBefore >= 24 {
		t.Errorf("an idle connection takes %.1f KiB, want less than 24", live-liveBefore)
	}
}

func skipFrame(r io.Reader) error {
	var size int32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, r, int64(size))
	return err
}
