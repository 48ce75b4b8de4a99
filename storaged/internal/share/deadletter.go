package share

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// A record that a consumer has rejected, or that has used up its deliveries, gets a dead letter: a record in the group's dead-letter
// topic whose headers say where it came from, optionally with a copy of its key and value. Letters are written in the order of their
// offsets. One that keeps failing would hold up the rest, so it is tried in smaller forms, and given up in the end.

const (
	// maxDeadLetters bounds the records of one append to a dead-letter topic.
	maxDeadLetters = 1000
	// letterPatience is how long one letter may hold up those behind it, which leaves time for the object store to come back or for
	// an operator to raise a limit.
	letterPatience = 5 * time.Minute
)

// letterForm is how much a dead letter may contain. Each form is smaller than the one before.
type letterForm int

const (
	withCopy      letterForm = iota // It has the record's key and value, if the group asks for them.
	withCopyError                   // It has a header in their place that says why they are missing.
	bare                            // It lacks that header too.
)

// forwarding is how the next batch of dead letters is tried. Only the leader of the dead-letter topic knows what fits, because it
// may compress the batch or have other limits.
type forwarding struct {
	maxLetters int64
	form       letterForm
	// stuckSince is when the first letter began to fail for a reason of its own; zero if it has not.
	stuckSince time.Time
}

// shrink makes the batch smaller after a refusal, and returns false if it is as small as it gets.
func (f *forwarding) shrink(letters int64) bool {
	switch {
	case letters > 1:
		f.maxLetters = letters / 2
	case f.form < bare:
		f.maxLetters = 1
		f.form++
	default:
		return false
	}
	return true
}

// givesUp notes a failure of the first letter, and reports whether it has held up the others for long enough.
func (f *forwarding) givesUp() bool {
	if f.stuckSince.IsZero() {
		f.stuckSince = time.Now()
	}
	return time.Since(f.stuckSince) >= letterPatience
}

// forwardDeadLetters writes records in the Archiving state to the group's dead-letter topic (KIP-1191). A record is archived only once
// its dead letter is committed, so a failure in between can duplicate a dead letter but not lose it.
func (p *partition) forwardDeadLetters() {
	f := forwarding{maxLetters: maxDeadLetters}
	for attempt := 0; ; {
		var letters []sharewindow.DeadLetter
		if p.change(func(w *sharewindow.Window) error {
			letters = w.DeadLetters(f.maxLetters)
			p.forwarding = len(letters) > 0
			return nil
		}) != nil || len(letters) == 0 {
			return
		}
		endOffset, err := p.forward(letters, &f)
		if errors.Is(err, errShrunk) {
			continue
		}
		if err != nil {
			p.manager.metrics.failedDeadLetterWrites.Add(1)
			attempt++
			if !p.backOff(attempt, "cannot write dead letters; keeping them and retrying", err) {
				return
			}
			continue
		}
		attempt = 0
		f.maxLetters = min(2*f.maxLetters, maxDeadLetters)
		f.form = withCopy
		_ = p.change(func(w *sharewindow.Window) error { // if the partition has closed, the next leader forwards them again
			w.Archive(letters, endOffset)
			return nil
		})
	}
}

var errShrunk = errors.New("the batch was refused, and a smaller one can be tried")

// forward writes one batch, and returns the offset below which the letters are done.
func (p *partition) forward(letters []sharewindow.DeadLetter, f *forwarding) (endOffset int64, err error) {
	m := p.manager
	settings := p.settings()
	name := settings.DeadLetterTopic
	image := m.config.Image()
	node := m.config.Node()
	if name == "" {
		last := letters[len(letters)-1].LastOffset
		p.logger.Warn("archiving pending dead letters: the group no longer has a dead-letter topic",
			"first_offset", letters[0].FirstOffset, "last_offset", last)
		return last + 1, nil
	}
	prefix := tenant.PrefixOf(p.group.id)
	name = prefix.Add(name)
	source := metadata.ReadBy(image, prefix).Topic(p.replica.Key().TopicID)
	topic := image.TopicByName(name)
	configs := image.Config(metadata.ResourceTopic, name)
	if source == nil {
		return 0, errcode.UnknownTopicId.Err()
	}
	if err := node.CheckDeadLetterTopic(name, topic != nil, configs); err != nil {
		return 0, err
	}
	if topic == nil || len(topic.Partitions) == 0 {
		return 0, m.missingTopic(p.ctx, name)
	}
	limits, err := node.Topic(configs)
	if err != nil {
		return 0, err
	}
	b := newLetterBatch(p, prefix.Cut(source.Name), min(limits.MaxMessageBytes, limits.SegmentBytes), settings.CopyDeadLetters, f)
	endOffset, err = b.fill(letters)
	if err != nil || b.builder.Count() == 0 {
		return endOffset, err
	}
	data, err := b.builder.Build()
	if err != nil {
		return 0, err
	}
	// A dead letter goes to its own partition number, modulo the dead-letter topic's partition count.
	err = m.append(p.ctx, image, topic, p.replica.Key().Partition%int32(len(topic.Partitions)), data)
	switch refused := isAboutTheBatch(err); {
	case refused && f.shrink(int64(b.builder.Count())):
		return 0, errShrunk
	case refused && f.givesUp():
		m.metrics.droppedDeadLetters.Add(1)
		p.logger.Error("archiving a record without a dead letter, because even its headers are refused; raise max.message.bytes of the dead-letter topic",
			"topic", name, "offset", endOffset-1, "error", err)
		return endOffset, nil
	case err != nil:
		return 0, fmt.Errorf("append to %q: %w", name, err)
	case !b.gaveUp:
		f.stuckSince = time.Time{}
	}
	m.metrics.deadLetters.Add(int64(b.builder.Count()))
	if b.uncopied > 0 {
		m.metrics.uncopiedDeadLetters.Add(b.uncopied)
		p.logger.Warn("wrote dead letters without key and value", "topic", name, "records", b.uncopied, "reason_header", copyErrorHeader)
	}
	return endOffset, nil
}

// isAboutTheBatch reports whether an append was refused for what it contained, so that repeating it cannot help.
func isAboutTheBatch(err error) bool {
	code := errcode.Of(err)
	return code == errcode.MessageTooLarge || code == errcode.RecordListTooLarge || code == errcode.InvalidRecord
}

// missingTopic has the topic created if that is enabled. It returns an error either way: the image does not have the topic yet.
func (m *Manager) missingTopic(ctx context.Context, name string) error {
	if !configdef.ErrorsDeadLetterQueueAutoCreateTopicsEnable.Of(m.config.Node()) {
		return fmt.Errorf("topic %q does not exist; create it with errors.deadletterqueue.group.enable=true", name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version = api.Lookup(kmsg.CreateTopics).Max
	req.TimeoutMillis = int32(callTimeout.Milliseconds())
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}},
	}}
	created, err := controllerclient.Ask[*kmsg.CreateTopicsResponse](ctx, m.config.Controller, req, controllerclient.Sender{Trusted: true})
	if err == nil && len(created.Topics) == 1 {
		t := created.Topics[0]
		err = errcode.Code(t.ErrorCode).Err()
		if err != nil && t.ErrorMessage != nil {
			err = errcode.Code(t.ErrorCode).Errorf("%s", *t.ErrorMessage)
		}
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
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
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
