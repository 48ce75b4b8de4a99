package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// This file fetches records from the source. A link has one fetch in flight at each of the source's brokers, for all partitions that the
// broker leads. fetch sends it, and fetched hands the answer to the partitions, which queue the records for their local leaders. The
// fetches form a session (KIP-227): a request lists only the partitions whose position has changed, and an answer only those with news. A
// partition leaves the session while it must not be fetched, for example because its appends lag.
//
// The file uses these terms of other files:
//   - A claim (partition.go) is a partition as it was when some work began. It is current unless the partition has been reset since, and
//     the result of the work is dropped otherwise. A read (session.go) is a claim with the offset that the broker was asked for.
//   - Partitions with a backlog take turns in the fetches, so that one tenant cannot fill every answer (turns.go). A lane is one tenant's
//     partitions at a broker, and to deal is to choose the partitions that get a turn in the next fetch.
//   - An examination (examine.go) looks at one partition outside the session, when its position is in doubt.
//   - confirmSourceEnd (progress.go) takes a partition's absence from the broker's last answer as proof that its end was unchanged then.
//     That holds only within the session, so it is called before a partition leaves the session or learns a new end.

const (
	// A fetch normally waits up to idleWait for records. A partition whose appends lag leaves the session for a moment, and can return only with
	// the next fetch. So the wait is then only as long as the partition has been out, and at least shortestWait.
	idleWait, shortestWait = 500 * time.Millisecond, 2 * time.Millisecond
	// The limits of one fetch, and of one partition in it.
	minFetchBytes, maxFetchBytes         = 16 << 10, 8 << 20
	minPartitionBytes, maxPartitionBytes = 1 << 20, 4 << 20
	// endsInterval is how often the ends of partitions are asked for that are not being fetched.
	endsInterval = 2 * time.Second
)

// broker is a leader at the source. It has one fetch in flight.
type broker struct {
	id      int32
	address string
	// fetches is for the session, and questions for everything that must not wait behind its poll.
	fetches, questions connection
	// examinations counts the examinations that are running, and unexamined has the partitions that wait for theirs.
	examinations int
	unexamined   []claim
	partitions   map[*partition]struct{}
	session      session
	turns        turns
	closed       bool

	// fetchingBytes is the limit of the fetch in flight; 0 if there is none.
	fetchingBytes int64
	sentAt        time.Time
	// count is the number of fetches that were answered. lastNotFull is the number of the last answer that used less than half of its limit.
	count, lastNotFull int64
	// answeredAt is when the source last told the ends of all partitions in the session.
	answeredAt time.Time
	// heldAt is when a partition last left the session for a short time.
	heldAt time.Time
	// starvedAt is when a partition in the session was last seen to be behind and to get nothing. The source may be reading that
	// partition from its remote tier, which a short wait would interrupt.
	starvedAt time.Time

	// askingEnds is set while a request of watchEnds is in flight, and endsAt is when watchEnds last looked at the partitions.
	askingEnds bool
	endsAt     time.Time
}

// broker returns the source's broker with an id, and opens its two connections if it is new.
func (l *link) broker(id int32, address string) (*broker, error) {
	if b := l.brokers[id]; b != nil {
		return b, nil
	}
	fetches, err := l.open(l.settings, address)
	if err != nil {
		return nil, err
	}
	questions, err := l.open(l.settings, address)
	if err != nil {
		l.jobs.Go(fetches.Close)
		return nil, err
	}
	l.brokers[id] = &broker{
		id: id, address: address, fetches: fetches, questions: questions, partitions: map[*partition]struct{}{}, session: newSession(), turns: newTurns(),
	}
	return l.brokers[id], nil
}

// closeBroker forgets a broker and closes its connections. Its partitions have no broker until routing finds them one again.
func (l *link) closeBroker(b *broker) {
	for p := range b.partitions {
		l.setBroker(p, nil)
		if p.retryAt.IsZero() {
			l.pauseUntil(p, l.now) // It then asks for a leader.
		}
	}
	for _, c := range b.unexamined {
		if c.isCurrent() {
			c.busy = false
		}
	}
	b.closed = true
	b.unexamined = nil
	delete(l.brokers, b.id)
	l.jobs.Go(b.fetches.Close)
	l.jobs.Go(b.questions.Close)
}

// setBroker moves a partition to another broker, or with nil to none. Each broker's session notices the change at its next fetch.
func (l *link) setBroker(p *partition, b *broker) {
	if old := p.broker; old != nil && old != b {
		p.confirmSourceEnd()
		delete(old.partitions, p)
		old.turns.leave(p)
		old.touch(p)
	}
	if b != nil && p.broker != b {
		b.turns.join(p)
	}
	p.broker, p.inSession = b, p.inSession && p.broker == b
	if b != nil {
		b.partitions[p] = struct{}{}
		b.touch(p)
	}
}

// touch has the next fetch look at a partition again: it may have to enter or leave the session, or have a new offset. The broker may be nil.
func (b *broker) touch(p *partition) {
	if b != nil {
		b.session.touched[p] = struct{}{}
	}
}

// fetchBytes is the size of one fetch. A quarter of the link's memory is for fetches in flight.
func (l *link) fetchBytes(b *broker) int32 {
	n := l.memoryBytes / 4 / l.parallelFetches()
	if l.bytesPerSec > 0 {
		// All brokers share the link's rate, and each has one fetch in flight. So each gets a part of half a second's bytes that matches its
		// number of partitions.
		all := 1
		for _, other := range l.brokers {
			all += len(other.partitions)
		}
		n = min(n, l.bytesPerSec/2/int64(all)*int64(len(b.partitions)))
	}
	return int32(min(max(n, minFetchBytes), maxFetchBytes))
}

// mayFetch reports whether the rate and the memory allow another fetch. Otherwise the link is woken when they do.
func (l *link) mayFetch() bool {
	if delay := l.rate.Delay(l.now); delay > 0 {
		l.rateTimer.Reset(delay)
		return false
	}
	for _, leader := range l.leaders {
		if leader.pinnedBytes < l.ceiling(&leader.room) {
			return true
		}
	}
	return false
}

// fetch sends a broker the session's next request, unless one is in flight or the link's rate or memory forbids it.
func (l *link) fetch(b *broker) {
	if b.fetchingBytes > 0 || len(b.session.touched)+len(b.session.reads) == 0 || !l.mayFetch() {
		return
	}
	// wanted tells the session whether a partition belongs in it, and notes when one has to leave.
	wanted := func(p *partition) bool {
		if p.broker != b {
			return false
		}
		l.suspectRecreation(p)
		if p.inSession && !p.isFetched() {
			p.confirmSourceEnd()
			p.inSession = false
			b.heldAt = l.now
		}
		return p.isFetched()
	}
	maxBytes := l.fetchBytes(b)
	l.deal(b, maxBytes)
	partitionBytes := func(p *partition) int32 { return b.turns.partitionBytes(p, maxBytes) }
	// The last argument is called for each partition that enters the session. isStalled counts from that moment.
	req := b.session.request(l.routing.byName, partitionBytes, wanted, func(p *partition) {
		p.movedAt = l.now
		p.movedAfter = b.count
	})
	if req == nil {
		return
	}
	wait := idleWait
	// The wait is shortened for partitions outside the session (see idleWait), but not while one inside is behind and gets nothing.
	if len(b.session.reads) < len(b.partitions) && l.now.Sub(b.starvedAt) > idleWait {
		wait = min(max(l.now.Sub(b.heldAt), shortestWait), idleWait)
	}
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = maxBytes
	if req.SessionEpoch == 0 && b.count == 0 {
		req.MaxWaitMillis = 0 // The first answer tells the partitions' ends, and so the lag. It must not wait for records.
	}
	b.fetchingBytes = int64(maxBytes)
	b.sentAt = l.now
	byName := l.routing.byName
	// There is no deadline, because a throttle may take any time. The client gives up a connection that is silent.
	l.jobs.Go(func() {
		resp, err := source.Fetch(l.ctx, b.fetches, req, byName)
		l.post(func() {
			b.fetchingBytes = 0
			if !b.closed {
				l.fetched(b, req, resp, err)
			}
		})
	})
}

// fetched handles the answer to a fetch. A session that the broker has lost is begun again, and any other error of the whole fetch pauses
// all of the broker's partitions and closes its connections.
func (l *link) fetched(b *broker, req *kmsg.FetchRequest, resp *kmsg.FetchResponse, err error) {
	if err == nil {
		err = source.Refusal(resp.ErrorCode)
	}
	switch code := errcode.Of(err); {
	case err == nil && !l.routing.byName && resp.Version < source.FirstFetchWithIDs:
		l.fetchByName()
		return
	case req.SessionEpoch > 0 && (code == errcode.FetchSessionIdNotFound || code == errcode.InvalidFetchSessionEpoch):
		b.session.id = 0
		b.session.restart()
		return
	case err != nil:
		for p := range b.partitions {
			l.fail(p, fmt.Errorf("broker %d of the source: %w", b.id, err))
		}
		l.closeBroker(b)
		return
	case resp.ThrottleMillis > 0 && len(resp.Topics) == 0 && req.SessionEpoch == 0:
		return // No session was opened, and nothing was told.
	}
	b.session.answered(resp.SessionID)
	b.count++
	bytes := l.takeAnswers(b, resp)
	l.rate.Take(l.now, bytes)
	// A throttled fetch is answered without partitions, even if they have changed. So it confirms nothing about their ends.
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		return
	}
	b.answeredAt = l.now
	if bytes < int64(req.MaxBytes)/2 {
		b.lastNotFull = b.count
	}
	// A partition that was listed and is not in the answer is as the broker last described it.
	for _, t := range req.Topics {
		for _, entry := range t.Partitions {
			key := sourceKey{id: t.TopicID, number: entry.Partition}
			if l.routing.byName {
				key = sourceKey{name: t.Topic, number: entry.Partition}
			}
			// The partition has received nothing for the offset that was asked, and may still be fetched. It is given an empty chunk with
			// the start and the end that are already known.
			if r := b.session.reads[key]; r.broker == b && r.isCurrent() && r.isFetched() && r.sourceEnd >= 0 && r.offset == r.next {
				r.inSession = true
				l.take(r.partition, source.Chunk{Start: r.sourceStart, End: r.sourceEnd}, &response{})
				l.advance(r.partition)
			}
		}
	}
}

// takeAnswers hands each partition its part of a response, and returns the bytes of all records. Queued records are slices of the response, and
// keep all of it in memory. So the records of a tenant that has at most half of the bytes are copied out. Otherwise a few of them that wait for a
// slow append would be charged as the whole response.
func (l *link) takeAnswers(b *broker, resp *kmsg.FetchResponse) int64 {
	type answer struct {
		read
		*kmsg.FetchResponseTopicPartition
	}
	var answers []answer
	whole := &response{}
	bytesOf := map[*lane]int64{}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			bytes := int64(len(t.Partitions[j].RecordBatches))
			whole.bytes += bytes
			if r, ok := b.session.reads[sourceKey{t.TopicID, t.Topic, t.Partitions[j].Partition}]; ok && r.broker == b {
				answers = append(answers, answer{r, &t.Partitions[j]})
				bytesOf[r.lane] += bytes
			}
		}
	}
	for _, a := range answers {
		if a.broker != b {
			continue // The source has named it twice.
		}
		bytes := int64(len(a.RecordBatches))
		from := whole
		if bytes == 0 || bytesOf[a.lane] <= whole.bytes/2 {
			a.RecordBatches = slices.Clone(a.RecordBatches)
			from = &response{bytes: bytes}
		}
		if bytes > 0 {
			b.turns.served(a.partition, bytes)
		}
		l.takeAnswer(a.read, a.FetchResponseTopicPartition, from)
	}
	return whole.bytes
}

// takeAnswer applies what a fetch says about one partition. The source's end always counts. The records and errors count only if the
// partition still wants the offset that was asked for. from is the memory that the records are part of.
func (l *link) takeAnswer(r read, answer *kmsg.FetchResponseTopicPartition, from *response) {
	p := r.partition
	code := errcode.Code(answer.ErrorCode)
	diverges := code == errcode.None && answer.DivergingEpoch.EndOffset >= 0
	if code == errcode.None && !diverges {
		p.confirmSourceEnd()
		p.observe(l.now, answer.HighWatermark)
		l.watch(p)
	}
	if !r.isCurrent() || r.offset != p.next || !p.isFetched() {
		// A session tells a new log start only once, unless records come with it. So what is dropped here must be told again.
		if code == errcode.None && len(answer.RecordBatches) == 0 && answer.LogStartOffset != p.sourceStart {
			r.broker.session.restart()
		}
		return
	}
	switch {
	case diverges || code == errcode.OffsetOutOfRange:
		p.doubt = contradicted
	case code != errcode.None:
		l.fail(p, source.Refusal(answer.ErrorCode))
		l.setBroker(p, nil)
	default:
		p.inSession = true
		l.take(p, source.Chunk{Batches: answer.RecordBatches, Start: answer.LogStartOffset, End: answer.HighWatermark}, from)
	}
	l.advance(p)
}

// isStalled reports whether a partition that is behind has got nothing for a second, although the broker had the chance to send something: a
// later answer had room to spare, or there have been four answers for each of the broker's partitions. The source's log may end with a gap, or
// the next batch may be too large to come beside others. The caller then has the partition fetched alone.
func (l *link) isStalled(p *partition) bool {
	b := p.broker
	return p.inSession && p.isFetched() && l.now.Sub(p.movedAt) >= time.Second && l.rate.Delay(l.now) == 0 &&
		(b.lastNotFull > p.movedAfter+1 || b.count-p.movedAfter > 4*int64(len(b.partitions)))
}

// watchEnds asks a broker with ListOffsets for the ends of the partitions that no fetch has confirmed lately, such as paused or stopped
// ones. That keeps their lag known, which a failover reports as the records that were lost.
func (l *link) watchEnds(b *broker) {
	if l.now.Sub(b.endsAt) < endsInterval {
		return
	}
	b.endsAt = l.now
	if b.fetchingBytes > 0 && l.now.Sub(b.sentAt) >= endsInterval {
		l.reroute(b) // The fetch is overdue. A broker that hangs cannot answer that its partitions have new leaders.
	}
	if b.askingEnds {
		return
	}
	req := kmsg.NewPtrListOffsetsRequest()
	asked := map[sourceKey]*partition{}
	index := map[*topic]int{}
	for p := range b.partitions {
		if l.now.Sub(p.contact()) < endsInterval {
			continue
		}
		if _, ok := index[p.topic]; !ok {
			index[p.topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.topic.sourceName})
		}
		t := &req.Topics[index[p.topic]]
		// The timestamp -1 asks for the end of the log.
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.number, CurrentLeaderEpoch: p.fenceEpoch, Timestamp: -1, MaxNumOffsets: 1})
		asked[sourceKey{name: t.Topic, number: p.number}] = p
	}
	b.askingEnds = len(asked) > 0
	if !b.askingEnds {
		return
	}
	l.start(func(ctx context.Context) func() {
		resp, err := req.RequestWith(ctx, b.questions)
		return func() {
			b.askingEnds = false
			if err != nil {
				l.questionFailed(b, err)
				return
			}
			for _, t := range resp.Topics {
				for _, answer := range t.Partitions {
					switch p := asked[sourceKey{name: t.Topic, number: answer.Partition}]; {
					case p == nil || p.broker != b:
					case answer.ErrorCode != 0:
						l.routing.want(p.topic)
					default:
						p.observe(l.now, answer.Offset)
						b.touch(p)
						l.watch(p)
					}
				}
			}
		}
	})
}

// reroute has the source asked again who leads the partitions of a broker.
func (l *link) reroute(b *broker) {
	for p := range b.partitions {
		l.routing.want(p.topic)
	}
}

// questionFailed has the leaders looked up again, and replaces connections that cannot recover.
func (l *link) questionFailed(b *broker, err error) {
	l.reroute(b)
	if errors.Is(err, source.ErrReopen) && !b.closed {
		l.closeBroker(b)
	}
}
