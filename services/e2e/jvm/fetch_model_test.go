//go:build jvm

package jvm

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/testkit/fetchmodel"
)

// TestFetchModelIsKafkas checks the model with which the gateway's limits are tested.
func TestFetchModelIsKafkas(t *testing.T) {
	const partitions, batches = 4, 30
	reference := newKafka(t, installTools(t))
	reference.start(t)
	makeTopic(t, reference.bootstrap, "limits", partitions, 1, map[string]string{"segment.bytes": "1048576"})
	client, err := kgo.NewClient(kgo.SeedBrokers(reference.bootstrap), kgo.MaxVersions(kversion.V3_0_0()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	random := rand.New(rand.NewPCG(1, 0))
	for n := range int32(partitions * batches) {
		size := fetchmodel.Size(random, 14)
		if n == 2*partitions || n == 10*partitions { // These give the first partition a second segment.
			size = 600_000
		}
		record := &kgo.Record{Topic: "limits", Partition: n % partitions, Value: make([]byte, size)}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	waits := 0
	for range 500 {
		f := fetchmodel.Fetch{MaxBytes: 1 << 30}
		var offsets []int64
		for range 1 + random.IntN(partitions) {
			f.Partitions = append(f.Partitions, fetchmodel.Partition{MaxBytes: 1 << 30})
			offsets = append(offsets, min(random.Int64N(batches+5), batches))
		}
		// Without limits, a fetch returns the rest of each segment.
		for i, sizes := range fetchSizes(t, client, f, offsets, 0) {
			f.Partitions[i] = fetchmodel.Partition{
				MaxBytes: fetchmodel.Size(random, 18), Batches: sizes, InOlderSegment: int(offsets[i])+len(sizes) < batches,
			}
		}
		f.MinBytes = fetchmodel.Size(random, 19)
		f.MaxBytes = fetchmodel.Size(random, 19)
		want := f.Answer()
		wait := time.Minute // A slow machine does not make a prompt answer look like a wait.
		if want.Waits {
			wait = 100 * time.Millisecond
			waits++
		}
		began := time.Now()
		var got fetchmodel.Answer
		for _, sizes := range fetchSizes(t, client, f, offsets, wait) {
			got.Batches = append(got.Batches, len(sizes))
		}
		got.Waits = time.Since(began) >= wait*9/10
		if got.Waits != want.Waits || !slices.Equal(got.Batches, want.Batches) {
			t.Fatalf("Apache Kafka answers %+v with %+v, and the model with %+v", f, got, want)
		}
	}
	if waits == 0 {
		t.Error("no fetch has waited")
	}
}

// fetchSizes returns the sizes of the whole batches of each partition.
func fetchSizes(t *testing.T, client *kgo.Client, f fetchmodel.Fetch, offsets []int64, wait time.Duration) [][]int {
	t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes = int32(f.MinBytes)
	req.MaxBytes = int32(f.MaxBytes)
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "limits"}}
	for i, p := range f.Partitions {
		q := kmsg.NewFetchRequestTopicPartition()
		q.Partition = int32(i)
		q.FetchOffset = offsets[i]
		q.PartitionMaxBytes = int32(p.MaxBytes)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, q)
	}
	resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	sizes := make([][]int, len(offsets))
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			t.Fatalf("got the error %d for partition %d", p.ErrorCode, p.Partition)
		}
		for rest := p.RecordBatches; len(rest) >= 12; {
			size := 12 + int(binary.BigEndian.Uint32(rest[8:]))
			if size > len(rest) {
				break
			}
			sizes[p.Partition] = append(sizes[p.Partition], size)
			rest = rest[size:]
		}
	}
	return sizes
}
