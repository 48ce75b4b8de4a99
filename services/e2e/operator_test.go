package e2e_test

import (
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// mountDisk puts a small file system over a directory until the test ends: tmpfs, or the type in CHANCERY_E2E_FILESYSTEM on a loop
// device. That takes Linux and the right to mount.
func mountDisk(t *testing.T, dir string, megabytes int) error {
	args := []string{"-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "tmpfs", dir}
	if kind := os.Getenv("CHANCERY_E2E_FILESYSTEM"); kind != "" {
		image := filepath.Join(t.TempDir(), "disk")
		// Blocks as on a large volume, and an eighth more for the journal and the inodes.
		if out, err := exec.Command("mke2fs", "-t", kind, "-b", "4096", "-m", "0", image, fmt.Sprint(megabytes*9/8, "m")).CombinedOutput(); err != nil {
			t.Fatalf("mke2fs: %v: %s", err, out)
		}
		args = []string{"-o", "loop", image, dir}
	}
	if out, err := exec.Command("mount", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mount: %w: %s", err, out)
	}
	t.Cleanup(func() {
		// Lazily, because the processes may still be running.
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return nil
}

// produceOnce sends one record with acks=all to partition 0, and returns the first response instead of retrying.
func produceOnce(t *testing.T, cl *kgo.Client, topic string, value []byte) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	ctx := testkit.RecoveryContext(t)
	topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	record := kmsg.Record{Key: []byte("key"), Value: value}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}
	raw := batch.AppendTo(nil)
	batch.Length = int32(len(raw) - 12)
	batch.CRC = int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}},
	}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}
