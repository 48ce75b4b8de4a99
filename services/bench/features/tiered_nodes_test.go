package features_test

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	generator "chancery.example/chancery.git/services/admin/load"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

var historyMiB = flag.Int64("history-mib", 96, "the smaller local history of BenchmarkTieredNodes, a multiple of 24")

// nodeChange is what one change of the storage nodes has cost.
type nodeChange struct {
	took                          time.Duration
	copiedBytes, notUploadedBytes float64
}

// BenchmarkTieredNodes replaces a disk, adds a node and drains one, with a local history of one and of ten times a size.
func BenchmarkTieredNodes(b *testing.B) {
	var first map[string]nodeChange
	for _, times := range []int64{1, 10} {
		b.Run(fmt.Sprintf("history=%dMiB", times**historyMiB), func(b *testing.B) {
			changes := changeNodes(b, *historyMiB<<20, times)
			for name, c := range changes {
				b.ReportMetric(c.took.Seconds(), name+"-s")
				b.ReportMetric(c.copiedBytes/(1<<20), name+"-MiB")
				if first != nil {
					b.ReportMetric(float64(c.took)/float64(first[name].took), name+"-time-ratio")
				}
			}
			b.ReportMetric(changes["replace"].copiedBytes/changes["replace"].notUploadedBytes, "replace-copied/not-uploaded")
			first = changes
		})
	}
}

func changeNodes(b *testing.B, unitBytes, times int64) map[string]nodeChange {
	const partitions, segmentsPerUnit, recordBytes = 12, 2, 16 << 10
	c := testkit.StartBalanced(b, testkit.PlaygroundOptions{Tiering: 1, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": b.TempDir(),
		"remote.log.manager.task.interval.ms": "500", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		"log.remote.storage.enable": "true", "log.segment.delete.delay.ms": "0", "balancer.cooldown.ms": "0",
	}})
	segmentBytes := unitBytes / partitions / segmentsPerUnit
	c.Expect(fmt.Sprintf("chancery balancer pause && chancery topics create history -p %d -r 3 -c segment.bytes=%d", partitions, segmentBytes), "created")
	load := generator.Load{
		Client: []kgo.Opt{kgo.SeedBrokers(c.Bootstrap...), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(2 * recordBytes)},
		Topic:  "history", RecordBytes: recordBytes,
	}
	// A batch has one record, and their headers take the room of one more. So each active segment ends up half full.
	recordsPerSegment := segmentBytes/recordBytes - 1
	load.MaxBytes = (times*segmentsPerUnit*recordsPerSegment + recordsPerSegment/2) * partitions * recordBytes
	testkit.Must(b, load.Produce(b.Context(), func(int, time.Duration) {}))

	// notUploaded waits until only the active segments are left, and returns their bytes.
	notUploaded := func() (bytes float64) {
		wait.Within(wait.Context(b), b, "the uploads", func() (bool, error) {
			remote, err := c.Adm.ListLatestRemoteOffsets(b.Context(), "history")
			if err != nil {
				return false, err
			}
			ends, err := c.Adm.ListEndOffsets(b.Context(), "history")
			var records, most int64
			ends.Each(func(end kadm.ListedOffset) {
				left := end.Offset - remote["history"][end.Partition].Offset - 1
				records += left
				most = max(most, left)
			})
			bytes = float64(records * recordBytes)
			return err == nil && ends.Error() == nil && most <= recordsPerSegment, err
		})
		return bytes
	}
	received := func(nodes ...int) (bytes float64) {
		for _, id := range nodes {
			bytes += c.Metric(fmt.Sprint("storage-", id), "chancery_storage_replication_bytes_in_total")
		}
		return bytes
	}
	changes := map[string]nodeChange{}

	rest := notUploaded()
	syscall.Sync() // Writing the history back would compete with the copies.
	c.Stop("storage-3")
	testkit.Must(b, os.RemoveAll(filepath.Join(c.Dir(), "storage-3", "data")))
	began := time.Now()
	c.Start("storage-3")
	inSync := "http://" + c.Process("storage-3").Addresses["admin"] + "/readyz/replicas"
	wait.For(b, "the new disk's replicas to be in sync", func() bool {
		resp, err := http.DefaultClient.Get(inSync)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	})
	changes["replace"] = nodeChange{time.Since(began), received(3), rest}

	began = time.Now()
	c.AddStorage("")
	// The balancer would choose other moves for each size.
	var moves kadm.AlterPartitionAssignmentsReq
	for p := range partitions {
		moves.Assign("history", int32(p), slices.Delete([]int32{1, 2, 3, 4}, p%4, p%4+1))
	}
	moved, err := c.Adm.AlterPartitionAssignments(b.Context(), moves)
	testkit.Must(b, errors.Join(err, moved.Error()))
	wait.Within(wait.Context(b), b, "the new node to have its quarter", func() (bool, error) {
		topics, err := c.Adm.ListTopics(b.Context(), "history")
		inSync := 0
		for _, p := range topics["history"].Partitions {
			if len(p.Replicas) == 3 && slices.Contains(p.ISR, 4) {
				inSync++
			}
		}
		return inSync == partitions*3/4, err
	})
	changes["add"] = nodeChange{took: time.Since(began), copiedBytes: received(4)}

	c.Expect("chancery balancer resume", "")
	before := received(2, 3, 4)
	began = time.Now()
	c.Expect("chancery nodes drain 1 --execute", "Moved ")
	changes["drain"] = nodeChange{took: time.Since(began), copiedBytes: received(2, 3, 4) - before}
	return changes
}
