package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// ProduceOne writes one record to its Partition, once and without a producer id, and sets its Offset. Unlike the client's own producer,
// it returns the broker's reason for a refusal, such as the field that validation has missed.
func (a *Admin) ProduceOne(ctx context.Context, r *kgo.Record) error {
	tp := TopicPartition{r.Topic, r.Partition}
	found, err := a.Partitions(ctx, tp.Only())
	if err != nil {
		return err
	}
	if found[0].Leader < 0 {
		return tp.wrap(errOffline())
	}
	batch, err := batchOf(r)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(produceTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: r.Topic, TopicID: found[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: r.Partition, Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, a.client.Broker(int(found[0].Leader)))
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return tp.wrap(errors.New("the response has no result"))
	}
	result := resp.Topics[0].Partitions[0]
	r.Offset = result.BaseOffset
	return tp.wrap(codeError(result.ErrorCode, result.ErrorMessage))
}

// produceTimeout is the default of the client's own producer.
const produceTimeout = 10 * time.Second

// batchOf compresses, because max.message.bytes applies to the compressed batch, and the record may be a copy from one.
func batchOf(r *kgo.Record) ([]byte, error) {
	options := recordbatch.NewOptions()
	options.Codec = recordbatch.Snappy
	b := recordbatch.NewBuilder(recordbatch.NewCodecs(), options)
	headers := lists.Map(r.Headers, func(h kgo.RecordHeader) recordbatch.RecordHeader { return recordbatch.RecordHeader(h) })
	b.Append(cmp.Or(r.Timestamp, time.Now()).UnixMilli(), r.Key, r.Value, headers...)
	return b.Build()
}
