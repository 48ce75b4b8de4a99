//go:build recovery

package e2e_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

func TestRecoverControllerDiskLost(t *testing.T) {
	t.Parallel()
	o := startOperator(t, testkit.PlaygroundOptions{Storage: 1})
	o.refused("controller-3", "chancery controllerd join --replace --admin localhost:9644", "not waiting to join")
	o.destroy("controller-3")
	o.Start("controller-3")
	o.says("controller-3", "chancery controllerd join --replace")
	o.refused("controller-3", "chancery controllerd join --admin localhost:9644", "already has a voter 1003")
	o.follow("controller-disk-lost", "Replace the voter", "controller-3")
	o.Stop("controller-3")
	o.Restart("controller-3")

	// Once controller-1 is removed, every change needs the new voter.
	meta, _ := os.ReadFile(filepath.Join(o.dataOf("controller-1"), "meta.properties"))
	id, _ := base64.RawURLEncoding.DecodeString(string(regexp.MustCompile(`directory.id=(.*)`).FindSubmatch(meta)[1]))
	remove := &kmsg.RemoveRaftVoterRequest{VoterID: controllerIDs + 1, VoterDirectoryID: [16]byte(id)}
	resp, err := remove.RequestWith(recoveryContext(t), newClient(t, o.Bootstrap))
	await(recoveryContext(t), t, "the removed controller to exit", func() (bool, error) { return o.Process("controller-1").PID == 0, fmt.Errorf("%+v, %w", resp, err) })
	if o.HasFailed("controller-1") {
		t.Error("the removed controller failed, want exit status 0")
	}
	createTopics(recoveryContext(t), t, admin(t, o.Bootstrap), 1, 1, nil, "after")
}

func TestRecoverLostQuorum(t *testing.T) {
	t.Parallel()
	o := startOperator(t, testkit.PlaygroundOptions{Storage: 1})
	createTopics(t.Context(), t, admin(t, o.Bootstrap), 1, 1, nil, "kept")
	fill(t, o.Bootstrap, "kept", 0, 0, 100)
	o.follow("metadata-backup", "Back up", "controller-1") // Proves that the survivor has the topic.
	o.destroy("controller-2", "controller-3")
	o.says("controller-1", o.Process("controller-3").Addresses["quorum"]+" does not answer")
	o.says("gateway-1", "no controller in controller.quorum.bootstrap.servers is available: "+o.Process("controller-1").Addresses["grpc"])
	const command = "chancery controllerd recover --config controllerd.properties"
	o.refused("controller-1", command, "--force-new-cluster")
	o.refused("controller-1", command+" --force-new-cluster", "stop the controller first")
	o.refused("controller-2", command+" --force-new-cluster", "has no metadata log")

	o.Stop("controller-1")
	o.follow("lost-quorum", "Recover the survivor", "controller-1")
	o.Restart("controller-1")
	// Together these two are a majority of controller.quorum.voters. They must not found a second quorum.
	o.Start("controller-2")
	o.Start("controller-3")
	o.says("controller-2", "is not a voter")
	o.says("controller-3", "is not a voter")
	o.follow("lost-quorum", "Add the others", "controller-2", "controller-3")
	o.startAll()
	o.Stop("controller-1")
	createTopics(recoveryContext(t), t, admin(t, o.Bootstrap), 1, 1, nil, "after")
	fill(t, o.Bootstrap, "kept", 0, 100, 200)
	readFrom(t, o.Bootstrap, "kept", 0, 0, 200)
}

func TestRecoverMetadataBackup(t *testing.T) {
	t.Parallel()
	o := startOperator(t, testkit.PlaygroundOptions{Storage: 2})
	createTopics(t.Context(), t, admin(t, o.Bootstrap), 1, 2, nil, "kept")
	commitOffset(t, newClient(t, o.Bootstrap), "kept", 0)
	o.follow("metadata-backup", "Back up", "controller-2")
	o.run("gateway-1", "chancery playground roll storage-1 storage-2 --data /tmp/pg") // The logs get epochs that the backup lacks.
	fill(t, o.Bootstrap, "kept", 0, 0, 100)
	commitOffset(t, newClient(t, o.Bootstrap), "kept", 42)
	o.refused("controller-1", "chancery controllerd restore --from metadata.backup --config controllerd.properties", "move the directory away")

	controllers := []string{"controller-1", "controller-2", "controller-3"}
	o.destroy(controllers...)
	for _, name := range []string{"gateway-1", "coordinator-1", "storage-1", "storage-2"} {
		o.Kill(name)
	}
	o.follow("metadata-backup", "Restore", controllers...)
	o.startAll()
	fill(t, o.Bootstrap, "kept", 0, 100, 200)
	readFrom(t, o.Bootstrap, "kept", 0, 0, 200)
	adm := admin(t, o.Bootstrap)
	awaitPartitions(t, adm, "kept", "two replicas in sync", func(d kadm.PartitionDetail) bool { return len(d.ISR) == 2 })
	if got, err := adm.FetchOffsets(recoveryContext(t), "readers"); got["kept"][0].At != 42 {
		t.Errorf("got offsets %v, %v; want 42", got, err)
	}
}

func TestRecoverNodeGone(t *testing.T) {
	t.Parallel()
	o := startOperator(t, testkit.PlaygroundOptions{Storage: 4, Controllers: 1})
	l := startLoad(t, o.Playground, "events")
	o.destroy("storage-3")
	o.Restart("storage-3")
	awaitProbe(t, o.adminOf("storage-3")+"/readyz/replicas", "200 ok")
	o.follow("node-gone", "Replace it", "gateway-1")
	l.awaitProgress("the replacement")

	o.destroy("storage-3")
	awaitNoLeader(t, l.adm, l.topic, 3)
	o.follow("node-gone", "Or move its replicas", "gateway-1")
	awaitPartitions(t, l.adm, l.topic, "three replicas without node 3", func(d kadm.PartitionDetail) bool { return len(d.ISR) == 3 && !slices.Contains(d.Replicas, 3) })
	l.finish(o.Bootstrap)
}

func TestRecoverWholeCluster(t *testing.T) {
	t.Parallel()
	properties := map[string]string{"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir()}
	maps.Copy(properties, tieringOn)
	o := startOperator(t, testkit.PlaygroundOptions{Storage: 2, LogDirs: 2, Controllers: 1, Tiering: 1, Properties: properties})
	tieredTopic(t, o.Bootstrap, "archive", 1, 2, nil)
	tieredTopic(t, o.Bootstrap, "open", 1, 2, map[string]*string{"local.retention.ms": set("3600000")})
	fill(t, o.Bootstrap, "archive", 0, 0, 1500)
	awaitOffset(t, o.Bootstrap, "archive", 0, earliestLocal, 1)
	o.follow("metadata-backup", "Back up", "controller-1")
	o.run("gateway-1", "chancery playground roll storage-1 storage-2 --data /tmp/pg")
	fill(t, o.Bootstrap, "archive", 0, 1500, 3000)
	tieredTopic(t, o.Bootstrap, "late", 1, 2, nil)
	fill(t, o.Bootstrap, "late", 0, 0, 10)
	// This transaction starts in a segment that is copied, and is aborted in one that is lost.
	txn := newClient(t, o.Bootstrap, kgo.TransactionalID("open"), kgo.DefaultProduceTopic("open"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	large := make([]byte, 600_000)
	if err := errors.Join(txn.BeginTransaction(), txn.ProduceSync(t.Context(), kgo.SliceRecord(large), kgo.SliceRecord(large)).FirstErr(),
		txn.EndTransaction(t.Context(), kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
	awaitOffset(t, o.Bootstrap, "open", 0, latestTiered, 0)
	awaitOffset(t, o.Bootstrap, "late", 0, earliestLocal, 10)
	awaitOffset(t, o.Bootstrap, "archive", 0, earliestLocal, 3000)

	for _, p := range o.Processes() {
		o.destroy(p.Name)
		os.RemoveAll(o.dataOf(p.Name) + "-2")
	}
	inventory := testkit.ManualCommands(t, "docs/runbooks/restore-cluster.md", "Take an inventory")[0]
	o.refused("tiering-1", inventory, "the backup has no partition 0")
	o.run("tiering-1", inventory+" --partial")
	o.follow("restore-cluster", "Restore the controllers", "controller-1")
	o.follow("restore-cluster", "Restore the storage nodes", "storage-1", "storage-2")
	o.refused("storage-1", "chancery storaged restore --from store.inventory --config storaged.properties", "has been used")
	o.startAll()
	fill(t, o.Bootstrap, "archive", 0, 3000, 3100)
	readFrom(t, o.Bootstrap, "archive", 0, 0, 3100)
	awaitOffset(t, o.Bootstrap, "archive", 0, earliestLocal, 3100)
	o.run("gateway-1", "chancery playground roll storage-1 storage-2 tiering-1 --data /tmp/pg")
	readFrom(t, o.Bootstrap, "archive", 0, 0, 3100)

	fill(t, o.Bootstrap, "open", 0, 2, 3)
	committed := newClient(t, o.Bootstrap, kgo.ConsumeTopics("open"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := committed.PollFetches(recoveryContext(t)); got.NumRecords() != 1 || got.Records()[0].Offset != 2 {
		t.Errorf("read_committed got %d records, %v; want only the one after the aborted transaction", got.NumRecords(), got.Err())
	}
}
