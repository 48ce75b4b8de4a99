package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// goldProcesses are those of the second pool.
var goldProcesses = []string{"storage-4", "storage-5", "storage-6", "gateway-2"}

// pooled is a cluster with three nodes and a gateway in each of the pools default and gold. The tenants acme and globex begin in the
// default one, and have a listener of their own on both gateways.
type pooled struct {
	*testkit.Playground
	t        testing.TB
	operator *testkit.Cluster
	// entrance has each tenant's address at the default pool's gateway.
	entrance map[string][]string
}

func startPooled(t testing.TB) *pooled {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true, Pools: []testkit.Pool{{Name: "gold", Storage: 3, Gateways: 1}},
		Properties: testkit.IgnoringDiskUsage(quickShares(map[string]string{
			"broker.session.timeout.ms": "6000", "broker.heartbeat.interval.ms": "500", "balancer.interval.ms": "500",
			"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3", "share.coordinator.state.topic.num.partitions": "3",
		})),
	})
	c := &pooled{Playground: p, t: t, entrance: map[string][]string{}}
	for _, gateway := range []string{"gateway-2", "gateway-1"} {
		c.entrance["acme"] = []string{testkit.FreeAddress(t)}
		c.entrance["globex"] = []string{testkit.FreeAddress(t)}
		p.RestartWith(gateway, "tenant.listener.names=ACME,GLOBEX", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT",
			fmt.Sprintf("listeners=PLAINTEXT://%s,ACME://%s,GLOBEX://%s", p.Process(gateway).Addresses["kafka"], c.entrance["acme"][0], c.entrance["globex"][0]))
	}
	c.operator = testkit.Connect(t, p.Bootstrap)
	c.operator.Run("tenants create acme listeners=ACME")
	c.operator.Run("tenants create globex listeners=GLOBEX")
	return c
}

func (c *pooled) awaitPools(what string, met func(pools []report.Pool) bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), clientRunTime)
	defer cancel()
	wait.Within(ctx, c.t, what, func() (bool, error) {
		result, err := report.Pools.Get(ctx, c.operator.Client, report.Query{})
		return err == nil && met(result.Rows), errors.Join(err, fmt.Errorf("the pools are %+v", result.Rows))
	})
}

// awaitGold waits until so many of the second pool's processes are in service.
func (c *pooled) awaitGold(live int) {
	c.t.Helper()
	c.awaitPools(fmt.Sprint(live, " live processes in gold"), func(pools []report.Pool) bool { return pools[1].LiveNodes+pools[1].LiveGateways == live })
}

// strike calls during once a fault of some of gold's processes has taken effect, and then brings them back.
func (c *pooled) strike(fault string, names []string, during func()) {
	c.t.Helper()
	if fault == "slowed" {
		defer c.Slow(names...)()
		during()
		return
	}
	begin := c.Kill
	end := c.Start
	if fault == "paused" {
		begin = c.Pause
		end = c.Resume
	}
	for _, name := range names {
		begin(name)
	}
	c.awaitGold(len(goldProcesses) - len(names))
	during()
	for _, name := range names {
		end(name)
	}
	c.awaitGold(len(goldProcesses))
}

// steadyTenant writes, reads and commits, and notes whatever disturbs it.
type steadyTenant struct {
	t       testing.TB
	commits atomic.Int64
	stop    func()

	mu        sync.Mutex
	troubles  []string
	latencies []time.Duration
}

// watchedConn notes a close by the other side.
type watchedConn struct {
	net.Conn
	tenant *steadyTenant
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		c.tenant.note("a closed connection", err)
	}
	return n, err
}

func (s *steadyTenant) note(what string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.troubles = append(s.troubles, fmt.Sprintf("%s at %s: %v", what, time.Now().Format(time.TimeOnly), err))
	}
}

// OnGroupManageError is a hook of the client.
func (s *steadyTenant) OnGroupManageError(err error) { s.note("the group", err) }

func startSteadyTenant(t testing.TB, bootstrap []string) *steadyTenant {
	s := &steadyTenant{t: t}
	testkit.CreateTopic(t.Context(), t, testkit.AdminOf(t, bootstrap), "steady", 6, 3)
	dial := kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		s.note("a dial", err)
		return watchedConn{conn, s}, err
	})
	producer := testkit.ClientOf(t, bootstrap, dial, kgo.DefaultProduceTopic("steady"), kgo.RecordRetries(0), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	consumer := testkit.ClientOf(t, bootstrap, dial, kgo.ConsumeTopics("steady"), kgo.ConsumerGroup("steady"), kgo.DisableAutoCommit(), kgo.WithHooks(s))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	s.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(s.stop)
	running.Go(func() {
		pace := time.NewTicker(20 * time.Millisecond)
		defer pace.Stop()
		for ; ctx.Err() == nil; <-pace.C {
			began := time.Now()
			s.note("a write", producer.ProduceSync(ctx, kgo.StringRecord("steady")).FirstErr())
			s.mu.Lock()
			s.latencies = append(s.latencies, time.Since(began))
			s.mu.Unlock()
		}
	})
	running.Go(func() {
		for ctx.Err() == nil {
			s.note("a read", consumer.PollFetches(ctx).Err())
			s.note("a commit", consumer.CommitUncommittedOffsets(ctx))
			s.commits.Add(1)
		}
	})
	s.awaitCommits(10)
	return s
}

func (s *steadyTenant) awaitCommits(more int64) {
	s.t.Helper()
	want := s.commits.Load() + more
	wait.Until(s.t, "further commits", func() error {
		if got := s.commits.Load(); got < want {
			return fmt.Errorf("got %d of %d", got, want)
		}
		return nil
	})
}

// take returns and forgets what has been noted.
func (s *steadyTenant) take() ([]string, []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	troubles := s.troubles
	latencies := s.latencies
	s.troubles = nil
	s.latencies = nil
	return troubles, latencies
}

// startNeighbours puts acme to work in gold, and returns globex, which works in the default pool.
func (c *pooled) startNeighbours() *steadyTenant {
	c.operator.Run("tenants alter acme storage.pool=gold gateway.pool=gold")
	startSteadyTenant(c.t, c.entrance["acme"])
	globex := startSteadyTenant(c.t, c.entrance["globex"])
	globex.take() // The group's first requests have waited for the internal topic.
	return globex
}

// leaderEpochs adds up those of all partitions in the default pool.
func (c *pooled) leaderEpochs() (sum int32) {
	topics, err := c.operator.AdminClient.ListTopicsWithInternal(c.t.Context())
	testkit.Must(c.t, err)
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if p.Replicas[0] <= 3 {
				sum += p.LeaderEpoch
			}
		}
	}
	return sum
}

// TestAFailureStaysInItsPool strikes all of a pool's processes together. With more rounds, it then strikes each alone.
func TestAFailureStaysInItsPool(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	c := startPooled(t)
	globex := c.startNeighbours()
	epochs := c.leaderEpochs()
	targets := [][]string{goldProcesses}
	if testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 1) > 1 {
		targets = slices.AppendSeq(targets, slices.Chunk(goldProcesses, 1))
	}
	for _, names := range targets {
		for _, fault := range []string{"slowed", "paused", "killed"} {
			c.strike(fault, names, func() { globex.awaitCommits(30) })
			globex.awaitCommits(10)
			if troubles, _ := globex.take(); len(troubles) > 0 {
				t.Errorf("%v %s: the other pool's tenant got %q, want nothing", names, fault, troubles)
			}
			if got := c.leaderEpochs(); got != epochs {
				t.Fatalf("%v %s: the other pool's leader epochs add up to %d, want still %d", names, fault, got, epochs)
			}
		}
	}
}

// BenchmarkAnotherPoolFails measures a tenant's writes while all processes of the other pool have a fault, from its start to its end.
func BenchmarkAnotherPoolFails(b *testing.B) {
	c := startPooled(b)
	globex := c.startNeighbours()
	for b.Loop() {
		for _, fault := range []string{"healthy", "slowed", "paused", "killed"} {
			globex.take()
			work := func() { globex.awaitCommits(400) }
			if fault == "healthy" {
				work()
			} else {
				c.strike(fault, goldProcesses, work)
			}
			_, latencies := globex.take()
			slices.Sort(latencies)
			b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, fault+"-p99-ms")
		}
	}
}

// libraryLoad has a member of a group for each client library, which runs throughout, and writes in rounds.
type libraryLoad struct {
	t         *testing.T
	bootstrap []string
	clients   []clients.Client
	read      []*clients.History
	rounds    int
	members   errgroup.Group
	stop      context.CancelFunc
}

// reportsCloses is true of the libraries that hand a closed connection to their application, as in a gateway's stop. The member then
// joins again, and reads again what it had not committed.
func reportsCloses(cl clients.Client) bool {
	return cl == clients.Client(clients.Sarama{}) || cl == clients.Client(clients.KafkaGo{})
}

// rulesFor allows duplicates only of kafka-go, which has no idempotence. It sends a batch again if the leader moves before its answer.
func rulesFor(cl clients.Client) clients.Rules {
	return clients.Rules{Reread: reportsCloses(cl), Duplicates: cl == clients.Client(clients.KafkaGo{})}
}

func startLibraryLoad(t *testing.T, bootstrap []string) *libraryLoad {
	l := &libraryLoad{t: t, bootstrap: bootstrap, clients: []clients.Client{clients.Franz{}, clients.Sarama{}, clients.KafkaGo{}}}
	if confluent, err := clients.NewConfluent(); err == nil {
		l.clients = append(l.clients, confluent) // TestClientsInCI reports that it is missing.
	}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(t.Context())
	adm := testkit.AdminOf(t, bootstrap)
	for _, cl := range l.clients {
		h := clients.NewHistory()
		l.read = append(l.read, h)
		testkit.CreateTopics(ctx, t, adm, 2, 3, nil, cl.Name())
		l.members.Go(func() error {
			for {
				err := cl.Join(ctx, bootstrap, cl.Name(), []string{cl.Name()}, h.Read)
				if err == nil || !reportsCloses(cl) {
					return err
				}
				t.Logf("%s has reported: %v", cl.Name(), err)
				if ctx.Err() != nil {
					return nil
				}
			}
		})
	}
	for _, cl := range l.clients {
		awaitMembers(ctx, t, adm, cl.Name(), 1)
	}
	return l
}

func (l *libraryLoad) round() {
	const records = 200
	ctx, cancel := context.WithTimeout(l.t.Context(), clientRunTime)
	defer cancel()
	l.rounds++
	for i, cl := range l.clients {
		h := l.read[i]
		s := clients.Source{Topic: cl.Name(), Producer: l.rounds}
		h.Add(s)
		h.Sending(s, records)
		acked := func(seq int, at clients.Position) { h.Acked(s, seq, at) }
		testkit.Must(l.t, cl.Produce(ctx, clients.ProduceJob{Bootstrap: l.bootstrap, Source: s, N: records, Codec: "none", Acks: -1, Acked: acked}))
		wait.Within(ctx, l.t, "the member of "+cl.Name()+" to have read everything", func() (bool, error) {
			complaints := h.Check(rulesFor(cl))
			return len(complaints) == 0, fmt.Errorf("%q", complaints)
		})
	}
}

func (l *libraryLoad) finish() {
	l.stop()
	testkit.Must(l.t, l.members.Wait())
	for i, h := range l.read {
		h.MustHold(l.t, rulesFor(l.clients[i]))
	}
}

var workingRequests = regexp.MustCompile(`(?m)^chancery_gateway_requests_total\{api="(Produce|Fetch|ShareFetch|\w*Heartbeat|OffsetCommit|EndTxn)".*\} (\S+)$`)

// work counts the requests by which a gateway has served running clients.
func (c *pooled) work(gateway string) (requests float64) {
	metrics := testkit.Metrics(c.t, c.Process(gateway).Addresses["admin"])
	for _, match := range workingRequests.FindAllStringSubmatch(metrics, -1) {
		n, err := strconv.ParseFloat(match[2], 64)
		testkit.Must(c.t, err)
		requests += n
	}
	return requests
}

func TestATenantMovesToAPoolAndBackInCI(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	c := startPooled(t)
	asTenant := *c.Playground
	asTenant.Bootstrap = c.entrance["acme"]
	transactions := startTransactions(t, &asTenant, nil)
	queue := startQueueLoad(t, clusterShape{asTenant.Bootstrap, 3}, "jobs")
	queue.startWorker()
	queue.startWorker()
	libraries := startLibraryLoad(t, asTenant.Bootstrap)
	progress := func(after string) {
		libraries.round()
		transactions.awaitProgress(after)
		queue.awaitProgress(after)
	}
	progress("the start")
	preview := c.operator.Run("tenants alter acme storage.pool=gold --dry-run 2>&1")
	if !regexp.MustCompile(`To move acme to pool gold: \d+ replicas, with [1-9].* to copy`).MatchString(preview) {
		t.Errorf("got %q, want the replicas and their bytes", preview)
	}

	for range testkit.NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 1) {
		for _, move := range []struct{ pool, left string }{{"gold", "gateway-1"}, {"default", "gateway-2"}} {
			c.operator.Runf("tenants alter acme storage.pool=%s gateway.pool=%[1]s", move.pool)
			progress("the assignment to " + move.pool)
			c.awaitPools("all replicas in "+move.pool, func(pools []report.Pool) bool { return pools[0].Misplaced+pools[1].Misplaced == 0 })
			ctx, cancel := context.WithTimeout(t.Context(), clientRunTime)
			wait.Within(ctx, t, "the clients to leave "+move.left, func() (bool, error) {
				before := c.work(move.left)
				progress("the move to " + move.pool)
				return before > 0 && c.work(move.left) == before, fmt.Errorf("it had served %.0f requests, and serves more", before)
			})
			cancel()
		}
	}
	if list := c.operator.Run("pools list"); !strings.Contains(list, "gold     3/3    1/1") {
		t.Errorf("got %s, want gold with three nodes and a gateway", list)
	}
	libraries.finish()
	transactions.finish()
	for violation, records := range queue.finish() {
		t.Errorf("%s: %d records, want none; for example %v", violation, len(records), records[:min(3, len(records))])
	}
}

func TestCommandsKnowPools(t *testing.T) {
	slots.Parallel(t)
	skipIfSecure(t)
	c := startPooled(t)
	shell := c.operator.Shell()
	wants := func(command, pattern string) {
		t.Helper()
		if got := shell.Run(command + " 2>&1"); !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("%s: got %s, want %s", command, got, pattern)
		}
	}
	apply := func(file, flags string) string {
		return fmt.Sprintf("printf '%s' > pools.yaml; chancery apply -f pools.yaml --execute %s", file, flags)
	}
	shell.MustRun(apply(`cluster:\n  internal.topics.pool: gold\ntenants:\n  acme:\n    listeners: ACME\n    storage.pool: gold\n    gateway.pool: gold\n`, ""))
	wants(apply(`tenants:\n  acme:\n    storage.pool: glod\n`, ""), "no storage node has node.pool=glod")
	shell.MustRun(apply(`cluster:\n  balancer.cooldown.ms: 1000\ntenants:\n  acme:\n    listeners: ACME\n  globex:\n    listeners: GLOBEX\n    storage.pool: default\n`, "--prune"))
	wants("chancery export", `(?s)gateway.pool: gold\n.*storage.pool: gold\n  globex:\n    listeners: GLOBEX\n\n.*internal.topics.pool: gold`)
	wants("chancery pools list", `(?m)^gold +3/3 +1/1 .* 1 +127`)
	wants("chancery nodes list", `(?s)NODE +POOL.*\n3 +default.*\n4 +gold`)
	wants("chancery gateways list", `(?s)NAME +POOL.* default .* gold `)
	wants("chancery tenants list", `(?m)^acme .* gold +gold$`)
	testkit.CreateTopic(t.Context(), t, testkit.AdminOf(t, c.entrance["acme"]), "orders", 3, 1)
	wants("chancery tenants share @acme/orders --with globex", "The topic stays in pool gold")
	wants(`printf 'tenants:\n  acme:\n    storage.pool: default\n' > back.yaml; chancery apply -f back.yaml`, "To move acme to pool default: 3 replicas")
	if got := shell.Run("chancery diagnose -b " + c.entrance["acme"][0] + " 2>&1"); strings.Contains(got, "pools report") {
		t.Errorf("a tenant's diagnose: got %s, want nothing about pools", got)
	}
	wants("chancery nodes reassign @acme/orders:0=1", "node 1 is in pool default, but the topic belongs in pool gold")
	wants("chancery nodes demote 4 5 6", "such as @acme/orders:")
	shell.MustRun("chancery nodes undemote 4 5 6")
	c.wantOwnFreeBytes("@acme/orders")
	wants("chancery nodes resize 4 --pool gold", "in pool gold, no node is left")

	// The commands plan by themselves without the balancer.
	c.operator.Run("balancer mode off")
	wants("chancery nodes drain 4", `@acme/orders.* 4 +[56] `)

	c.Stop("gateway-2")
	wants("chancery diagnose", `(?s)Tenants have no gateway.*pool gold: acme`)
}

// wantOwnFreeBytes checks the room for a restore. All nodes are on one disk, and each pool has half of them.
func (c *pooled) wantOwnFreeBytes(topic string) {
	c.t.Helper()
	operator := kafkaadmin.New(c.operator.Client)
	stored, err := operator.ResolveName(c.t.Context())(tenantname.Other, topic)
	dirs, dirsErr := operator.LogDirs(c.t.Context())
	if err := errors.Join(err, dirsErr); err != nil {
		c.t.Fatal(err)
	}
	all := lists.Sum(dirs, func(d kafkaadmin.LogDir) int64 { return *d.FreeBytes })
	if free, known := operator.FreeBytes(c.t.Context(), stored); !known || free > all/4*3 {
		c.t.Errorf("got %d free bytes for %s (known: %v), want about half of %d", free, topic, known, all)
	}
}
