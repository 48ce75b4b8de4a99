package e2e_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/need"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startOnSmallDisk gives storage-1 a disk of 64 MiB, whose default floor is 16 MiB.
func startOnSmallDisk(t *testing.T, options testkit.PlaygroundOptions) *testkit.Operator {
	options.Controllers = 1
	o := testkit.StartOperator(t, options)
	o.Stop("storage-1")
	need.Met(t, "the right to mount a disk", mountDisk(t, o.DataOf("storage-1"), 64))
	o.Restart("storage-1")
	return o
}

func produceUntilFull(t *testing.T, cl *kgo.Client, topic string) {
	t.Helper()
	for range 1000 {
		if r := produceOnce(t, cl, topic, make([]byte, 500_000)); r.ErrorCode != 0 {
			if r.ErrorCode != kerr.KafkaStorageError.Code || r.ErrorMessage == nil || !strings.Contains(*r.ErrorMessage, "is full") {
				t.Fatalf("got %+v, want KAFKA_STORAGE_ERROR with a message about the disk", r)
			}
			return
		}
	}
	t.Fatal("500 MB were accepted, want a refusal")
}

func awaitWritable(t *testing.T, cl *kgo.Client, topic, after string) {
	t.Helper()
	begin := time.Now()
	wait.Within(testkit.RecoveryContext(t), t, "writes after "+after, func() (bool, error) {
		err := kerr.ErrorForCode(produceOnce(t, cl, topic, nil).ErrorCode)
		return err == nil, err
	})
	t.Logf("writes resumed %s after %s", time.Since(begin).Round(time.Millisecond), after)
}

func commitOffset(t *testing.T, cl *kgo.Client, topic string, at int64) {
	t.Helper()
	if err := kadm.NewClient(cl).CommitAllOffsets(testkit.RecoveryContext(t), "readers", kadm.Offsets{topic: {0: {Topic: topic, At: at, LeaderEpoch: -1}}}); err != nil {
		t.Fatalf("commit an offset: %v", err)
	}
}

// Each way of freeing space must work on a disk that producers have filled, without waiting for file.delete.delay.ms.
func TestFullDiskIsFreedInCI(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{"log.segment.bytes": "1048576", "log.cleaner.backoff.ms": "200"}
	maps.Copy(properties, tiered.Properties())
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Storage: 1, Tiering: 1, Properties: properties})
	cl := testkit.ClientOf(t, o.Bootstrap)
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "kept", "events", "clicks", "scratch", "compacted", "tiered")
	tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
	configure := func(args string) { o.Run("gateway-1", "chancery configs set topic "+args+" -b gateway:9092") }
	for _, c := range []struct {
		topic string
		free  func()
	}{
		{"events", func() {
			o.Says("storage-1", "is full")
			o.Follow("disk-full", "Find what uses the space", "storage-1")
			o.Stop("storage-1")
			o.Restart("storage-1")
			o.Follow("disk-full", "Shorten retention", "storage-1")
		}},
		{"scratch", func() { o.Follow("disk-full", "Delete a topic", "storage-1") }},
		{"compacted", func() { configure("compacted cleanup.policy=compact") }},
		{"tiered", func() { configure("tiered remote.storage.enable=true local.retention.bytes=1") }},
		{"clicks", func() { o.Follow("disk-full", "Lower the minimum free space", "storage-1") }},
	} {
		produceUntilFull(t, cl, c.topic)
		commitOffset(t, cl, "kept", 1)
		tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 100)
		c.free()
		awaitWritable(t, cl, "clicks", "the remedy for "+c.topic)
	}
}

// With the default segment size, a topic that fills this disk has only its active segment.
func TestFullDiskIsFreedWithDefaultSegments(t *testing.T) {
	slots.Parallel(t)
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Storage: 1, Tiering: 1, Properties: tiered.Properties()})
	cl := testkit.ClientOf(t, o.Bootstrap)
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "events", "clicks", "probe")
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "archive")
	for _, c := range [][2]string{{"events", "Shorten retention"}, {"clicks", "Delete records"}, {"archive", "Move a tiered topic off the disk"}} {
		produceUntilFull(t, cl, c[0])
		o.Follow("disk-full", c[1], "storage-1")
		awaitWritable(t, cl, "probe", c[1])
	}
}

// Another program takes every byte while the node is down, so that there is no reserve.
func TestFullDiskAtStart(t *testing.T) {
	slots.Parallel(t)
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Storage: 1})
	cl := testkit.ClientOf(t, o.Bootstrap)
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "events", "scratch", "clicks", "kept", "probe")
	tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
	for i, c := range [][2]string{{"events", "Shorten retention"}, {"scratch", "Delete a topic"}, {"clicks", "Delete records"}} {
		filler := filepath.Join(o.DataOf("storage-1"), "filler")
		produceUntilFull(t, cl, c[0])
		[]func(string){o.Kill, o.Stop}[i%2]("storage-1")
		if err := fillUp(filler); err != nil {
			t.Fatal(err)
		}
		o.Restart("storage-1")
		o.Follow("disk-full", c[1], "storage-1")
		awaitWritable(t, cl, "probe", c[1])
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
	}
	tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 100)
}

func TestDiskWithoutInodes(t *testing.T) {
	slots.Parallel(t)
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Storage: 1})
	dir := o.DataOf("storage-1")
	if out, err := exec.Command("mount", "-o", "remount,nr_inodes=300", dir).CombinedOutput(); err != nil {
		need.Met(t, "tmpfs", fmt.Errorf("%w: %s", err, out))
	}
	cl := testkit.ClientOf(t, o.Bootstrap)
	adm := kadm.NewClient(cl)
	testkit.CreateTopics(t.Context(), t, adm, 1, 1, nil, "events")
	testkit.CreateTopics(t.Context(), t, adm, 150, 1, nil, "scratch")
	testkit.CreateTopics(t.Context(), t, adm, 1, 1, nil, "late")
	o.Says("storage-1", "offline until there is room")
	tiered.Fill(t, o.Bootstrap, "events", 0, 0, 100)
	o.Kill("storage-1")
	logDir := filepath.Dir(replicaDir(o, "storage-1", "events"))
	o.Restart("storage-1")
	tiered.ReadFrom(t, o.Bootstrap, "events", 0, 0, 100)
	o.Run("storage-1", "chancery configs set topic scratch file.delete.delay.ms=0 -b gateway:9092")
	o.Follow("disk-full", "Delete a topic", "storage-1")
	awaitWritable(t, cl, "late", "deleting the large topic")
	wait.Until(t, "the deleted topic's files to go", func() error {
		if left, _ := filepath.Glob(filepath.Join(logDir, "scratch-*")); len(left) > 0 {
			return fmt.Errorf("%d directories are left", len(left))
		}
		return nil
	})

	// Deleting the active segment takes inodes for its successor first, even if another program has all others.
	for i := 0; os.WriteFile(filepath.Join(dir, fmt.Sprint("filler-", i)), nil, 0o600) == nil; i++ {
	}
	o.Says("storage-1", "inodes are free): ")
	o.Follow("disk-full", "Shorten retention", "storage-1")
	o.Logs("storage-1", "segments deleted")
}

// Another program takes the last byte of one node's disk. With a lag limit of an hour, acks=all would stall if the leaders waited
// for that node.
func TestFullDiskUnderLoad(t *testing.T) {
	slots.Parallel(t)
	o := startOnSmallDisk(t, testkit.PlaygroundOptions{Properties: map[string]string{"replica.lag.time.max.ms": "3600000"}})
	l := startLoad(t, o.Playground, "filled")
	filler := filepath.Join(o.DataOf("storage-1"), "filler")
	for round := range testkit.RoundsOfFaults(t) {
		// From the second round on it also takes each part of the reserve that the node releases.
		for i := range 1 + min(round, 1)*12 {
			if err := errors.Join(os.MkdirAll(filler, 0o700), fillUp(filepath.Join(filler, strconv.Itoa(i)))); err != nil {
				t.Fatal(err)
			}
			l.awaitProgress("filling the disk")
		}
		testkit.AwaitPartitions(t, l.adm, l.topic, "an ISR without the full node", func(d kadm.PartitionDetail) bool { return !slices.Contains(d.ISR, 1) })
		l.awaitProgress("the full node has left the ISR")
		if err := os.RemoveAll(filler); err != nil {
			t.Fatal(err)
		}
		testkit.AwaitInSync(t, l.adm, l.topic)
	}
	// What the node wrote around the failed writes must be intact.
	if _, err := l.adm.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil); err != nil {
		t.Fatal(err)
	}
	l.awaitProgress("the return of the leaders")
	l.finish(o.Bootstrap)
}

// In one process the controller shares the disk.
func TestFullDiskInOneProcess(t *testing.T) {
	slots.Parallel(t)
	dir := t.TempDir()
	address := testkit.FreeAddress(t)
	adminPort := testkit.FreeAddress(t)
	need.Met(t, "the right to mount a disk", mountDisk(t, dir, 256))
	args := []string{"all", "--data", dir, "--kafka-listen", address, "--set", "admin.listeners=" + adminPort}
	filler := filepath.Join(dir, "filler")
	fillUp(filler)
	if out, err := exec.CommandContext(testkit.RecoveryContext(t), testkit.Binary(t), args...).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("is full")) {
		t.Fatalf("a first start on a full disk: got %v, %s; want a failure that says so", err, out)
	}
	os.Remove(filler)
	cmd := startProcess(t, nil, args...)
	awaitReadyz(t, adminPort)
	cl := testkit.ClientOf(t, []string{address})
	testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, "kept", "probe")
	tiered.Fill(t, []string{address}, "kept", 0, 0, 100)

	fillUp(filler)
	produceUntilFull(t, cl, "probe")
	commitOffset(t, cl, "kept", 1)
	for i := range 20 {
		testkit.CreateTopics(t.Context(), t, kadm.NewClient(cl), 1, 1, nil, fmt.Sprint("new-", i))
	}
	os.Remove(filler)
	awaitWritable(t, cl, "probe", "deleting the other file")

	cmd.Process.Kill()
	cmd.Wait()
	// On tmpfs even reading the holes of etcd's sparse database takes space, so a little is left.
	os.WriteFile(filler+"-spare", make([]byte, 12<<20), 0o600)
	fillUp(filler)
	os.Remove(filler + "-spare")
	startProcess(t, nil, args...)
	testkit.AwaitProbe(t, adminPort+"/readyz", "200 ok\nwarning: log directory")
	tiered.ReadFrom(t, []string{address}, "kept", 0, 0, 100)
}
