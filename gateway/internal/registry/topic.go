package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// The calls to other services about a log's topic.

const (
	callTimeout = 5 * time.Second
	fetchBytes  = 1 << 20
	// maxBatchBytes has room for the largest schema with its escapes, and for the deletion of a subject with 30,000 versions.
	maxBatchBytes = 8 << 20
	// rivalGroup is where Confluent's registry and Karapace elect their writer, unless they are told otherwise.
	rivalGroup       = "schema-registry"
	rivalProtocol    = "sr"
	latest, earliest = -1, -2
)

// leader returns the leader in a position's epoch.
func (l *log) leader(at position) (storage.Node, metadata.Reader, error) {
	image := l.deps.Image()
	p := image.Partition(at.topicID, at.partition)
	if p == nil || p.LeaderEpoch != at.epoch || p.Leader == metadata.NoLeader {
		return nil, nil, errors.New("it has no leader")
	}
	node, err := l.deps.Storage(p.Leader)
	return node, image, err
}

func (l *log) listOffset(ctx context.Context, at position, timestamp int64) (int64, error) {
	node, image, err := l.leader(at)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := node.ListOffsets(ctx, &storagev1.ListOffsetsRequest{
		ReplicaId: storage.ConsumerReplicaID, MetadataOffset: image.Offset(), TimeoutMs: int32(callTimeout.Milliseconds()),
		Partitions: []*storagev1.ListOffsetsPartition{{
			TopicId: at.topicID[:], Partition: at.partition, CurrentLeaderEpoch: at.epoch, Timestamp: timestamp,
		}},
	})
	if err != nil || len(resp.GetPartitions()) != 1 {
		return 0, cmp.Or(err, errcode.UnknownServerError.Err())
	}
	p := resp.GetPartitions()[0]
	if code := errcode.Code(p.GetErrorCode()); code != errcode.None {
		return 0, code.Err()
	}
	return p.GetOffset(), nil
}

// fetch passes on some records from a position, and returns the offset after them.
func (l *log) fetch(ctx context.Context, at position, each func(offset int64, r rules.Record)) (next int64, _ error) {
	node, image, err := l.leader(at)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err := node.Fetch(ctx, &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: fetchBytes, MetadataOffset: image.Offset(),
		Partitions: []storage.FetchPartition{{
			TopicID: at.topicID, Partition: at.partition, CurrentLeaderEpoch: at.epoch, FetchOffset: at.next, LastFetchedEpoch: -1,
			LogStartOffset: -1, MaxBytes: fetchBytes,
		}},
	})
	defer result.Release()
	if err != nil || len(result.Partitions) != 1 {
		return 0, cmp.Or(err, errcode.UnknownServerError.Err())
	}
	switch p := &result.Partitions[0]; {
	case p.Error != errcode.None:
		return 0, p.Error.Err()
	case p.Tiered:
		return 0, rules.StoreFailed.Errorf("The topic _schemas has records that are only in tiered storage. It must be compacted, and local.")
	case p.Records.Len() == 0: // Compaction has removed the last records.
		return max(at.next, p.HighWatermark), nil
	}
	run, err := result.Partitions[0].Records.ReadAll()
	if err != nil {
		return 0, err
	}
	return l.unpack(run, at.next, each)
}

func (l *log) unpack(run []byte, from int64, each func(int64, rules.Record)) (next int64, _ error) {
	// Compressed batches could make one fetch any size.
	for batches, bytes := recordbatch.Iterate(run), 0; bytes < maxBatchBytes && batches.Next(); {
		h := batches.Header()
		if h.Magic() != recordbatch.Magic || !batches.CheckCRC() {
			return 0, fmt.Errorf("its batch at offset %d is damaged, or older than Kafka 0.11", h.BaseOffset())
		}
		records := l.codecs.Records(batches.Bytes(), maxBatchBytes)
		for !h.IsControl() && records.Next() {
			if r := records.Record(); r.Offset >= from {
				each(r.Offset, rules.Record{Key: r.Key, Value: r.Value})
				bytes += len(r.Key) + len(r.Value) + recordbatch.HeaderSize
			}
		}
		if err := records.Err(); err != nil {
			return 0, fmt.Errorf("its batch at offset %d: %w", h.BaseOffset(), err)
		}
		next = h.NextOffset()
	}
	if next <= from {
		return 0, fmt.Errorf("its batch at offset %d cannot be read", from)
	}
	return next, nil
}

// append writes records if the log still ends at a position. After an error, unknown says that they may be stored all the same.
func (l *log) append(ctx context.Context, at position, records []rules.Record) (unknown bool, _ error) {
	node, image, err := l.leader(at)
	if err != nil {
		return false, err
	}
	if l.position() != at {
		return false, errMoved
	}
	layers := metadata.Configs(image, l.deps.Node).Layers(image.Config(metadata.ResourceTopic, l.topic))
	if slices.Contains(configdef.CleanupPolicy.Of(layers), "delete") {
		return false, rules.NotPermitted.Errorf("Retention would delete schemas from the topic _schemas. Set its cleanup.policy to compact.")
	}
	builder := recordbatch.NewBuilder(l.codecs, recordbatch.NewOptions())
	for _, r := range records {
		builder.Append(l.deps.Now().UnixMilli(), r.Key, r.Value)
	}
	batch, err := builder.Build()
	if err != nil {
		return false, err
	}
	done := make(chan storage.PartitionAppendResult, 1)
	node.Append(&storage.AppendRequest{
		Acks: storage.AcksAll, TimeoutMs: int32(callTimeout.Milliseconds()), MetadataOffset: image.Offset(), WriterEpoch: storage.NoWriterEpoch,
		CheckEndOffset: true, APIVersion: api.Lookup(kmsg.Produce).Max,
		Partitions: []storage.PartitionAppend{{TopicID: at.topicID, Records: storage.Buffers{mem.SliceBuffer(batch)}, EndOffset: at.next}},
	}, func(result *storage.AppendResult) { done <- result.Partitions[0] })
	select {
	case r := <-done:
		if r.OutcomeUnknown || r.Error == errcode.NotEnoughReplicasAfterAppend {
			return true, r.Error.Err()
		}
		return false, appendError(r.Error, l.prefix.CutFromText(r.ErrorMessage))
	case <-ctx.Done():
		return true, errcode.RequestTimedOut.Err()
	}
}

// create has the controller create the topic, or only say whether it exists, and waits until the image has it too.
func (l *log) create(ctx context.Context, onlyAsk bool) (exists bool, _ error) {
	replicas := configdef.OffsetsTopicReplicationFactor.Of(l.deps.Configs())
	t := kmsg.CreateTopicsRequestTopic{Topic: l.topic, NumPartitions: 1, ReplicationFactor: int16(replicas)}
	for _, c := range [][2]string{
		{"cleanup.policy", "compact"}, {string(configdef.DeletionProtectionEnable), "true"}, {"unclean.leader.election.enable", "false"},
		{"min.insync.replicas", strconv.Itoa((replicas + 1) / 2)}, {"max.message.bytes", strconv.Itoa(maxBatchBytes)},
		{"compression.type", "producer"}, {string(configdef.RelayEnable), "false"},
	} {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c[0], Value: &c[1]})
	}
	q := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: int32(callTimeout.Milliseconds()), ValidateOnly: onlyAsk}
	resp := &kmsg.CreateTopicsResponse{}
	err := l.ask(ctx, q, resp, l.deps.Controller.Handle)
	if err != nil || len(resp.Topics) != 1 {
		return false, fmt.Errorf("the controller does not answer: %w", cmp.Or(err, errcode.UnknownServerError.Err()))
	}
	code := errcode.Code(resp.Topics[0].ErrorCode)
	if code == errcode.None || code == errcode.TopicAlreadyExists || onlyAsk {
		return code == errcode.TopicAlreadyExists, nil
	}
	return false, appendError(code, l.prefix.CutFromText(*cmp.Or(resp.Topics[0].ErrorMessage, new(""))))
}

// ask sends a request of the gateway's own to a service, and waits for the metadata on which the response rests.
func (l *log) ask(ctx context.Context, q kmsg.Request, resp kmsg.Response,
	send func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error),
) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	version := api.Lookup(q.Key()).Max
	q.SetVersion(version)
	resp.SetVersion(version)
	reply, err := send(ctx, &commonv1.Envelope{
		ApiKey: int32(q.Key()), ApiVersion: int32(version), Body: q.AppendTo(nil), MetadataOffset: l.deps.Image().Offset(), Trusted: true,
	})
	if err != nil {
		return err
	}
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return err
	}
	return l.deps.Await(ctx, reply.GetMetadataOffset())
}

// checkNoRival refuses a change while another registry writes to the topic: it does not check what others have written.
func (l *log) checkNoRival(ctx context.Context) error {
	offsets := l.deps.Image().TopicByName(metadata.GroupShard.Topic())
	group := l.prefix.Add(rivalGroup)
	if offsets == nil {
		return nil
	}
	resp := &kmsg.DescribeGroupsResponse{}
	err := l.ask(ctx, &kmsg.DescribeGroupsRequest{Groups: []string{group}}, resp,
		func(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
			return l.deps.Coordinator.Handle(ctx, metadata.GroupShard, hash.GroupPartition(group, len(offsets.Partitions)), e)
		})
	for _, g := range resp.Groups {
		if g.ProtocolType == rivalProtocol && len(g.Members) > 0 {
			return rules.NotPermitted.Errorf("Another registry is running on the topic _schemas: group '%s' has members. Stop it first.", rivalGroup)
		}
		if code := errcode.Code(g.ErrorCode); code != errcode.None && code != errcode.GroupIdNotFound {
			err = code.Err()
		}
	}
	if err != nil {
		return fmt.Errorf("no coordinator says whether another registry uses it: %w", err)
	}
	return nil
}
