package e2e_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// replicaDir returns the directory of a node's replica of partition 0.
func replicaDir(o *testkit.Operator, node, topic string) string {
	o.T.Helper()
	var found string
	err := filepath.WalkDir(filepath.Join(o.Dir(), node), func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Name() == topic+"-0" {
			found = path
		}
		return err
	})
	if err != nil || found == "" {
		o.T.Fatalf("%s has no replica of %s: %v", node, topic, err)
	}
	return found
}

// crashInTurn kills nodes 3, 2 and 1, so that 1 is the last leader.
func crashInTurn(o *testkit.Operator, adm *kadm.Client, topic string) {
	o.T.Helper()
	o.Run("gateway-1", "chancery nodes reassign "+topic+":0=1,2,3 --execute -b gateway:9092")
	for node := 3; node > 0; node-- {
		o.Kill(fmt.Sprint("storage-", node))
		testkit.AwaitPartitions(o.T, adm, topic, "a smaller ISR", func(d kadm.PartitionDetail) bool { return len(d.ISR) < node || node == 1 })
	}
}

// All nodes crash, and the last leader comes back first, without the partition.
func TestEmptyReplicaIsNotElected(t *testing.T) {
	slots.Parallel(t)
	for name, c := range map[string]struct {
		properties map[string]string
		// lost is relative to the partition's directory.
		lost string
	}{
		"one of two log directories": {map[string]string{"min.insync.replicas": "2"}, ".."},
		"unclean elections":          {map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, "."},
	} {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, LogDirs: 2, Properties: c.properties})
			adm := kadm.NewClient(testkit.ClientOf(t, o.Bootstrap))
			testkit.CreateTopics(t.Context(), t, adm, 1, 3, nil, "kept")
			tiered.Fill(t, o.Bootstrap, "kept", 0, 0, 100)
			crashInTurn(o, adm, "kept")
			if err := os.RemoveAll(filepath.Join(replicaDir(o, "storage-1", "kept"), c.lost)); err != nil {
				t.Fatal(err)
			}
			o.Restart("storage-1")
			o.Kill("storage-1") // The empty replica is on disk now, and must still not pass for the old one.
			o.Restart("storage-1")
			o.StartAll()
			testkit.AwaitInSync(t, adm, "kept")
			tiered.ReadFrom(t, o.Bootstrap, "kept", 0, 0, 100)
		})
	}
}

// Tiering is down throughout. The timeout is first too long for a crash to wait for it, and then too short to protect a lost log.
func TestOnlyALostLogWaitsForTiering(t *testing.T) {
	slots.Parallel(t)
	properties := map[string]string{
		"log.recovery.tiering.timeout.ms": "3600000", "min.insync.replicas": "1",
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": filepath.Join(t.TempDir(), "store"),
	}
	maps.Copy(properties, tiered.Properties())
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 2, Tiering: 1, Properties: properties})
	adm := kadm.NewClient(testkit.ClientOf(t, o.Bootstrap))
	testkit.CreateTopics(t.Context(), t, adm, 1, 2, map[string]*string{"remote.storage.enable": new("true")}, "orders")
	tiered.Fill(t, o.Bootstrap, "orders", 0, 0, 10)
	o.Kill("tiering-1")
	crash := func(loseLogs bool) {
		for _, node := range []string{"storage-1", "storage-2"} {
			o.Kill(node)
			if loseLogs {
				if err := os.RemoveAll(replicaDir(o, node, "orders")); err != nil {
					t.Fatal(err)
				}
			}
		}
		o.Restart("storage-1")
		o.Restart("storage-2")
	}
	crash(false)
	tiered.Fill(t, o.Bootstrap, "orders", 0, 10, 20)
	testkit.AwaitInSync(t, adm, "orders")

	o.Run("gateway-1", "chancery configs set cluster log.recovery.tiering.timeout.ms=0 -b gateway:9092")
	crash(true)
	var command string
	wait.Until(t, "the finding's command", func() error {
		got, _ := o.Try("gateway-1", "chancery diagnose --topic orders -b gateway:9092")
		command = regexp.MustCompile(`chancery configs set .*log.accepted.losses\+=lost-logs/orders/node:\d:\d+-\d+`).FindString(got)
		if command == "" {
			return fmt.Errorf("diagnose says %s", got)
		}
		return nil
	})
	o.Run("gateway-1", command)
	tiered.Fill(t, o.Bootstrap, "orders", 0, 0, 5)
	tiered.ReadFrom(t, o.Bootstrap, "orders", 0, 0, 5)
}

// An operator elects the empty replica, and then the one with the records returns.
func TestTruncationBelowHighWatermarkIsReported(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 2, Properties: map[string]string{"min.insync.replicas": "1"}})
	adm := kadm.NewClient(testkit.ClientOf(t, o.Bootstrap))
	testkit.CreateTopics(t.Context(), t, adm, 1, 2, nil, "orders")
	o.Destroy("storage-2")
	tiered.Fill(t, o.Bootstrap, "orders", 0, 0, 100)
	o.Stop("storage-1")
	o.Restart("storage-2")
	wait.Until(t, "an unclean election", func() error {
		_, err := o.Try("gateway-1", testkit.ManualCommands(t, "docs/runbooks/node-gone.md", "Partitions without a leader")[0])
		return err
	})
	o.Restart("storage-1")
	o.Logs("storage-1", "truncating below the high watermark")
	testkit.AwaitProbe(t, o.AdminOf("storage-1")+"/metrics", `chancery_storage_truncations_below_high_watermark_total{cause="leader"} 1`)
	const want = "orders:0: node 1 lost offsets 0 to 99"
	if got, _ := o.Try("gateway-1", testkit.ManualCommands(t, "docs/runbooks/lost-records.md", "Find the records")[0]); !strings.Contains(got, want) {
		t.Errorf("diagnose says %s, want %q", got, want)
	}
}

// A node returns without the only replica of one topic, and without a tombstone of another, as under release 0.6.
func TestLostAndDivergedReplicasAreFound(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 2, Properties: map[string]string{"min.insync.replicas": "1"}})
	run := func(line string) { o.Run("gateway-1", "chancery "+line+" -b gateway:9092") }
	client := testkit.ClientOf(t, o.Bootstrap)
	adm := kadm.NewClient(client)
	testkit.CreateTopics(t.Context(), t, adm, 1, 1, nil, "orders")
	testkit.CreateTopics(t.Context(), t, adm, 1, 2, map[string]*string{"cleanup.policy": new("compact")}, "prices")
	run("nodes reassign orders:0=2 prices:0=1,2 --execute")
	tiered.Fill(t, o.Bootstrap, "orders", 0, 0, 10)
	for _, r := range []*kgo.Record{kgo.KeyStringRecord("erased", "1"), {Key: []byte("erased")}, kgo.KeyStringRecord("kept", "1")} {
		r.Topic = "prices"
		if client.ProduceSync(t.Context(), r).FirstErr() != nil {
			t.Fatal("cannot produce")
		}
	}
	run("topics verify")
	o.Stop("storage-2")
	o.Refused("gateway-1", "chancery topics verify prices -b gateway:9092", "1 replica could not be compared")
	segment := filepath.Join(replicaDir(o, "storage-2", "prices"), "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	var kept []byte
	for len(data) > 0 { // A batch begins with its base offset and the length of the rest.
		size := 12 + binary.BigEndian.Uint32(data[8:])
		if binary.BigEndian.Uint64(data) != 1 {
			kept = append(kept, data[:size]...)
		}
		data = data[size:]
	}
	if err := errors.Join(err, os.WriteFile(segment, kept, 0o644), os.RemoveAll(replicaDir(o, "storage-2", "orders"))); err != nil {
		t.Fatal(err)
	}
	o.Restart("storage-2")
	testkit.AwaitInSync(t, adm, "orders")
	o.Stop("storage-2") // The loss must outlast a restart.
	o.Restart("storage-2")
	testkit.AwaitInSync(t, adm, "orders")
	testkit.AwaitInSync(t, adm, "prices")

	const diagnose = "chancery diagnose --topic orders -b gateway:9092"
	wait.For(t, "the finding", func() bool {
		got, err := o.Try("gateway-1", diagnose)
		return err != nil && strings.Contains(got, "log.accepted.losses+=orders:0:0-0")
	})
	accept := testkit.ManualCommands(t, "docs/runbooks/lost-records.md", "The last copy is gone")
	o.Run("gateway-1", accept[0])
	wait.Until(t, "the end of the finding", func() error {
		_, err := o.Try("gateway-1", diagnose)
		return err
	})
	o.Run("gateway-1", accept[1])

	o.Refused("gateway-1", "chancery topics verify prices -b gateway:9092", "differ from those of node 1: 1 more, 0 fewer")
	o.Refused("gateway-1", "chancery topics recopy prices:0 --node 1 --execute -b gateway:9092", "node 1 leads it")
	run("topics recopy prices:0 --node 2")
	o.Refused("gateway-1", "chancery topics verify prices -b gateway:9092", "differences in 1 replica")
	run("topics recopy prices:0 --node 2 --execute")
	run("topics verify")
}
