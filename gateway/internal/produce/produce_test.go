package produce

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func FuzzDecodeProduce(f *testing.F) {
	for v := int16(3); v <= 13; v++ {
		req := kmsg.NewPtrProduceRequest()
		req.Version = v
		req.Acks = -1
		req.TimeoutMillis = 7
		req.Topics = []kmsg.ProduceRequestTopic{
			{Topic: "a", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 1, Records: []byte("abc")}, {Partition: 2}}},
			{Topic: "bb", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 3, Records: make([]byte, 70)}}},
		}
		f.Add(v, req.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, v int16, body []byte) {
		if v < 3 || v > 13 {
			t.Skip()
		}
		r := &inbound.Request{Version: v, Body: body, Frame: mem.SliceBuffer(body), Conn: &inbound.Conn{}}
		p := &produce{r: r, conn: new(Conn)}
		if !p.decode(r) {
			return
		}
		// What we take, the reference decoder takes too, and finds the same in it.
		q := kmsg.NewPtrProduceRequest()
		q.Version = v
		if err := q.ReadFrom(body); err != nil {
			t.Fatalf("decoded, but: %v", err)
		}
		if p.acks != q.Acks || p.timeoutMs != q.TimeoutMillis || len(p.topics) != len(q.Topics) {
			t.Fatalf("%+v, want %+v", p, q)
		}
		at := 0
		for i, x := range q.Topics {
			if p.topics[i].name != x.Topic || p.topics[i].id != x.TopicID || p.topics[i].parts != len(x.Partitions) {
				t.Fatalf("topic %d: %+v, want %+v", i, p.topics[i], x)
			}
			for _, y := range x.Partitions {
				part := p.parts[at]
				at++
				if part.partition != y.Partition || int(part.topic) != i || (part.size < 0) != (y.Records == nil) {
					t.Fatalf("%+v, want %+v", part, y)
				}
				if part.size >= 0 && !bytes.Equal(body[part.at:part.at+part.size], y.Records) {
					t.Fatal("other records")
				}
			}
		}
	})
}

// TestTopicAskedByName: a node does not know the id of a deleted topic. A client that has named the topic is told so in its own words.
func TestTopicAskedByName(t *testing.T) {
	for version, want := range map[int16]errcode.Code{12: errcode.UnknownTopicOrPartition, 13: errcode.UnknownTopicId} {
		p := &produce{
			conn: new(Conn), r: &inbound.Request{Version: version}, attempts: 1, topics: make([]produceTopic, 1), parts: []producePart{{node: 1, attempt: 1}},
		}
		produces{p}.takeResults(1, []storage.PartitionAppendResult{{Error: errcode.UnknownTopicId}})
		if got := p.parts[0].result.Error; got != want {
			t.Errorf("version %d: %s, want %s", version, got.Name(), want.Name())
		}
	}
}

// TestTopicConfigsCostNoAllocation: they are resolved for each batch of a tenant, and at a gateway with a relay.
func TestTopicConfigsCostNoAllocation(t *testing.T) {
	h := New(inbound.Gateway{Node: configdef.NewNode(nil)}, nil)
	img := metadata.Empty("c")
	topic := &metadata.Topic{Name: "a"}
	if n := testing.AllocsPerRun(100, func() { h.enabled(img, topic, configdef.RemoteStorageEnable) }); n > 0 {
		t.Errorf("%v allocations, want none", n)
	}
}
