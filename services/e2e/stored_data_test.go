package e2e_test

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

var dataWriter = flag.String("write-data", "", "RELEASE=BINARY: first add that release's data directory to "+storedData)

const (
	storedData = "testdata/releases"
	// storedRecords fill more than one segment.
	storedRecords = 1200
)

// storedDataProperties are known to every release. They let nothing expire, however old the data gets.
func storedDataProperties() map[string]string {
	properties := tiered.Properties()
	maps.Copy(properties, map[string]string{
		"log.retention.ms": "-1", "offsets.retention.minutes": "52560000",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
	})
	return properties
}

// TestDataOfEachReleaseOpensInCI needs no old binary: it starts from the data directories that the releases have left.
func TestDataOfEachReleaseOpensInCI(t *testing.T) {
	slots.Parallel(t)
	if release, binary, ok := strings.Cut(*dataWriter, "="); ok {
		archiveData(t, binary, filepath.Join(storedData, release+".tar.gz"))
	}
	archives, err := os.ReadDir(storedData)
	testkit.Must(t, err)
	for _, archive := range archives {
		t.Run(archive.Name(), func(t *testing.T) {
			dir := t.TempDir()
			runTar(t, "-xzf", filepath.Join(storedData, archive.Name()), "-C", dir)
			if archive.Name() >= "0.9" {
				listeners := openDataSince09(t, dir)
				if archive.Name() >= "1.0" {
					checkDataSince10(t, listeners, archive.Name() < "1.1")
				}
				if archive.Name() >= "1.1" {
					checkDataSince11(t, listeners, dir)
				}
				return
			}
			all := testkit.StartAll(t, testkit.AllOptions{Dir: dir, Properties: storedDataProperties()})
			checkAndExtendData(t, []string{all.Bootstrap})
		})
	}
}

func writeData(t *testing.T, bootstrap []string) {
	c := testkit.Connect(t, bootstrap)
	c.CreateTopic("orders", 1, 1, "segment.bytes=1048576")
	tiered.Fill(t, bootstrap, "orders", 0, 0, storedRecords)
	c.DeleteRecords("orders", 70)
	c.Commit("billing", "orders", 300)

	c.CreateTopic("payments", 1, 1)
	pay(t, c, "aborted", kgo.TryAbort)
	pay(t, c, "committed", kgo.TryCommit)

	tiered.CreateTopic(t, bootstrap, "history", 1, 1, nil)
	tiered.Fill(t, bootstrap, "history", 0, 0, storedRecords)
	c.AwaitTiered("history")
}

func checkAndExtendData(t *testing.T, bootstrap []string) {
	c := testkit.Connect(t, bootstrap, kgo.MetadataMinAge(testkit.QuickMetadata))
	if got := c.TopicConfig("orders", "segment.bytes"); got != "1048576" {
		t.Fatalf("orders has segment.bytes=%s, want 1048576", got)
	}
	wait.For(t, "the group billing to be at offset 300", func() bool { return c.Committed("billing", "orders").At == 300 })
	c.AwaitTiered("history")
	for topic, start := range map[string]int64{"orders": 70, "history": 0} {
		c.AwaitStart(topic, start)
		tiered.Fill(t, bootstrap, topic, 0, storedRecords, storedRecords+50)
		tiered.ReadFrom(t, bootstrap, topic, 0, start, storedRecords+50)
	}
	pay(t, c, "new", kgo.TryCommit)
	if got, want := c.ReadCommitted("payments"), []string{"committed", "new"}; !slices.Equal(got, want) {
		t.Errorf("payments has %q, want %q", got, want)
	}
}

// pay writes a transaction of one record.
func pay(t *testing.T, c *testkit.Cluster, value string, end kgo.TransactionEndTry) {
	ctx := wait.Context(t)
	client := c.NewClient(kgo.TransactionalID("payer"), kgo.DefaultProduceTopic("payments"))
	c.Must(client.BeginTransaction())
	c.Must(client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	c.Must(client.EndTransaction(ctx, end))
	awaitStable(ctx, t, c.AdminClient, "payments")
}

// archiveData has a release write its data, and stops it as an upgrade does.
func archiveData(t *testing.T, binary, archive string) {
	if _, err := os.Stat(archive); err == nil {
		t.Fatalf("%s exists, and a release's data is never written again", archive)
	}
	dir := t.TempDir()
	listeners := newStoredListeners(t)
	source := newLinkSource(t, dir)
	stop := startRelease(t, binary, dir, listeners.properties())
	stopSource := startRelease(t, binary, source.dir, source.properties())
	// The subtest's clients are closed before the server stops.
	written := t.Run("write", func(t *testing.T) {
		writeData(t, []string{listeners.operator})
		writeDataSince09(t, listeners)
		writeDataSince10(t, listeners)
		writeDataSince11(t, listeners, source)
	})
	if !written {
		t.FailNow()
	}
	stop()
	stopSource()
	runTar(t, "-czf", archive, "-C", dir, ".")
}

// startRelease runs 'chancery all' of a release, and returns when that is ready.
func startRelease(t *testing.T, binary, dir string, properties map[string]string) (stop func()) {
	adminAddress := testkit.FreeAddress(t)
	server := exec.CommandContext(t.Context(), binary, "all", "--data", dir, "--set", "admin.listeners="+adminAddress, "--set", "console.listeners=")
	for key, value := range properties {
		server.Args = append(server.Args, "--set", key+"="+value)
	}
	server.Stderr = os.Stderr
	testkit.Must(t, server.Start())
	testkit.AwaitProbe(t, adminAddress+"/readyz", "200")
	return func() {
		testkit.Must(t, server.Process.Signal(syscall.SIGTERM))
		testkit.Must(t, server.Wait())
	}
}

func runTar(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("tar %q: %v\n%s", args, err, out)
	}
}
