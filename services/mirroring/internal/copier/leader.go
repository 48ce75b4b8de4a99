package copier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/mem"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

const (
	// maxQueuedFetches is how many answers of a partition may wait behind its append before it leaves the fetch session.
	maxQueuedFetches = 64
	// maxAppendBytes is how much of a queue goes into one append. A partition with that much leaves the session too.
	maxAppendBytes = 4 << 20
	// maxRuns is the number of pieces from which converted batches are joined.
	maxRuns = 16
)

// leader is a local node that leads some of the link's partitions.
type leader struct {
	id int32
	room

	undescribed []claim
	describing  bool
}

// piece is what one fetch has brought for one partition.
type piece struct {
	runs  [][]byte
	bytes int
	// end is the log's end after the piece.
	end         int64
	timestampMs int64
	from        *response
	to          *share
}

func (p piece) unpin() { p.from.unpin(p.to) }

func (l *link) setLeader(p *partition, id int32) {
	if p.leader != nil && p.leader.id == id {
		return
	}
	if old := p.leader; old != nil {
		old.leave(p.topic.tenant)
		if len(old.shares) == 0 {
			delete(l.leaders, old.id)
		}
	}
	p.leader = nil
	p.share = nil
	if id == metadata.NoLeader {
		return
	}
	if l.leaders[id] == nil {
		l.leaders[id] = &leader{id: id, room: room{shares: map[tenant.Prefix]*share{}}}
	}
	p.leader = l.leaders[id]
	p.share = p.leader.join(p.topic.tenant)
}

// describe asks a leader for the positions that are not known.
func (l *link) describe(to *leader) {
	if to.describing || len(to.undescribed) == 0 {
		return
	}
	claims := to.undescribed
	to.undescribed = nil
	to.describing = true
	req := &storagev1.DescribeMirrorRequest{MetadataOffset: l.image.Offset()}
	for _, c := range claims {
		req.Partitions = append(req.Partitions, &storagev1.MirrorPartition{TopicId: c.topic.here.ID[:], Partition: c.number})
	}
	l.start(func(ctx context.Context) func() {
		logs, err := l.cluster.DescribeLogs(ctx, to.id, req)
		return func() {
			to.describing = false
			for i, c := range claims {
				if !c.isCurrent() {
					continue
				}
				c.busy = false
				if err != nil {
					l.fail(c.partition, err)
				} else {
					l.described(c.partition, logs[i])
				}
			}
		}
	})
}

func (l *link) described(p *partition, log *storagev1.MirrorLog) {
	if err := local.Refusal(errcode.Code(log.GetErrorCode())); err != nil {
		l.fail(p, err)
		return
	}
	end := log.GetEndOffset()
	p.end = log.GetHighWatermark()
	if p.end < end {
		l.fail(p, fmt.Errorf("the offsets from %d to %d are not on all in-sync replicas yet", p.end, end))
		return
	}
	if cut := p.state.CutOffset; cut != nil && end > *cut {
		l.fail(p, fmt.Errorf("the local leader has not cut its log at offset %d yet", *cut))
		return
	}
	p.described = true
	p.position = position{start: log.GetStartOffset(), end: end, tail: end, next: max(end, p.state.StartOffset), lastEpoch: log.GetLastEpoch(), fetchEpoch: log.GetLastEpoch()}
	if p.isEmpty() {
		p.floor = p.next
	}
	if p.isEmpty() || p.next > end {
		p.fetchEpoch = -1
	}
	p.copied(l.now, end, 0, -1)
	l.interrupted(p)
	l.advance(p)
}

// take queues what the source has sent from a partition's position on, and moves the position. So the next fetch does not wait for the append. If
// the leader has no room, the records are dropped and fetched again later.
func (l *link) take(p *partition, chunk source.Chunk, from *response) {
	p.provenAt = l.now
	if len(chunk.Batches) > 0 && from.pins[p.share] == 0 && !l.fits(p.share, from.bytes) {
		p.neededBytes = from.bytes
		p.lastFetchBytes = len(chunk.Batches)
		p.waitForRoom() // It is fetched again.
		return
	}
	got := prepare(l.codecs, chunk.Batches, p.position, p.checksums)
	if got.bytes == 0 && got.unreadable != nil {
		l.unreadable(p, got.unreadable)
		return
	}
	if got.hole >= 0 && !l.mayPassHole(p, got.hole) {
		return
	}
	p.sourceStart = chunk.Start
	if p.isEmpty() && got.bytes > 0 {
		p.safeSince = l.now
	}
	if got.bytes == 0 {
		if !p.appending && len(p.queue) == 0 && p.next >= chunk.End {
			p.err = nil
			p.failures = 0
		}
		// The position may be beyond the log's end, after a gap. A piece without bytes then has the leader skip to it.
		got.tail = p.next
		if got.tail == p.tail {
			return
		}
	}
	if len(got.runs) > maxRuns {
		got.runs = [][]byte{slices.Concat(got.runs...)}
	}
	p.position = got.position
	p.sourceEpoch = max(p.sourceEpoch, got.maxEpoch)
	p.lastFetchBytes = got.bytes
	p.movedAt = l.now
	p.movedAfter = p.broker.count
	p.shortSince = time.Time{}
	p.restamped += got.restamped
	p.converted += got.converted
	p.topic.restamped += got.restamped
	p.topic.converted += got.converted
	queued := piece{runs: got.runs, bytes: got.bytes, end: got.tail, timestampMs: got.timestampMs, from: from, to: p.share}
	from.pin(p.share)
	p.queuedBytes += got.bytes
	p.queue = append(p.queue, queued)
	if l.spareBytes(p.share) <= 0 {
		p.neededBytes = 0
		p.waitForRoom()
	}
}

// unreadable stops a partition at a batch that has come unusable twice, since once may be the fault of the network.
func (l *link) unreadable(p *partition, err error) {
	if !errors.As(p.err, new(unreadableError)) {
		l.fail(p, unreadableError{err})
		return
	}
	p.halt(l.now, mirror.Unreadable, "The source's batch at offset %d cannot be stored: %s.", p.next, errcode.Text(err))
}

type unreadableError struct{ error }

// append sends the head of a partition's queue, and the start that its log should have. Each partition has its own request,
// because a request is answered only when all its partitions are replicated.
func (l *link) append(p *partition) {
	start := p.floor
	if p.topic.trims() {
		start = max(start, p.sourceStart)
	}
	start = min(start, p.end)
	nothingToSend := len(p.queue) == 0 && start <= p.start
	// The leader refuses batches whose epoch is not below its own. They wait until the controller has raised the local epoch.
	needsHigherEpoch := p.sourceEpoch >= p.registration.LeaderEpoch
	if nothingToSend || needsHigherEpoch {
		return
	}
	part := storage.PartitionAppend{TopicID: p.topic.here.ID, Partition: p.number, EndOffset: p.end, StartOffset: start}
	n := 0
	bytes := 0
	for n < len(p.queue) && (n == 0 || bytes+p.queue[n].bytes <= maxAppendBytes) && part.SkipTo == 0 {
		for _, run := range p.queue[n].runs {
			part.Records = append(part.Records, mem.SliceBuffer(run))
		}
		if p.queue[n].bytes == 0 {
			part.SkipTo = p.queue[n].end
		}
		n, bytes = n+1, bytes+p.queue[n].bytes
	}
	node, err := l.cluster.Nodes(p.leader.id)
	if err != nil {
		l.reset(p)
		l.fail(p, err)
		return
	}
	pieces := slices.Clone(p.queue[:n])
	c := claim{p, p.generation}
	p.queue = slices.Delete(p.queue, 0, n)
	p.queuedBytes -= bytes
	p.appending = true
	node.Append(&storage.AppendRequest{
		Acks: storage.AcksAll, TimeoutMs: int32(callTimeout.Milliseconds()), MetadataOffset: l.image.Offset(), WriterEpoch: storage.NoWriterEpoch,
		CheckEndOffset: true, Mirrored: true, Partitions: []storage.PartitionAppend{part},
	}, func(result *storage.AppendResult) {
		outcome := storage.PartitionAppendResult{Error: errcode.UnknownServerError}
		if len(result.Partitions) == 1 {
			outcome = result.Partitions[0]
		}
		l.post(func() { l.appended(c, pieces, start, &outcome) })
	})
}

func (l *link) appended(c claim, pieces []piece, start int64, outcome *storage.PartitionAppendResult) {
	p := c.partition
	bytes := int64(0)
	for _, piece := range pieces {
		piece.unpin()
		bytes += int64(piece.bytes)
	}
	if outcome.Error == errcode.None {
		p.topic.bytes += bytes
		if tally := l.cluster.Usage.Of(l.settings.Prefix); tally != nil {
			tally.BytesIn.Add(bytes)
		}
	}
	if !c.isCurrent() {
		return
	}
	p.appending = false
	if outcome.Error != errcode.None {
		l.refused(p, outcome)
		return
	}
	p.start = max(p.start, start, outcome.LogStartOffset)
	if len(pieces) > 0 {
		last := pieces[len(pieces)-1]
		p.end = last.end
		if !errors.As(p.err, new(unreadableError)) || p.retryAt.IsZero() {
			p.err = nil
			p.failures = 0
		}
		p.copied(l.now, p.end, bytes, last.timestampMs)
	}
	l.advance(p)
}

// refused handles an append that has failed. If the leader calls the batches invalid, they are fetched again with their checksums checked here,
// which finds the damaged batch and lets those before it through. If the leader still calls them invalid, the partition stops.
func (l *link) refused(p *partition, outcome *storage.PartitionAppendResult) {
	err := local.Refusal(outcome.Error)
	if outcome.ErrorMessage != "" {
		err = fmt.Errorf("%w: %s", err, outcome.ErrorMessage)
	}
	invalid := outcome.Error == errcode.CorruptMessage || outcome.Error == errcode.InvalidRecord
	l.reset(p)
	if invalid && p.checksums {
		p.described = true
		p.tail = p.end
		p.next = p.end
		p.halt(l.now, mirror.Unreadable, "The source's batches from offset %d on cannot be stored: %s.", p.end, err)
		l.advance(p)
		return
	}
	p.checksums = p.checksums || invalid
	l.fail(p, err)
}

// halt has a partition stopped, once what is queued has been appended.
func (p *partition) halt(now time.Time, reason mirror.Reason, format string, args ...any) {
	p.stop = &mirror.Stop{Reason: reason, Detail: fmt.Sprintf(format, args...), SinceMs: now.UnixMilli()}
	p.cutAt = -1
}
