package lifetime

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (p *partition) sight(got *kgo.Record) sighting {
	s := sighting{id: -1, offset: got.Offset}
	if len(got.Headers) == 1 {
		s.id, _ = strconv.Atoi(string(got.Headers[0].Value))
	}
	if r := p.find(s.id); r != nil {
		s.intact = string(got.Key) == r.key && bytes.Equal(got.Value, r.value())
	}
	return s
}

// scan reads one partition from its start through one zone's gateway. It sends its own fetches, because a consumer does not say
// when it has reached the end of a log whose last records are gone.
type scan struct {
	site      *site
	zone      string
	topic     *topic
	topicID   [16]byte
	partition int32
	isolation kgo.IsolationLevel
	// atLeast is the offset that the log must reach.
	atLeast int64
}

func (s scan) read() []sighting {
	read, _ := s.readWithSize()
	return read
}

// readWithSize also returns the bytes of the batches.
func (s scan) readWithSize() (read []sighting, size int64) {
	l := s.site.l
	position := int64(0)
	began := time.Now()
	l.await(ruleStuck, fmt.Sprintf("%s-%d to be read to offset %d in zone %s of %s", s.topic.name, s.partition, s.atLeast, s.zone, s.site.name), func() error {
		for {
			// Whoever takes longer than delete.retention.ms may miss tombstones and markers, as in Kafka.
			if compacts := slices.ContainsFunc(s.topic.policies, func(p policy) bool { return p.compact }); compacts && time.Since(began) > deleteRetention {
				read = nil
				position = 0
				began = time.Now()
				size = 0
				l.excuses.add(excuseSlowRead)
			}
			fetched, next, err := s.fetch(s.site.gateways[s.zone], position, 200)
			if errors.Is(err, kerr.OffsetOutOfRange) {
				next, err = s.start()
				if err == nil && next > position {
					read = nil
					position = next
					size = 0
					continue
				}
			}
			if err != nil {
				return fmt.Errorf("at offset %d: %w", position, err)
			}
			for _, r := range fetched.Records {
				read = append(read, s.topic.partitions[s.partition].sight(r))
			}
			size += fetched.size
			end := fetched.LastStableOffset
			if s.isolation == kgo.ReadUncommitted() {
				end = fetched.HighWatermark
			}
			if next >= max(end, s.atLeast) {
				return nil
			}
			if next <= position {
				return fmt.Errorf("it stands at offset %d; the last stable offset is %d, and the high watermark %d", position, fetched.LastStableOffset, fetched.HighWatermark)
			}
			position = next
		}
	})
	return read, size
}

type fetchResult struct {
	kgo.FetchPartition
	size int64
}

func (s scan) fetch(client *kgo.Client, offset int64, waitMs int32) (fetched fetchResult, next int64, err error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = s.partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = waitMs
	req.MinBytes = 1
	req.SessionEpoch = -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.topic.name, TopicID: s.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if s.isolation == kgo.ReadCommitted() {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(s.site.l.context(), client.SeedBrokers()[0])
	if err != nil {
		return fetched, offset, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fetched, offset, fmt.Errorf("got %d topics and the error code %d", len(resp.Topics), resp.ErrorCode)
	}
	options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: s.isolation, Topic: s.topic.name, Partition: s.partition}
	answer := &resp.Topics[0].Partitions[0]
	fetched.size = int64(len(answer.RecordBatches))
	fetched.FetchPartition, next = kgo.ProcessFetchPartition(options, answer, kgo.DefaultDecompressor(), nil)
	return fetched, next, fetched.Err
}

func (s scan) start() (int64, error) {
	listed, err := kadm.NewClient(s.site.gateways[s.zone]).ListStartOffsets(s.site.l.context(), s.topic.name)
	start, _ := listed.Lookup(s.topic.name, s.partition)
	return start.Offset, errors.Join(err, start.Err)
}

// shareEnd has two connections follow a topic's first partition through one gateway, which from their second fetch on serves them from
// one tail. The first reads a new record, which must not be behind ListOffsets. The gateway then keeps it for the second, which reads
// when the returned function is called with an offset below which all is deleted.
func (l *life) shareEnd(t *topic, n int) (readLate func(start int64)) {
	s := l.primary
	if !s.isWhole() || t.lostObject != "" {
		l.excuses.add(excuseSharedEnd)
		return func(int64) {}
	}
	leader := func() (id, epoch int32) {
		partitions := s.describe(t).Partitions
		p := partitions[slices.IndexFunc(partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == 0 })]
		return p.Leader, p.LeaderEpoch
	}
	id, epoch := leader()
	brokers, err := s.admin.ListBrokers(l.context())
	l.must("list the nodes", err)
	i := slices.IndexFunc(brokers, func(b kadm.BrokerDetail) bool { return b.NodeID == id && b.Rack != nil })
	if i < 0 {
		l.excuses.add(excuseSharedEnd)
		return func(int64) {}
	}
	// A follower may rightly be behind, so only the leader's zone can be judged, and only while it leads.
	read := scan{s, *brokers[i].Rack, t, s.describe(t).TopicID, 0, kgo.ReadUncommitted(), 0}
	stillLeads := func() bool {
		_, now := leader()
		if now != epoch {
			l.excuses.add(excuseSharedEnd)
		}
		return now == epoch
	}
	end := func() (offset int64) {
		l.await(ruleStuck, "the end of "+t.name, func() error {
			listed, err := s.admin.ListEndOffsets(l.context(), s.stored(t))
			found, _ := listed.Lookup(s.stored(t), 0)
			offset = found.Offset
			return errors.Join(err, found.Err)
		})
		return offset
	}
	first := s.dial(s.ZoneBootstrap(read.zone))
	second := s.dial(s.ZoneBootstrap(read.zone))
	from := end()
	defer first.Close()
	for _, client := range []*kgo.Client{first, second, first, second} {
		read.fetch(client, from, 0)
	}
	l.writeAll(t, n, record{key: tickKey, outcome: committed})
	listed := end()
	early, _, err := read.fetch(first, from, 0)
	if err == nil && early.HighWatermark < listed && stillLeads() {
		l.fail(ruleLost, "a fetch of %s-0 ends at %d, after ListOffsets has said %d", t.name, early.HighWatermark, listed)
	}
	return func(start int64) {
		defer second.Close()
		late, _, err := read.fetch(second, from, 200)
		if err == nil && from < start && stillLeads() {
			l.fail(ruleFalse, "%s-0 is read at offset %d, after all below %d was deleted", t.name, from, start)
		}
		p := t.partitions[0]
		for _, got := range slices.Concat(early.Records, late.Records) {
			if _, wrong := p.identify(p.sight(got)); wrong != nil {
				l.fail(wrong.rule, "at the shared end of %s-0: %s", t.name, wrong.detail)
			}
		}
	}
}

type readerKind string

const (
	classicGroup  readerKind = "classic"
	consumerGroup readerKind = "consumer"
	queue         readerKind = "queue"
)

// reader is a group that comes and goes. Each time it reads all that it is owed, and commits.
type reader struct {
	kind  readerKind
	group string
	seen  map[*record]bool
	// finished has the records that it must not get again. A failover empties it.
	finished map[*record]bool
	// ackFailed is set if a queue could not acknowledge something this time, as happens when a leader changes.
	ackFailed atomic.Bool
}

func reading(kind readerKind) func(*life, *topic, int) {
	return func(l *life, t *topic, n int) {
		s := l.primary
		if l.skips((t.tieredAt[s.name] && !s.readsStore()) || t.lostObject != "") {
			return
		}
		l.catchUp(t, l.reader(t, kind), n)
		if t.policy().expires() { // The group may have been owed nothing.
			kept := l.topics[keptTopic]
			l.catchUp(kept, l.reader(kept, kind), n)
		}
	}
}

func (l *life) reader(t *topic, kind readerKind) *reader {
	if t.readers[kind] == nil {
		r := &reader{kind: kind, group: fmt.Sprint(kind, "-", t.id), seen: map[*record]bool{}, finished: map[*record]bool{}}
		t.readers[kind] = r
		if kind == queue {
			l.primary.configureQueue(r.group)
		}
	}
	return t.readers[kind]
}

func (s *site) configureQueue(group string) {
	s.mustRun("configs", "set", "group", s.prefix+group, "share.auto.offset.reset=earliest", "share.isolation.level=read_committed")
}

func (r *reader) options(t *topic) []kgo.Opt {
	options := []kgo.Opt{kgo.ConsumeTopics(t.name), kgo.FetchMaxWait(100 * time.Millisecond)}
	if r.kind == queue {
		return append(options, kgo.ShareGroup(r.group), kgo.ShareAckCallback(r.noteAcks))
	}
	if r.kind == consumerGroup {
		options = append(options, kgo.Balancers(kgo.StickyBalancer()), kgo.ServerSideBalancer())
	}
	return append(options, kgo.ConsumerGroup(r.group), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

func (r *reader) noteAcks(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		if result.Err != nil {
			r.ackFailed.Store(true)
		}
	}
}

func (l *life) catchUp(t *topic, r *reader, n int) {
	r.ackFailed.Store(false)
	consumer := l.primary.application(n, r.options(t)...)
	defer consumer.Close()
	var got []*record
	reached := map[int32]int64{}
	l.await(ruleSkipped, fmt.Sprintf("group %s to get its records of %s", r.group, t.name), func() error {
		ctx, cancel := context.WithTimeout(l.t.Context(), 200*time.Millisecond)
		defer cancel()
		fetches := consumer.PollFetches(ctx)
		for _, message := range fetches.Records() {
			p := t.partitions[message.Partition]
			known, wrong := p.identify(p.sight(message))
			if wrong != nil {
				l.fail(wrong.rule, "group %s in %s-%d: %s", r.group, t.name, message.Partition, wrong.detail)
			}
			if r.finished[known] && !known.mayRepeat {
				l.fail(ruleSkipped, "group %s gets %v of %s-%d again after committing it", r.group, known, t.name, message.Partition)
			}
			if r.seen[known] && known.mayRepeat {
				l.excuses.add(excuseRepeat)
			} else if r.seen[known] {
				l.excuses.add(excuseRedelivery)
			}
			r.seen[known] = true
			got = append(got, known)
			reached[message.Partition] = message.Offset
			if r.kind == queue {
				message.Ack(kgo.AckAccept)
			}
		}
		t.allowRemovals()
		for number, p := range t.partitions {
			owed := p.owed(viewpoint{site: l.primary.name})
			i := slices.IndexFunc(owed, func(owed *record) bool { return !r.seen[owed] })
			if i < 0 {
				continue
			}
			if r.kind != queue && reached[int32(number)] > owed[i].offset {
				l.fail(ruleSkipped, "group %s has passed %v of %s-%d without getting it", r.group, owed[i], t.name, number)
			}
			return errors.Join(fmt.Errorf("it lacks %v of partition %d", owed[i], number), fetches.Err())
		}
		return nil
	})
	for _, p := range t.partitions {
		for _, known := range p.records { // The group has passed the history that this site never had.
			r.seen[known] = r.seen[known] || known.neverAt == l.primary.name
		}
	}
	if r.kind == queue {
		l.must("acknowledge records", consumer.FlushAcks(l.context()))
	} else {
		l.must("commit offsets", consumer.CommitUncommittedOffsets(l.context()))
	}
	if r.ackFailed.Load() {
		return
	}
	for _, known := range got {
		r.finished[known] = true
	}
}
