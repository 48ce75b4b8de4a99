package gateway_test

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// apart gives produce requests different timeouts, so that each has an append of its own.
func apart(reqs ...kmsg.Request) []kmsg.Request {
	for i, r := range reqs {
		if p, ok := r.(*kmsg.ProduceRequest); ok {
			p.TimeoutMillis += int32(i)
		}
	}
	return reqs
}

func TestWhichProducesShareAnAppend(t *testing.T) {
	type request = *kmsg.ProduceRequest
	to := func(partitions ...int32) request {
		r := produce(9, "a", 0, nil)
		r.Topics[0].Partitions = nil
		for _, p := range partitions {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batchOf(t, 1, 10, -1)})
		}
		return r
	}
	acksOne := func(r request) request { r.Acks = 1; return r }
	older := func(r request) request { r.Version--; return r }
	transactional := func(r request) request { r.TransactionID = new("t"); return r }
	const unknown = 9
	for name, x := range map[string]struct {
		requests []kmsg.Request
		// batches is the size of each append to node 1.
		batches []int
	}{
		"one partition":                   {[]kmsg.Request{to(0), to(0), to(0)}, []int{3}},
		"the same ISR in another order":   {[]kmsg.Request{to(0), to(1), to(1, 0)}, []int{4}},
		"another ISR":                     {[]kmsg.Request{to(0), to(2), to(2), to(0)}, []int{1, 2, 1}},
		"another ISR, not waited for":     {[]kmsg.Request{acksOne(to(0)), acksOne(to(2))}, []int{2}},
		"another leader":                  {[]kmsg.Request{to(0), to(3), to(0)}, []int{1, 1}},
		"two leaders in a request":        {[]kmsg.Request{to(0), to(0, 3), to(0)}, []int{1, 1, 1}},
		"other acks":                      {[]kmsg.Request{to(0), acksOne(to(0))}, []int{1, 1}},
		"another timeout":                 {apart(to(0), to(0)), []int{1, 1}},
		"another version":                 {[]kmsg.Request{to(0), older(to(0)), older(to(0))}, []int{1, 2}},
		"a transactional id":              {[]kmsg.Request{to(0), transactional(to(0)), to(0)}, []int{1, 1, 1}},
		"an unknown partition among them": {[]kmsg.Request{to(0), to(unknown, 0), to(0)}, []int{3}},
		"more than a batch holds":         {slices.Repeat([]kmsg.Request{to(0)}, 70), []int{64, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1, 2, 3, 4)
			id := c.AddTopic("a")
			for p, isr := range [][]int32{{1, 2, 3}, {1, 3, 2}, {1, 2, 4}, {2, 1, 3}} {
				c.Apply(&metarecord.PartitionRecord{TopicID: id, PartitionID: int32(p), Replicas: isr, ISR: isr, Leader: isr[0]})
			}
			k := dial(t, serve(t, c, nil))
			k.send(x.requests...)
			next := map[int32]int64{unknown: -1}
			for i := range x.requests {
				for _, p := range k.recv().(*kmsg.ProduceResponse).Topics[0].Partitions {
					if p.BaseOffset != next[p.Partition] {
						t.Errorf("request %d: got %+v, want offset %d", i, p, next[p.Partition])
					}
					next[p.Partition]++
				}
			}
			var batches []int
			for _, a := range c.Node(1).Appends {
				batches = append(batches, len(a.Partitions))
			}
			if !slices.Equal(batches, x.batches) {
				t.Errorf("appends of %v batches, want %v", batches, x.batches)
			}
		})
	}
}

func TestARetryHoldsUpOnlyLaterRequestsOfItsAppend(t *testing.T) {
	c := fake.NewCluster(1, 2)
	id := c.AddTopic("a", 1, 1)
	c.Node(1).Refuse = func(_ *storage.AppendRequest, p *storage.PartitionAppend) (res storage.PartitionAppendResult) {
		if p.Partition == 1 {
			res.Error = errcode.NotLeaderOrFollower
		}
		return res
	}
	k := dial(t, serve(t, c, nil))
	kept := produce(9, "a", 0, batchOf(t, 1, 10, -1))
	moved := produce(9, "a", 1, batchOf(t, 5, 10, -1))
	k.send(kept, moved, kept, moved)
	wantBaseOffsets(k, 0)
	k.silent()
	c.Lead("a", 1, 2)
	wantBaseOffsets(k, 0, 1, 5)
	if end := c.Node(1).End(id, 0); end != 2 {
		t.Errorf("partition 0 has %d records, want 2", end)
	}
}

func TestABatchEndsAtAMalformedRequest(t *testing.T) {
	for name, size := range map[string]int{"header": 14, "body": 30} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1)
			id := c.AddTopic("a", 1)
			k := dial(t, serve(t, c, nil))
			req := produce(9, "a", 0, batchOf(t, 1, 10, -1))
			good := append(k.frame(req), k.frame(req)...)
			k.sent = []kmsg.Request{req, req}
			k.ids = []int32{1, 2}
			k.write(slices.Concat(good, binary.BigEndian.AppendUint32(nil, uint32(size)), k.frame(req)[4:4+size], good))
			wantBaseOffsets(k, 0, 1)
			k.closed()
			if end := c.Node(1).End(id, 0); end != 2 {
				t.Errorf("the log has %d records, want only the 2 that were acknowledged", end)
			}
		})
	}
}

func TestABatchHasOneClientID(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("__consumer_offsets", 1)
	k := dial(t, serve(t, c, nil))
	req := produce(9, "__consumer_offsets", 0, batchOf(t, 1, 10, -1))
	var frames []byte
	for _, id := range []string{"__admin_client", "__other_client"} {
		k.fmt = kmsg.NewRequestFormatter(kmsg.FormatterClientID(id))
		frames = append(frames, k.frame(req)...)
	}
	k.sent = []kmsg.Request{req, req}
	k.ids = []int32{1, 2}
	k.write(frames)
	wantBaseOffsets(k, 0)
	wantCode(t, "the other client", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.InvalidTopicException)
}

func TestANewQuotaAppliesToTheNextBatch(t *testing.T) {
	c := fake.NewCluster(1)
	id := c.AddTopic("a", 1)
	k := dial(t, serveAt(t, newClock().now, c, nil))
	req := produce(9, "a", 0, batchOf(t, 1, 10, -1))
	ask[*kmsg.ProduceResponse](k, req)
	c.Apply(quota("client-id", "test", "producer_byte_rate", 1))
	k.send(req, req, req)
	k.recv()
	if end := c.Node(1).End(id, 0); end != 2 {
		t.Errorf("the log has %d records, want 2: one before the quota, and one that exceeds it", end)
	}
}

func TestRequestsWithinAQuotaShareAnAppend(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	c.Apply(quota("client-id", "test", "producer_byte_rate", 1<<20))
	k := dial(t, serveAt(t, newClock().now, c, nil))
	req := produce(9, "a", 0, batchOf(t, 1, 10, -1))
	k.send(req, req, req)
	wantBaseOffsets(k, 0, 1, 2)
	if got := len(c.Node(1).Appends); got != 1 {
		t.Errorf("got %d appends, want 1", got)
	}
}
