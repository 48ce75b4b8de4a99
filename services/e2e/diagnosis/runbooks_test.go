package diagnosis

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
)

// run returns the output of commands with single spaces, each followed by "exit N".
func (c *diagnosed) run(commands ...string) string {
	var all strings.Builder
	for _, command := range commands {
		cmd := exec.CommandContext(c.t.Context(), testkit.Binary(c.t), strings.Fields(command)[1:]...)
		cmd.Dir = c.Dir()
		cmd.Env = append(os.Environ(), "CHANCERY_BOOTSTRAP_SERVER="+c.bootstrap[0], "XDG_CONFIG_HOME="+c.Dir())
		out, _ := cmd.CombinedOutput()
		c.t.Logf("$ %s\n%.2500s", command, out)
		fmt.Fprintf(&all, "%s exit %d\n", strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode())
	}
	return all.String()
}

type runbook struct {
	*diagnosed
	name string
}

func (b runbook) commands(heading string) []string {
	return testkit.ManualCommands(b.t, "docs/runbooks/"+b.name+".md", heading)
}

// look repeats a section that only reads until it shows what is wanted.
func (b runbook) look(heading, want string) {
	b.t.Helper()
	b.await(want, func() string { return b.run(b.commands(heading)...) })
}

// do runs a section once.
func (b runbook) do(heading string) {
	b.t.Helper()
	for _, command := range b.commands(heading) {
		if got := b.run(command); !strings.HasSuffix(got, " exit 0\n") {
			b.t.Fatalf("%s: got %s, want success", command, got)
		}
	}
}

// createOrders creates a topic whose partitions node 1 leads and node 2 follows.
func (c *diagnosed) createOrders(partitions int32) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1, 2}})
	}
	resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 30_000}).RequestWith(c.t.Context(), c.Client)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
}

func TestLaggingReplicaRunbook(t *testing.T) {
	slots.Parallel(t)
	b := runbook{startProcesses(t, testkit.PlaygroundOptions{Storage: 2}, "broker.session.timeout.ms=6000", "broker.heartbeat.interval.ms=500"), "lagging-replica"}
	b.createOrders(1)
	b.produce(b.Client, "orders", 10, 0)
	b.awaitHealthy()
	b.await(`follower_ack_waits_total\{follower="2"\} [1-9]`, b.metrics("storage-1"))

	b.Pause("storage-2")
	b.Client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, nil)
	b.await(`follower_ack_pending_seconds\{follower="2"\} (0\.|[1-9])`, b.metrics("storage-1"))
	b.Kill("storage-2")
	b.look("Find the replica", `exit 0\n.*Node 2 is down.*orders:0.*exit 3`)

	b.produce(b.Client, "orders", 4000, 0)
	b.run("chancery configs set node 1 leader.replication.throttled.rate=1000",
		"chancery configs set topic orders min.insync.replicas=2 leader.replication.throttled.replicas=*")
	b.Start("storage-2")
	b.look("Find the replica", `orders.*exit 0\n.*Without node 2 the ISR is smaller.*A replication throttle limits node 2.*records behind.*exit 3`)
	b.do("Remove a throttle")
	b.awaitHealthy()
	b.look("Check", clean)
}

// clean is the end of a diagnosis that has found nothing, unless the test machine's own disk is nearly full.
const clean = `(exit 0|nearly full.*exit 3)\n`

func TestHotPartitionRunbook(t *testing.T) {
	slots.Parallel(t)
	b := runbook{startProcesses(t, testkit.PlaygroundOptions{Storage: 2}), "hot-partition"}
	b.createOrders(4)
	importer := b.NewClient(kgo.ClientID("importer"))
	b.produce(importer, "orders", 1000, 0)
	b.look("Find the partition and its producer", `orders.*exit 0\n.*orders:0: .* on node 1, 100%.*\n.*importer.*exit 0\n.*customer-7.*exit 0`)
	b.await(`top_client_bytes_per_second\{client_id="importer"`, b.metrics("gateway-1"))
	b.do("Relieve the node")
	b.await(`Partition:0\} Leader:2 .*BytesOutPerSecond:[1-9]`, reported(b.diagnosed, report.HotPartitions, report.TopicsQuery{}))
	b.do("Limit the producer")
	b.await(`throttled: .*importer`, func() string {
		importer.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900<<10)}, nil)
		return b.findings()
	})
}

// consume runs a member of billing that cannot get past a record, and keeps committing the offset that it has reached.
func (c *diagnosed) consume(poison int64) (stop func()) {
	client := c.NewClient(kgo.ClientID("biller"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		var done []*kgo.Record
		for stuck := false; ctx.Err() == nil; {
			poll, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			for _, r := range client.PollFetches(poll).Records() {
				stuck = stuck || r.Offset == poison
				if !stuck {
					done = []*kgo.Record{r}
				}
			}
			cancel()
			client.CommitRecords(ctx, done...)
		}
	})
	stop = func() {
		cancel()
		wg.Wait()
		client.Close()
	}
	c.t.Cleanup(stop)
	return stop
}

func TestStuckGroupRunbook(t *testing.T) {
	slots.Parallel(t)
	b := runbook{startProcesses(t, testkit.PlaygroundOptions{}), "stuck-group"}
	b.CreateTopic("orders", 1, 1)
	b.produce(b.Client, "orders", 100, 0)
	stop := b.consume(42)
	b.look("Find the cause", `offset does not advance.*58 records.*orders:0 is at offset 42.*exit 3\n.*biller.*exit 0`)
	b.look("Look at the record", `"offset": ?42.*exit 0`)
	if got := b.run(b.commands("Skip it")...); !strings.Contains(got, "biller") || !strings.HasSuffix(got, "exit 1\n") {
		t.Fatalf("got %s, want a refusal that names the member", got)
	}
	stop()
	b.look("Find the cause", `no members.*exit 3`)
	b.do("Skip it")
	stop = b.consume(42)
	b.awaitLag("billing", "0 records.*")
	b.awaitHealthy()
	stop()
	b.do("Go back")
	b.awaitLag("billing", "58 records.*")
}

// hang writes a transactional batch of which no coordinator knows, as the delayed request of an older client does.
func (c *diagnosed) hang(topic string, producerID int64) {
	o := recordbatch.NewOptions()
	o.ProducerID = producerID
	o.ProducerEpoch = 0
	o.BaseSequence = 0
	o.Transactional = true
	builder := recordbatch.NewBuilder(recordbatch.NewCodecs(), o)
	builder.Append(time.Now().UnixMilli(), nil, []byte("late"))
	batch, err := builder.Build()
	c.Must(err)
	req := kmsg.ProduceRequest{TransactionID: new("forgotten"), Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	resp, err := req.RequestWith(c.t.Context(), c.NewClient(kgo.MaxVersions(kversion.V3_5_0())))
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func TestHangingTransactionRunbook(t *testing.T) {
	slots.Parallel(t)
	b := runbook{startProcesses(t, testkit.PlaygroundOptions{}, "transaction.partition.verification.enable=false",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=100"), "hanging-transaction"}
	b.CreateTopic("orders", 1, 1)
	b.produce(b.Client, "orders", 42, 0)
	b.hang("orders", 7777)
	b.produce(b.Client, "orders", 10, 0)
	b.RestartWith("coordinator-1", "transaction.max.timeout.ms=500")
	b.Stop("storage-1")
	b.Restart("storage-1")
	b.consume(-1)
	b.await(`late_transaction_age_seconds\{partition="0",producer_id="7777",topic="orders"\}.*late_transactions_count 1\n`, b.metrics("storage-1"))
	b.look("Find it", `no coordinator knows it.*--start-offset 42.*open transaction hides.*billing.*exit 3\n.*7777.*exit 3`)
	b.do("Abort it")
	b.awaitLag("billing", "0 records, 0h, 0 blocked.*")

	b.RestartWith("coordinator-1", "transaction.max.timeout.ms")
	checkout := b.NewClient(kgo.TransactionalID("checkout"), kgo.TransactionTimeout(10*time.Minute))
	b.Must(checkout.BeginTransaction())
	b.produce(checkout, "orders", 1, 0)
	b.RestartWith("coordinator-1", "transaction.max.timeout.ms=500")
	b.await(`late_transactions_count 1\n`, b.metrics("storage-1"))
	b.look("Find it", `keeps its transaction open.*transactions terminate checkout.*exit 3\n.*exit 0`)
	b.do("Terminate a live one")
	b.awaitLag("billing", "0 records, 0h, 0 blocked.*")
	b.await(`late_transactions_count 0\n`, b.metrics("storage-1"))
	b.awaitHealthy()
}

func TestStoreAwayRunbook(t *testing.T) {
	slots.Parallel(t)
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	proxy := s3.NewProxy(t, server.Endpoint)
	b := runbook{startProcesses(t, testkit.PlaygroundOptions{Tiering: 1},
		"remote.log.storage.system.enable=true", "remote.log.storage.manager.class.name=s3", "rsm.config.bucket=segments",
		"rsm.config.endpoint="+proxy.Endpoint, "rsm.config.region="+s3.Region, "rsm.config.access.key="+s3.AccessKey,
		"rsm.config.secret.key="+s3.SecretKey), "store-away"}
	b.CreateTopic("orders", 1, 1, "remote.storage.enable=true", "segment.bytes=1048576")
	b.await(`none has been closed yet`, func() string { return b.run(b.commands("Check")[0]) })

	proxy.Script(func(string, *http.Request) s3.Fault {
		return s3.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
	})
	b.produce(b.Client, "orders", 2500, 0)
	b.look("Find the cause", `object store fail.*orders:0: \d segments.*AccessDenied.*node 1 is full in about.*exit 3`)
	b.look("Gain time", `storage-1.*exit 0\n.*orders.*exit 0`)

	proxy.Script(func(string, *http.Request) s3.Fault { return s3.Fault{} })
	b.await(`RemoteSegments:[2-9] .*CopyLagSegments:0 `, reported(b.diagnosed, report.Tiering, report.TopicsQuery{}))
	b.awaitHealthy()
	check := b.commands("Check")
	check[1] += " --admin " + b.Process("tiering-1").Addresses["admin"]
	b.await(clean+`.*exit 0\n$`, func() string { return b.run(check...) })

	b.Stop("tiering-1")
	b.look("Find the cause", `No tiering instance is running.*exit 3`)
}
