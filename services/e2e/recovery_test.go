//go:build recovery

package e2e_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestRecoverControllerDiskLost(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1})
	o.Refused("controller-3", "chancery controllerd join --replace --admin localhost:9644", "not waiting to join")
	o.Destroy("controller-3")
	o.Start("controller-3")
	o.Says("controller-3", "chancery controllerd join --replace")
	o.Refused("controller-3", "chancery controllerd join --admin localhost:9644", "already has a voter 1003")
	o.Follow("controller-disk-lost", "Replace the voter", "controller-3")
	o.Stop("controller-3")
	o.Restart("controller-3")

	// Once controller-1 is removed, every change needs the new voter.
	meta, _ := os.ReadFile(filepath.Join(o.DataOf("controller-1"), "meta.properties"))
	id, _ := base64.RawURLEncoding.DecodeString(string(regexp.MustCompile(`directory.id=(.*)`).FindSubmatch(meta)[1]))
	remove := &kmsg.RemoveRaftVoterRequest{VoterID: testkit.ControllerIDs + 1, VoterDirectoryID: [16]byte(id)}
	resp, err := remove.RequestWith(testkit.RecoveryContext(t), testkit.ClientOf(t, o.Bootstrap))
	wait.Within(testkit.RecoveryContext(t), t, "the removed controller to exit", func() (bool, error) { return o.Process("controller-1").PID == 0, fmt.Errorf("%+v, %w", resp, err) })
	if o.HasFailed("controller-1") {
		t.Error("the removed controller failed, want exit status 0")
	}
	testkit.CreateTopics(testkit.RecoveryContext(t), t, testkit.AdminOf(t, o.Bootstrap), 1, 1, nil, "after")
}

func TestRecoverLostQuorum(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1})
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, o.Bootstrap), 1, 1, nil, "kept")
	tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
	o.Follow("metadata-backup", "Back up", "controller-1") // Proves that the survivor has the topic.
	o.Destroy("controller-2", "controller-3")
	o.Says("controller-1", o.Process("controller-3").Addresses["quorum"]+" does not answer")
	o.Says("gateway-1", "no controller in controller.quorum.bootstrap.servers is available: "+o.Process("controller-1").Addresses["grpc"])
	const command = "chancery controllerd recover --config controllerd.properties"
	o.Refused("controller-1", command, "--force-new-cluster")
	o.Refused("controller-1", command+" --force-new-cluster", "stop the controller first")
	o.Refused("controller-2", command+" --force-new-cluster", "has no metadata log")

	o.Stop("controller-1")
	o.Follow("lost-quorum", "Recover the survivor", "controller-1")
	o.Restart("controller-1")
	// Together these two are a majority of controller.quorum.voters. They must not found a second quorum.
	o.Start("controller-2")
	o.Start("controller-3")
	o.Says("controller-2", "is not a voter")
	o.Says("controller-3", "is not a voter")
	o.Follow("lost-quorum", "Add the others", "controller-2", "controller-3")
	o.StartAll()
	o.Stop("controller-1")
	testkit.CreateTopics(testkit.RecoveryContext(t), t, testkit.AdminOf(t, o.Bootstrap), 1, 1, nil, "after")
	tiered.Fill(t, o.Bootstrap, "kept", 0, 100, 200)
	tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 200)
}

// Two of five voters survive, and the one that is not chosen joins again with the lost ones.
func TestRecoverLostQuorumOfFive(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1, Controllers: 5})
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, o.Bootstrap), 1, 1, nil, "kept")
	o.Follow("metadata-backup", "Back up", "controller-4")
	others := []string{"controller-1", "controller-2", "controller-3", "controller-5"}
	o.Destroy(others[:3]...)
	for _, name := range others[:3] {
		o.Says("controller-4", o.Process(name).Addresses["quorum"]+" does not answer")
	}
	o.Stop("controller-4")
	o.Destroy("controller-5")
	o.Follow("lost-quorum", "Recover the survivor", "controller-4")
	o.Restart("controller-4")
	for _, name := range others {
		o.Start(name)
	}
	for _, name := range others {
		o.Says(name, "is not a voter")
	}
	o.Follow("lost-quorum", "Add the others", others...)
	o.StartAll()
	o.Destroy("controller-4", "controller-1")
	testkit.CreateTopics(testkit.RecoveryContext(t), t, testkit.AdminOf(t, o.Bootstrap), 1, 1, nil, "after")
	tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
	tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 100)
}

// A log file that runs away takes every byte that the only controller releases, while metadata changes and clients write.
func TestRecoverControllerDiskFull(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1})
	dir := o.DataOf("controller-1")
	o.Stop("controller-1")
	need.Met(t, "the right to mount a disk", errors.Join(os.Rename(dir, dir+"-old"), os.Mkdir(dir, 0o700), mountDisk(t, dir, 256)))
	os.Remove(dir + "-old/quorum/ballast") // The reserve was sized for the large disk.
	if err := os.CopyFS(dir, os.DirFS(dir+"-old")); err != nil {
		t.Fatal(err)
	}
	o.Restart("controller-1")
	l := startLoad(t, o.Playground, "events")
	free := keepFull(t, dir)
	o.Logs("controller-1", "bytes_left=0")
	for i := range 300 {
		change := []kadm.AlterConfig{{Name: "leader.replication.throttled.replicas", Value: new(strings.Repeat("9:9,", 200) + fmt.Sprint("9:", i))}}
		if got, err := l.adm.AlterTopicConfigs(testkit.RecoveryContext(t), change, l.topic); err != nil || got[0].Err != nil {
			t.Fatalf("change %d: got %v, %v; want no error", i, got, err)
		}
	}
	l.awaitProgress("filling the disk")
	free()
	o.Kill("controller-1")
	o.Restart("controller-1")
	testkit.CreateTopics(testkit.RecoveryContext(t), t, l.adm, 1, 1, nil, "after")
	l.finish(o.Bootstrap)
}

// The same with everything in one process: each record must be there once, also after a crash.
func TestRecoverOneProcessDiskFull(t *testing.T) {
	slots.Parallel(t)
	dir := t.TempDir()
	address := testkit.FreeAddress(t)
	adminPort := testkit.FreeAddress(t)
	need.Met(t, "the right to mount a disk", mountDisk(t, dir, 256))
	args := []string{"all", "--data", dir, "--kafka-listen", address, "--set", "admin.listeners=" + adminPort}
	cmd := startProcess(t, nil, args...)
	awaitReadyz(t, adminPort)
	cl := testkit.ClientOf(t, []string{address})
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "events", "probe")
	commitOffset(t, cl, "events", 0)
	ctx, stop := context.WithCancel(t.Context())
	producer := testkit.ClientOf(t, []string{address}, kgo.ProducerBatchCompression(kgo.NoCompression()))
	var written int64
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for ; testkit.NextTick(ctx, 5*time.Millisecond); written++ {
			producer.Produce(t.Context(), &kgo.Record{Topic: "events", Value: tiered.Value(written)}, nil)
		}
	})
	for round := range 2 {
		free := keepFull(t, dir)
		testkit.AwaitProbe(t, adminPort+"/readyz", "is full")
		// These use up the reserves, and may time out once those are gone.
		full, cancel := context.WithTimeout(ctx, 12*time.Second)
		for i := 0; testkit.NextTick(full, 200*time.Millisecond); i++ {
			kadm.NewClient(cl).CreateTopic(full, 1, 1, nil, fmt.Sprint("new-", round, "-", i))
		}
		cancel()
		free()
		awaitWritable(t, testkit.ClientOf(t, []string{address}), "probe", "deleting the other files")
		commitOffset(t, cl, "events", 1)
	}
	stop()
	load.Wait()
	if err := producer.Flush(testkit.RecoveryContext(t)); err != nil {
		t.Fatal(err)
	}
	cmd.Process.Kill()
	cmd.Wait()
	startProcess(t, nil, args...)
	awaitReadyz(t, adminPort)
	tiered.ReadFrom(t, []string{address}, "events", 0, 0, written)
}

// keepFull takes all space that becomes free in a directory, until free is called.
func keepFull(t *testing.T, dir string) (free func()) {
	f, err := os.Create(filepath.Join(dir, "filler"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var filling sync.WaitGroup
	filling.Go(func() {
		defer os.Remove(f.Name())
		defer f.Close()
		for block := make([]byte, 4096); ctx.Err() == nil; {
			if _, err := f.Write(block); err != nil {
				testkit.NextTick(ctx, 20*time.Millisecond)
			}
		}
	})
	t.Cleanup(filling.Wait)
	return func() { stop(); filling.Wait() }
}

func TestRecoverMetadataBackup(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0"}
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 2, Properties: properties})
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, o.Bootstrap), 1, 2, map[string]*string{"retention.ms": new("1")}, "kept")
	commitOffset(t, testkit.ClientOf(t, o.Bootstrap), "kept", 0)
	registerSchema(o, "int")
	o.Follow("metadata-backup", "Back up", "controller-2")
	o.Run("gateway-1", "chancery configs set topic kept retention.ms=-1 -b gateway:9092")
	o.Run("gateway-1", "chancery playground roll storage-1 storage-2 --data /tmp/pg") // The logs get epochs that the backup lacks.
	tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
	commitOffset(t, testkit.ClientOf(t, o.Bootstrap), "kept", 42)
	o.Refused("controller-1", "chancery controllerd restore --from metadata.backup --config controllerd.properties", "move the directory away")

	controllers := []string{"controller-1", "controller-2", "controller-3"}
	o.Destroy(controllers...)
	for _, name := range []string{"gateway-1", "coordinator-1", "storage-1", "storage-2"} {
		o.Kill(name)
	}
	o.Follow("metadata-backup", "Restore", controllers...)
	o.StartAll()
	tiered.Fill(t, o.Bootstrap, "kept", 0, 100, 200)
	tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 200)
	adm := testkit.AdminOf(t, o.Bootstrap)
	testkit.AwaitPartitions(t, adm, "kept", "two replicas in sync", func(d kadm.PartitionDetail) bool { return len(d.ISR) == 2 })
	if got, err := adm.FetchOffsets(testkit.RecoveryContext(t), "readers"); got["kept"][0].At != 42 {
		t.Errorf("got offsets %v, %v; want 42", got, err)
	}
	if kept, next := registerSchema(o, "int"), registerSchema(o, "long"); kept != 1 || next < 1_000_000 {
		t.Errorf("got the ids %d and %d, want 1 for the earlier schema, and a skip past all that a restore can have lost", kept, next)
	}

	// The backup's retention is back, and has deleted nothing so far.
	tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 200)
	o.Refused("gateway-1", "chancery diagnose -b gateway:9092", "The restore of the metadata is not confirmed")
	o.Follow("metadata-backup", "Confirm the restore", "gateway-1")
	tiered.AwaitOffset(t, o.Bootstrap, "kept", 0, tiered.Earliest, 200)
	if out, _ := o.Try("gateway-1", "chancery diagnose -b gateway:9092"); strings.Contains(out, "not confirmed") {
		t.Errorf("got %s, want no finding about the restore", out)
	}
}

// registerSchema returns the id of a primitive type of Avro.
func registerSchema(o *testkit.Operator, name string) int {
	o.T.Helper()
	testkit.Must(o.T, os.WriteFile(filepath.Join(o.WorkDir, "type.avsc"), []byte(`"`+name+`"`), 0o644))
	o.Run("gateway-1", "chancery schemas register "+name+" type.avsc -b gateway:9092")
	out, err := o.Try("gateway-1", "chancery schemas show "+name+" -o json -b gateway:9092")
	testkit.Must(o.T, err)
	var version struct{ ID int }
	testkit.Must(o.T, json.Unmarshal([]byte(out), &version))
	return version.ID
}

func TestRecoverNodeGone(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 4, Controllers: 1})
	l := startLoad(t, o.Playground, "events")
	o.Destroy("storage-3")
	o.Restart("storage-3")
	testkit.AwaitProbe(t, o.AdminOf("storage-3")+"/readyz/replicas", "200 ok")
	o.Follow("node-gone", "Replace it", "gateway-1")
	l.awaitProgress("the replacement")

	o.Destroy("storage-3")
	testkit.AwaitNoLeader(t, l.adm, l.topic, 3)
	o.Follow("node-gone", "Or move its replicas", "gateway-1")
	testkit.AwaitPartitions(t, l.adm, l.topic, "three replicas without node 3", func(d kadm.PartitionDetail) bool { return len(d.ISR) == 3 && !slices.Contains(d.Replicas, 3) })
	l.finish(o.Bootstrap)
}

func TestRecoverWholeCluster(t *testing.T) {
	slots.Parallel(t)
	t.Run("directory", func(t *testing.T) {
		recoverWholeCluster(t, map[string]string{"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir()})
	})
	t.Run("s3", func(t *testing.T) {
		store := s3.Start(t, false)
		store.CreateBucket(t, "segments")
		recoverWholeCluster(t, map[string]string{
			"remote.log.storage.manager.class.name": "s3", "rsm.config.endpoint": store.Endpoint, "rsm.config.bucket": "segments",
			"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey, "rsm.config.prefix": "prod",
		})
	})
}

func recoverWholeCluster(t *testing.T, properties map[string]string) {
	maps.Copy(properties, tiered.Properties())
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 2, LogDirs: 2, Controllers: 1, Tiering: 1, Properties: properties})
	tiered.CreateTopic(t, o.Bootstrap, "archive", 1, 2, nil)
	tiered.CreateTopic(t, o.Bootstrap, "open", 1, 2, map[string]*string{"local.retention.ms": new("3600000")})
	tiered.Fill(t, o.Bootstrap, "archive", 0, 0, 1500)
	tiered.AwaitOffset(t, o.Bootstrap, "archive", 0, tiered.EarliestLocal, 1)
	o.Follow("metadata-backup", "Back up", "controller-1")
	o.Run("gateway-1", "chancery playground roll storage-1 storage-2 --data /tmp/pg")
	tiered.Fill(t, o.Bootstrap, "archive", 0, 1500, 3000)
	tiered.CreateTopic(t, o.Bootstrap, "late", 1, 2, nil)
	tiered.Fill(t, o.Bootstrap, "late", 0, 0, 10)
	// This transaction starts in a segment that is copied, and is aborted in one that is lost.
	txn := testkit.ClientOf(t, o.Bootstrap, kgo.TransactionalID("open"), kgo.DefaultProduceTopic("open"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	large := make([]byte, 600_000)
	if err := errors.Join(txn.BeginTransaction(), txn.ProduceSync(t.Context(), kgo.SliceRecord(large), kgo.SliceRecord(large)).FirstErr(),
		txn.EndTransaction(t.Context(), kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
	tiered.AwaitOffset(t, o.Bootstrap, "open", 0, tiered.LatestTiered, 0)
	tiered.AwaitOffset(t, o.Bootstrap, "late", 0, tiered.EarliestLocal, 10)
	tiered.AwaitOffset(t, o.Bootstrap, "archive", 0, tiered.EarliestLocal, 3000)

	for _, p := range o.Processes() {
		o.Destroy(p.Name)
		os.RemoveAll(o.DataOf(p.Name) + "-2")
	}
	inventory := testkit.ManualCommands(t, "docs/runbooks/restore-from-backup.md", "Take an inventory")[0]
	o.Refused("tiering-1", inventory, "the backup has no partition 0")
	o.Run("tiering-1", inventory+" --partial")
	o.Follow("restore-from-backup", "Restore the controllers", "controller-1")
	o.Follow("restore-from-backup", "Restore the storage nodes", "storage-1", "storage-2")
	o.Refused("storage-1", "chancery storaged restore --from store.inventory --config storaged.properties", "has been used")
	o.StartAll()
	tiered.Fill(t, o.Bootstrap, "archive", 0, 3000, 3100)
	tiered.ReadFrom(t, o.Bootstrap, "archive", 0, 0, 3100)
	o.Refused("tiering-1", "chancery tiering fsck --repair --older-than 0s --admin localhost:9644", "does not own the object store")
	o.Follow("restore-from-backup", "Take the store over", "tiering-1")
	o.Refused("tiering-1", "chancery tiering fsck --repair --older-than 0s --admin localhost:9644", "no record of deleting it; it is kept")
	tiered.AwaitOffset(t, o.Bootstrap, "archive", 0, tiered.EarliestLocal, 3100)
	o.Run("gateway-1", "chancery playground roll storage-1 storage-2 tiering-1 --data /tmp/pg")
	tiered.ReadFrom(t, o.Bootstrap, "archive", 0, 0, 3100)

	tiered.Fill(t, o.Bootstrap, "open", 0, 2, 3)
	committed := testkit.ClientOf(t, o.Bootstrap, kgo.ConsumeTopics("open"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := committed.PollFetches(testkit.RecoveryContext(t)); got.NumRecords() != 1 || got.Records()[0].Offset != 2 {
		t.Errorf("read_committed got %d records, %v; want only the one after the aborted transaction", got.NumRecords(), got.Err())
	}
}
