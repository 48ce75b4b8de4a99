package tiering_test

import (
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// forQuickRounds returns the settings of a cluster that compacts in the store within seconds.
func forQuickRounds(more ...map[string]string) map[string]string {
	properties := tiered.Properties()
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms": "100", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		"log.retention.check.interval.ms": "200", "log.cleaner.backoff.ms": "200",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
	})
	for _, layer := range more {
		maps.Copy(properties, layer)
	}
	return properties
}

func TestClientsReadATableFromTheStoreInCI(t *testing.T) {
	slots.Parallel(t)
	bootstrap := []string{testkit.StartAll(t, testkit.AllOptions{Properties: forQuickRounds()}).Bootstrap}
	tables := testkit.Connect(t, bootstrap).CreateSparseTables()
	read := func(t *testing.T, cl clients.Client, tables []*testkit.Table) {
		for _, table := range tables {
			scan := table.NewScan()
			err := cl.ReadAll(testkit.RecoveryContext(t), bootstrap, []string{table.Topic}, 1, func(r clients.Consumed) bool {
				isMarker := cl == clients.KafkaGo{} && r.Key[0] == 0
				return isMarker || scan.Take(r.Key, r.Value)
			})
			if wrong := scan.Err(); err != nil || wrong != nil {
				t.Errorf("%v; the client ended with %v", wrong, err)
			}
		}
	}
	for _, cl := range []clients.Client{clients.Franz{}, clients.Sarama{}} {
		t.Run(cl.Name(), func(t *testing.T) { read(t, cl, tables) })
	}
	// It passes on markers and aborted records, as it does with Kafka.
	t.Run("kafka-go", func(t *testing.T) { read(t, clients.KafkaGo{}, tables[:len(tables)-1]) })
	t.Run("confluent-kafka-go", func(t *testing.T) {
		cl, err := clients.NewConfluent()
		need.Met(t, "librdkafka", err)
		read(t, cl, tables)
	})
}

// uploadGate lets a number of segments into an S3 store, and refuses the others.
type uploadGate struct {
	allowed, refused atomic.Int64
	settings         map[string]string
}

func startUploadGate(t *testing.T) *uploadGate {
	server := s3.Start(t, false)
	server.CreateBucket(t, "tables")
	proxy := s3.NewProxy(t, server.Endpoint)
	g := &uploadGate{settings: map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.endpoint": proxy.Endpoint, "rsm.config.bucket": "tables",
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
	}}
	proxy.Script(func(op string, r *http.Request) s3.Fault {
		if op != "put" || !strings.HasSuffix(r.URL.Path, ".seg") || g.allowed.Add(-1) >= 0 {
			return s3.Fault{}
		}
		g.refused.Add(1)
		return s3.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
	})
	return g
}

// lead makes a node the leader of a topic that has a replica on each of three nodes.
func lead(t *testing.T, c *testkit.Cluster, topic string, node int32) {
	t.Helper()
	c.AwaitInSync(topic)
	var replicas kadm.AlterPartitionAssignmentsReq
	replicas.Assign(topic, 0, []int32{node, node%3 + 1, (node+1)%3 + 1})
	assigned, err := c.AdminClient.AlterPartitionAssignments(t.Context(), replicas)
	c.Must(err)
	c.Must(assigned.Error())
	wait.Until(t, fmt.Sprint("node ", node, " to lead"), func() error {
		_, err := c.AdminClient.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
		if leader, _ := leaderOf(t, c.AdminClient, topic); leader != node {
			return fmt.Errorf("the leader is %d (%w)", leader, err)
		}
		return nil
	})
}

// Node 1 has a deleted key's value in its first segment, and the others have dropped the tombstone. The beginning of its log before
// the rest of theirs would bring the key back.
func TestACompactedTopicIsTieredWhileItRuns(t *testing.T) {
	slots.Parallel(t)
	const topic = "customers"
	gate := startUploadGate(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Tiering: 1, Properties: forQuickRounds(gate.settings)})
	c := testkit.Connect(t, o.Bootstrap, kgo.MetadataMinAge(testkit.QuickMetadata))
	onDisk := func(node, text string) []string { return testkit.FilesHolding(t, o.DataOf(node), text) }
	o.RestartWith("storage-1", "log.cleaner.threads=0")
	table := c.CreateTable(topic, 3, []string{
		"cleanup.policy=compact", "internal.segment.bytes=4096", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=200",
		"file.delete.delay.ms=200", "min.insync.replicas=2",
	})
	// Two large values keep the cleaner from merging the first segment, so it ends at the same offset on all replicas.
	large := strings.Repeat("x", 3000)
	c.Must(table.Commit("early-leaver=1", "late-leaver=1", "first="+large))
	c.Must(table.Commit("second=" + large))
	c.Must(table.Commit("early-leaver"))
	stopWriting := table.KeepChanging()
	wait.For(t, "two replicas to drop a tombstone", func() bool {
		return len(onDisk("storage-2", "early-leaver"))+len(onDisk("storage-3", "early-leaver")) == 0
	})
	if files := onDisk("storage-1", "early-leaver"); len(files) != 2 {
		t.Fatalf("node 1 has the deleted key in %q, want its value and its tombstone in two segments", files)
	}
	stopWriting()
	// From now on a scan may take its time, and segments close more slowly than a busy machine uploads them.
	c.SetTopicConfig(topic, "delete.retention.ms", "3600000")
	c.SetTopicConfig(topic, "internal.segment.bytes", "1048576")
	c.Must(table.Renew())
	stopWriting = table.KeepChanging()

	lead(t, c, topic, 1)
	gate.allowed.Store(1)
	c.Run("configs set topic " + topic + " remote.storage.enable=true local.retention.ms=300 max.compaction.lag.ms=2000 --execute")
	wait.For(t, "the upload to stand after its first segment", func() bool { return gate.refused.Load() > 0 })
	table.Check()
	lead(t, c, topic, 2)
	gate.allowed.Store(1 << 30)
	wait.For(t, "the first round", func() bool {
		table.Check()
		return table.Compaction().LastRoundMs > 0
	})
	lead(t, c, topic, 3)
	table.Check()
	stopWriting()

	// A stopped replica could bring values back, so its partition is not compacted, and that is reported.
	o.Stop("storage-1")
	c.Must(table.Commit("late-leaver"))
	wait.Until(t, "the partition to be overdue", func() error {
		if state := table.Compaction(); state.OverdueMs == 0 || state.WaitsFor != report.WaitsForReplica || !strings.Contains(state.Detail, "node 1") {
			return fmt.Errorf("got %+v, want it to wait for node 1", state)
		}
		return nil
	})
	if out := c.Shell().Run("chancery diagnose"); !strings.Contains(out, "compaction-overdue") || !strings.Contains(out, string(report.WaitsForReplica)) {
		t.Errorf("diagnose says %s, want the overdue partition and its reason", out)
	}
	o.Restart("storage-1")
	lead(t, c, topic, 1)
	table.CheckCompacted()
	wait.For(t, "the deleted keys to leave the disks", func() bool { return len(testkit.FilesHolding(t, o.Dir(), "-leaver")) == 0 })
	tiered.CheckStore(t, o.Playground)
}

func TestUpgradeWithATableInTheStore(t *testing.T) { testkit.FromEachRelease(t, upgradeWithATable) }

func upgradeWithATable(t *testing.T, released string) {
	store := map[string]string{"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": filepath.Join(t.TempDir(), "store")}
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1, Controllers: 1, Tiering: 1, Binary: released, Properties: forQuickRounds(store)})
	c := testkit.Connect(t, o.Bootstrap, kgo.MetadataMinAge(testkit.QuickMetadata))
	roll := func(binary, processes string) {
		o.Run("gateway-1", "chancery playground roll "+processes+" --data /tmp/pg --gateway-pause 0s --binary "+binary)
	}
	table := c.CreateTable("customers", 1, []string{"cleanup.policy=compact", "delete.retention.ms=200", "file.delete.delay.ms=200"})
	c.Must(table.Change())
	o.Run("gateway-1", "chancery configs set topic customers remote.storage.enable=true local.retention.ms=300 max.compaction.lag.ms=1000 --execute")
	table.AwaitRound()
	roll(testkit.Binary(t), "controller-1 gateway-1 coordinator-1 storage-1")
	c.Must(table.Change())
	table.AwaitRound() // The release's tiering instance compacts for the upgraded node.
	roll(testkit.Binary(t), "tiering-1")
	for range 5 {
		c.Must(table.Change())
	}
	table.AwaitPurged()

	// The rollback meets rounds that are under way.
	c.SetTopicConfig(table.Topic, "delete.retention.ms", "3600000")
	stopWriting := table.KeepChanging()
	table.AwaitRound()
	const all = "tiering-1 storage-1 coordinator-1 gateway-1 controller-1"
	roll(released, "tiering-1")
	stopWriting()
	roll(released, strings.TrimPrefix(all, "tiering-1 "))
	table.Check()
	c.Must(table.Change())
	ends, err := c.EndOffsets(table.Topic)
	c.Must(err)
	tiered.AwaitOffset(t, o.Bootstrap, table.Topic, 0, tiered.EarliestLocal, ends[0])
	table.Check()
	wait.Until(t, "the release's fsck to pass", func() error {
		if out, err := exec.CommandContext(t.Context(), released, "tiering", "fsck", "--verify", "--admin", o.AdminOf("tiering-1")).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})

	roll(testkit.Binary(t), all)
	c.Must(table.Change())
	table.CheckCompacted()
	tiered.CheckStore(t, o.Playground)
}
