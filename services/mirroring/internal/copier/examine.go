package copier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/mirroring/internal/compare"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// This file decides whether a partition may go on when its position is in doubt, for example after a new leader at the source has
// truncated its log. An examination compares the local log with the source's, and applyFinding then lets the partition go on or stops it.
// A partition that only gets no records is fetched alone instead.

// doubt is the reason why a partition leaves the fetch session and is examined by itself before it goes on.
type doubt int8

const (
	noDoubt doubt = iota
	// unchecked means that the source's log may have changed, and a fetch would not notice it.
	unchecked
	// contradicted means that the source has answered a fetch with OFFSET_OUT_OF_RANGE or a diverging epoch.
	contradicted
	// unanswered means that fetches bring nothing, although the source's log goes on beyond the position.
	unanswered
)

const (
	// maxExaminations is how many partitions of one broker are examined at once.
	maxExaminations = 8
	// unwatchedTime is how long a topic without an id may go unfetched before it could be another one with as many records.
	unwatchedTime = 10 * time.Second
	// shortPatience is how long a source's high watermark may stay below the local end, where no epoch tells whether it only lags.
	shortPatience = 10 * time.Second
)

// interrupted is called when the source's partition may have been truncated or recreated while it was not fetched. A fetch that names the topic's
// id and the last batch's epoch lets the source detect both. If one of the two is missing, the logs are compared first.
func (l *link) interrupted(p *partition) {
	p.noteInterruption(l.now)
	sourceCannotCheck := l.routing.byName || p.topic.state.SourceID == "" || p.fetchEpoch < 0
	if p.described && !p.isEmpty() && p.doubt != contradicted && sourceCannotCheck {
		p.doubt = unchecked
	}
}

// suspectRecreation is called before a partition is fetched. If fetches go by name and the source has not answered for the partition for
// unwatchedTime, another topic may have taken that name. The logs are then compared first.
func (l *link) suspectRecreation(p *partition) {
	seen := p.provenAt
	if p.inSession {
		seen = later(seen, p.broker.answeredAt)
	}
	if l.routing.byName && p.isFetched() && !p.isEmpty() && l.now.Sub(seen) > unwatchedTime {
		p.doubt = unchecked
		l.pauseUntil(p, l.now)
	}
}

// examine queues a partition for an examination. It is not fetched meanwhile.
func (l *link) examine(p *partition) {
	p.busy = true
	p.broker.unexamined = append(p.broker.unexamined, claim{p, p.generation})
	l.startExaminations(p.broker)
}

// pair returns the ways to read a partition that has a broker, outside the link's goroutine.
func (l *link) pair(p *partition) (*compare.Pair, *source.Partition) {
	t := p.topic
	at := &source.Partition{
		Leader: p.broker.questions, Topic: t.sourceName, TopicID: t.sourceID, Number: p.number, LeaderEpoch: p.fenceEpoch,
	}
	if l.routing.byName {
		at.TopicID = [16]byte{}
	}
	return compare.NewPair(l.cluster, l.codecs, l.image, t.here, at), at
}

// startExaminations starts as many of a broker's queued examinations as maxExaminations allows. Each runs in another goroutine. Its
// result is dropped if the partition has been reset meanwhile, or has another broker, leader epoch or doubt.
func (l *link) startExaminations(b *broker) {
	for ; len(b.unexamined) > 0 && b.examinations < maxExaminations; b.unexamined = b.unexamined[1:] {
		c := b.unexamined[0]
		if !c.isCurrent() {
			continue
		}
		b.examinations++
		pair, at := l.pair(c.partition)
		doubt := c.doubt
		offset := c.next
		routeEpoch := c.routeEpoch
		maxBytes := max(l.fetchBytes(b)/maxExaminations, 1)
		l.start(func(ctx context.Context) func() {
			var (
				finding compare.Finding
				chunk   source.Chunk
				err     error
			)
			if doubt == unanswered {
				chunk, err = at.Read(ctx, offset, maxBytes)
			} else {
				finding, err = pair.Common(ctx, -1)
			}
			return func() {
				b.examinations--
				defer l.startExaminations(b)
				if !c.isCurrent() {
					return
				}
				c.busy = false
				switch {
				case c.broker != b || c.routeEpoch != routeEpoch || c.doubt != doubt: // The result is outdated.
				case err != nil:
					if doubt == unanswered {
						c.doubt = noDoubt
					}
					l.fail(c.partition, err)
					l.setBroker(c.partition, nil)
					l.questionFailed(b, err)
				case doubt == unanswered:
					l.readAlone(c.partition, chunk)
				default:
					l.applyFinding(c.partition, finding)
				}
				l.advance(c.partition)
			}
		})
	}
}

// readAlone takes the answer to a fetch of only this partition.
func (l *link) readAlone(p *partition, chunk source.Chunk) {
	p.doubt = noDoubt
	p.observe(l.now, chunk.End)
	// The source has no record between the position and its end, as after compaction. The position moves over that hole.
	if len(chunk.Batches) == 0 && chunk.End > p.next {
		if !l.mayPassHole(p, p.next) {
			return
		}
		p.next = chunk.End
		p.fetchEpoch = -1
	}
	l.rate.Take(l.now, int64(len(chunk.Batches)))
	l.take(p, chunk, &response{bytes: int64(len(chunk.Batches))})
}

// applyFinding lets a partition go on or stops it, by what its log has in common with the source's:
//   - If the last common batch differs, the source has other records, and the partition stops.
//   - If the source lacks the end of the local log, the partition stops. Without proof by leader epochs that happens only after shortPatience,
//     since the source's high watermark lags after an election. Only with that proof, and with unclean elections allowed, is the log cut
//     automatically.
//   - If the source's log starts above the position, records were deleted before they were copied. The mirror skips them, unless it is an archive
//     or protected and would have to drop its own records for that.
func (l *link) applyFinding(p *partition, f compare.Finding) {
	if f.End != p.end {
		l.reset(p) // Another instance has appended.
		return
	}
	p.observe(l.now, f.SourceEnd)
	p.provenAt = l.now
	if f.Common == f.End || f.ByEpochs {
		p.shortSince = time.Time{}
	} else if p.shortSince.IsZero() {
		p.shortSince = l.now
	}
	hasID := p.topic.state.SourceID != ""
	switch {
	case f.Mismatch != "" && !hasID:
		p.halt(l.now, mirror.Recreated, "The source's topic was recreated or has lost records: %s. The local log ends at offset %d.", f.Mismatch, f.End)
	case f.Mismatch != "":
		p.halt(l.now, mirror.Diverged, "The source has other records than were copied: %s. The local log ends at offset %d.", f.Mismatch, f.End)
	case f.Common < f.End && !f.ByEpochs && l.now.Sub(p.shortSince) < shortPatience:
		l.fail(p, fmt.Errorf("the source ends at offset %d, below the local end %d", f.SourceEnd, f.End))
	case f.Common < f.End && f.Common <= f.Start && !hasID:
		p.halt(l.now, mirror.Recreated, "The source's topic was recreated or has lost records: it ends at offset %d, and has none of the offsets %d to %d that are here.",
			f.SourceEnd, f.Start, f.End-1)
	case f.Common < f.End:
		p.halt(l.now, mirror.Diverged, "The source no longer has the records that were copied from offset %d on. The local log ends at offset %d, the source's at %d.",
			f.Common, f.End, f.SourceEnd)
		if p.topic.cutsOnDivergence && f.ByEpochs {
			p.cutAt = f.Common
		}
	case f.SourceStart > p.next && p.isEmpty() && p.end <= p.state.StartOffset:
		// Nothing was copied yet, so the mirror only begins later.
		p.next = f.SourceStart
		p.floor = f.SourceStart
		p.doubt = noDoubt
	case f.SourceStart > p.next && p.topic.followsStart && !p.topic.protected:
		l.skipToStart(p, f)
	case f.SourceStart > p.next:
		p.halt(l.now, mirror.Overtaken, "The source has removed the offsets %d to %d before they were copied.", p.next, f.SourceStart-1)
	default:
		if p.doubt == contradicted {
			l.fail(p, fmt.Errorf("the source refuses offset %d, and has the offsets from %d up to %d", p.next, f.SourceStart, f.SourceEnd))
		}
		p.doubt = noDoubt
		if !f.ByEpochs {
			p.fetchEpoch = -1
		}
	}
}

// errRetentionWaits holds up a partition that could go on only by dropping records which its source no longer has.
var errRetentionWaits = errors.New("going on would delete records that only this cluster has, and the restore of its metadata is not confirmed: " +
	"check the topic's retention, and run 'chancery recovery confirm'")

// skipToStart lets a partition follow a start that has passed its end. The log is emptied first, and examined again. An empty log
// starts anew on all replicas, which ends the transactions whose markers were in the gap.
func (l *link) skipToStart(p *partition, f compare.Finding) {
	p.sourceStart = f.SourceStart
	if !p.isEmpty() {
		if p.topic.retentionWaits {
			l.fail(p, errRetentionWaits)
		}
		return
	}
	l.logger.Warn("the source has deleted records before they were copied, and the mirror goes on after them",
		"topic", p.topic.here.Name, "partition", p.number, "from", p.next, "to", f.SourceStart)
	gap := f.SourceStart - p.next
	p.skipped += gap
	p.skippedAt = l.now
	p.topic.skipped += gap
	p.next = f.SourceStart
	p.floor = f.SourceStart
	p.fetchEpoch = -1
	p.doubt = noDoubt
	l.take(p, source.Chunk{Start: f.SourceStart, End: f.SourceEnd}, &response{})
}
