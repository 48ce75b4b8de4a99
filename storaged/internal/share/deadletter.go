package share

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// maxDeadLetters bounds the records of one append to a dead-letter topic.
const maxDeadLetters = 1000

// forwardDeadLetters writes records in the Archiving state to the group's dead-letter topic (KIP-1191). It never gives up: a record is
// archived only once its dead letter is committed, so a failure in between can duplicate a dead letter but not lose it.
func (p *partition) forwardDeadLetters() {
	for attempt := 0; ; {
		var letters []sharewindow.DeadLetter
		if p.change(func(w *sharewindow.Window) error {
			letters = w.DeadLetters(maxDeadLetters)
			p.forwarding = len(letters) > 0
			return nil
		}) != nil || len(letters) == 0 {
			return
		}
		endOffset, err := p.forward(letters)
		if err != nil {
			p.manager.metrics.failedDeadLetterWrites.Add(1)
			if attempt++; !p.backOff(attempt, "cannot write dead letters; keeping them and retrying", err) {
				return
			}
			continue
		}
		attempt = 0
		_ = p.change(func(w *sharewindow.Window) error { // if the partition has closed, the next leader forwards them again
			w.Archive(letters, endOffset)
			return nil
		})
	}
}

// forward writes one batch, and returns the offset below which the letters are done.
func (p *partition) forward(letters []sharewindow.DeadLetter) (endOffset int64, err error) {
	m, settings := p.manager, p.settings()
	name, image, node := settings.DeadLetterTopic, m.config.Image(), m.config.Node()
	if name == "" {
		last := letters[len(letters)-1].LastOffset
		p.logger.Warn("archiving pending dead letters: the group no longer has a dead-letter topic",
			"first_offset", letters[0].FirstOffset, "last_offset", last)
		return last + 1, nil
	}
	prefix := tenant.PrefixOf(p.group.id)
	name = prefix.Add(name)
	ctx, cancel := context.WithTimeout(p.ctx, callTimeout)
	defer cancel()
	source, topic, configs := image.Topic(p.replica.Key().TopicID), image.TopicByName(name), image.Config(metadata.ResourceTopic, name)
	if source == nil {
		return 0, errcode.UnknownTopicId.Err()
	}
	if err := node.CheckDeadLetterTopic(name, topic != nil, configs); err != nil {
		return 0, err
	}
	if topic == nil || len(topic.Partitions) == 0 {
		return 0, m.missingTopic(ctx, name)
	}
	limits, err := node.Topic(configs)
	if err != nil {
		return 0, err
	}
	b := newLetterBatch(p, prefix.Cut(source.Name), min(limits.MaxMessageBytes, limits.SegmentBytes), settings.CopyDeadLetters)
	if endOffset, err = b.fill(letters); err != nil || b.builder.Count() == 0 {
		return endOffset, err
	}
	data, err := b.builder.Build()
	if err != nil {
		return 0, err
	}
	if err := m.append(ctx, image, topic, p.replica.Key().Partition%int32(len(topic.Partitions)), data); err != nil {
		return 0, fmt.Errorf("append to %q: %w", name, err)
	}
	m.metrics.deadLetters.Add(int64(b.builder.Count()))
	if b.uncopied > 0 {
		m.metrics.uncopiedDeadLetters.Add(b.uncopied)
		p.logger.Warn("wrote dead letters without key and value", "topic", name, "records", b.uncopied, "reason_header", copyErrorHeader)
	}
	return endOffset, nil
}

// missingTopic has the topic created if that is enabled. It returns an error either way: the image does not have the topic yet.
func (m *Manager) missingTopic(ctx context.Context, name string) error {
	if !m.config.Node().Bool("errors.deadletterqueue.auto.create.topics.enable") {
		return fmt.Errorf("topic %q does not exist; create it with errors.deadletterqueue.group.enable=true", name)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = api.Lookup(kmsg.CreateTopics).Max, int32(callTimeout.Milliseconds())
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}},
	}}
	resp, err := m.config.Controller.Request(ctx, req, controllerclient.Sender{Trusted: true})
	if created, ok := resp.(*kmsg.CreateTopicsResponse); err == nil && ok && len(created.Topics) == 1 {
		err = errcode.Code(created.Topics[0].ErrorCode).Err()
	}
	if err != nil {
		return fmt.Errorf("create topic %q: %w", name, err)
	}
	return fmt.Errorf("topic %q is being created", name)
}

func (m *Manager) append(ctx context.Context, image *metadata.Image, topic *metadata.Topic, partition int32, batch []byte) error {
	leader := topic.Partitions[partition].Leader
	if leader == metadata.NoLeader {
		return errcode.LeaderNotAvailable.Err()
	}
	node, err := m.config.Nodes(leader)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	node.Append(&storage.AppendRequest{
		Acks: storage.AcksAll, TimeoutMs: int32(callTimeout.Milliseconds()), MetadataOffset: image.Offset(),
		WriterEpoch: storage.NoWriterEpoch, APIVersion: api.Lookup(kmsg.Produce).Max,
		Partitions: []storage.PartitionAppend{{TopicID: topic.ID, Partition: partition, Records: storage.Buffers{mem.SliceBuffer(batch)}}},
	}, func(result *storage.AppendResult) { done <- result.Partitions[0].Error.Err() })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
