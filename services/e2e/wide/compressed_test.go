package wide

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/testkit/slots"
)

// expanding returns a Produce request of a few kilobytes, whose batches hold valueBytes each.
func (s *server) expanding(name string, partitions int32, valueBytes int) kmsg.Request {
	options := recordbatch.NewOptions()
	options.Codec = recordbatch.Zstd
	b := recordbatch.NewBuilder(recordbatch.NewCodecs(), options)
	b.Append(time.Now().UnixMilli(), []byte("key"), make([]byte, valueBytes))
	batch, err := b.Build()
	s.ok(err)
	q := &kmsg.ProduceRequest{Version: 9, Acks: 1, TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{Topic: name}}}
	for p := range partitions {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	return q
}

func TestBatchesThatExpand(t *testing.T) {
	slots.Parallel(t)
	s := start(t)
	c := s.dial(s.acme)
	other := s.dial(s.globex)
	c.populate(100)
	other.populate(1)
	c.must(&kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "compacted", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
	}}})
	byTime := build(kmsg.ListOffsets).(*kmsg.ListOffsetsRequest)
	byTime.Topics[0].Partitions[0].Timestamp = 1
	huge := s.expanding(topic, 1, 200*mib)
	many := s.expanding(topic, 100, 16*mib)
	compacted := s.expanding("compacted", 1, 65*mib)
	peak, _ := s.watch(other, func() {
		c.must(huge)
		c.must(byTime)
		c.must(many)
		if _, got := c.outcome(compacted); got != errcode.InvalidRecord {
			t.Errorf("65 MiB for a compacted topic: got %s, want INVALID_RECORD", got.Name())
		}
	})
	if peak.heapBytes > limitBytes {
		t.Errorf("the process had a heap of %d MiB, want at most %d", peak.heapBytes/mib, limitBytes/mib)
	}
}
