package browse

import (
	"context"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// Outcome is the state of a record's transaction at the time of reading.
type Outcome string

// The outcomes. Committed is also that of a record outside of any transaction.
const (
	Committed Outcome = ""
	Aborted   Outcome = "aborted"
	Open      Outcome = "open"
	// Unknown means that the cluster did not say. It does not for a transaction that ended behind one which is still open.
	Unknown Outcome = "unknown"
)

// outcomes judges the records of one fetch of one partition. A fetch of uncommitted records lists no aborted transactions, so the
// next marker of a record's producer decides. If the fetch ends before that marker, the leader is asked.
type outcomes struct {
	client    *kgo.Client
	partition kafkaadmin.Partition
	// markers and asked are by producer id.
	markers map[int64][]*kgo.Record
	asked   map[int64]Outcome
}

func newOutcomes(client *kgo.Client, p kafkaadmin.Partition, fetched []*kgo.Record) *outcomes {
	markers := lists.Filter(fetched, func(r *kgo.Record) bool { return r.Attrs.IsControl() && len(r.Key) >= 4 })
	return &outcomes{client, p, lists.Group(markers, func(r *kgo.Record) int64 { return r.ProducerID }), map[int64]Outcome{}}
}

// of takes nil for a fetch of committed records.
func (o *outcomes) of(ctx context.Context, r *kgo.Record) Outcome {
	if o == nil || !r.Attrs.IsTransactional() {
		return Committed
	}
	markers := o.markers[r.ProducerID]
	if i := sort.Search(len(markers), func(i int) bool { return markers[i].Offset > r.Offset }); i < len(markers) {
		if kmsg.ControlRecordKeyType(binary.BigEndian.Uint16(markers[i].Key[2:])) == kmsg.ControlRecordKeyTypeAbort {
			return Aborted
		}
		return Committed
	}
	if _, ok := o.asked[r.ProducerID]; !ok {
		o.asked[r.ProducerID] = o.ask(ctx, r)
	}
	return o.asked[r.ProducerID]
}

// ask looks for an open transaction first, so that one which ends in between is found by the fetch.
func (o *outcomes) ask(ctx context.Context, r *kgo.Record) Outcome {
	if o.isOpen(ctx, r) {
		return Open
	}
	p := o.partition
	oneBatch := kafkaadmin.FetchOptions{Isolation: kafkaadmin.ReadCommitted, PartitionMaxBytes: 1}
	fetched := kafkaadmin.New(o.client).Fetch(ctx, []kafkaadmin.Partition{p}, kafkaadmin.Offsets{p.TopicPartition: r.Offset}, oneBatch)
	switch records, next, err := fetched[0].Records(); {
	case err != nil || next <= r.Offset:
		return Unknown
	case slices.ContainsFunc(records, func(committed *kgo.Record) bool { return committed.Offset == r.Offset }):
		return Committed
	}
	return Aborted
}

func (o *outcomes) isOpen(ctx context.Context, r *kgo.Record) bool {
	req := kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: r.Topic, Partitions: []int32{r.Partition}}}}
	resp, err := req.RequestWith(ctx, o.client.Broker(int(o.partition.Leader)))
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return false
	}
	return slices.ContainsFunc(resp.Topics[0].Partitions[0].ActiveProducers, func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
		return p.ProducerID == r.ProducerID && p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset <= r.Offset
	})
}
