package keeper

import (
	"context"
	"errors"
	"fmt"
	"math"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/producersnapshot"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Round is the plan for one compaction of a partition's remote part. Its steps are BeginRound, a Replace for each new segment, and EndRound.
// No pass over the partition runs during a step, but passes run between the steps.
type Round struct {
	// Spans are the segments to filter, from the log's start on. Later are the following segments, up to where all transactions of Spans have
	// ended. Only their aborts are read.
	Spans, Later []remotestate.Span
	// FirstDirty is where the keys to map begin. CleanBytes lie before it.
	FirstDirty, CleanBytes int64
	// Limit is the purge limit: tombstones and markers may be dropped only below it.
	Limit   remotelog.CleanMark
	Config  *configdef.Topic
	BeganMs int64

	// state and chain are what the shard must still have for the round to go on.
	state remotelog.CompactionState
	chain []link
}

// Wait is why no round has begun. It is zero if nothing is left to do.
type Wait struct {
	For    report.CompactionWait
	Detail string
}

// SegmentError is the failure to read a remote segment.
type SegmentError struct {
	remotestate.Span
	Err error
}

func (e *SegmentError) Error() string {
	return fmt.Sprintf("offsets %s: %v", offsetsOf(e.Segment), e.Err)
}
func (e *SegmentError) Unwrap() error { return e.Err }

// BeginRound plans a round and records its goal. If no round is due or none may run, it returns nil and the reason.
func (p *Pass) BeginRound(ctx context.Context, lag *Lag) (*Round, Wait, error) {
	if err := p.load(ctx); err != nil || !p.Config.CompactsRemotely() {
		return nil, Wait{}, err
	}
	defer p.surveyCompaction(ctx, lag)
	if hindrance, err := p.whyNoRoundMayRun(ctx); err != nil || hindrance != "" {
		return nil, Wait{For: hindrance}, err
	}
	// A pass must come first if the leader lacks records that rounds have relied on (reviewCompaction), or if the log has gaps for which the
	// store has not been searched (adoptLost).
	if !p.leader.log.Has(p.compaction().Reliance) || extentOf(p.line.Lacks(&p.leader.log)) != lag.searched {
		return nil, Wait{For: report.WaitsForRepair}, nil
	}
	below, obstacle := p.offsetOnNoDisk(ctx)
	b, err := p.backlog(ctx, below, obstacle.For)
	if err != nil || !b.IsDue() {
		return nil, waitOf(&b, obstacle), err
	}
	reliance, firstOpen, err := p.endOfTransactions(ctx, b.Boundary)
	if err == nil && firstOpen < b.Boundary {
		obstacle = Wait{For: report.WaitsForTransaction, Detail: fmt.Sprintf("it began at offset %d", firstOpen)}
		b, err = p.backlog(ctx, firstOpen, obstacle.For)
	}
	if err != nil || !b.IsDue() {
		return nil, waitOf(&b, obstacle), err
	}
	if wait, err := p.limitByOrphans(ctx, &b); err != nil || !b.IsDue() {
		return nil, wait, err
	}
	r, err := p.recordRound(ctx, &b, reliance)
	return r, Wait{}, err
}

// waitOf returns the reason to report for a backlog that is not due. obstacle is what has limited the backlog's boundary.
func waitOf(b *remotestate.Backlog, obstacle Wait) Wait {
	// BeginRound is called when a pass has found a round due, going by the leader's disk alone. So if the obstacle holds dirty bytes
	// back, the obstacle is the reason, and not the dirty ratio of the bytes that remain.
	holdsBytesBack := b.Obstacle == obstacle.For && b.DirtyBytes > b.CleanableBytes
	if holdsBytesBack || b.WaitsFor() == obstacle.For {
		return obstacle
	}
	return Wait{For: b.WaitsFor()}
}

// offsetOnNoDisk returns the offset below which no assigned replica has a record on its disk, and what keeps that offset from being higher. A
// round compacts only below it, so that neither a repair nor a follower can bring back a value that the round has removed. If a replica does
// not answer, the offset is the log's start.
func (p *Pass) offsetOnNoDisk(ctx context.Context) (int64, Wait) {
	replicas, silent := p.describeReplicas(ctx, beyondAll)
	if silent != nil {
		return p.leader.log.Start, Wait{For: report.WaitsForReplica, Detail: oneLine(silent)}
	}
	below := p.leader.log.LocalStart
	wait := Wait{For: report.WaitsForLocalRetention}
	ancestry := remotestate.AncestryOf(p.leader.log.Epochs)
	for _, r := range replicas {
		// A replica limits the offset to its local start. If its epochs diverge from the leader's before that, the limit is the divergence:
		// the replica has yet to truncate another history, and could still be elected with it.
		shared := min(r.log.LocalStart, max(p.leader.log.Start-1, min(r.log.LocalStart, ancestry.SharedUntil(r.log.Epochs)))+1)
		if shared < below {
			below = shared
			wait.Detail = fmt.Sprintf("node %d has offset %d", r.node.ID, shared)
		}
	}
	return below, wait
}

// endOfTransactions finds out whether all transactions that begin below a boundary have ended in the remote tier. A round must know each
// abort, or it would let an aborted value replace a committed one.
//
// It reads the producer snapshots of the segments from the boundary on, until one shows no open transaction from below the boundary. end is
// the end of the last segment whose snapshot was usable, and firstOpen the start of the oldest transaction still open there, or math.MaxInt64
// for none. If firstOpen is below the boundary, a round may only go up to firstOpen. Without any usable snapshot, both are the log's start.
func (p *Pass) endOfTransactions(ctx context.Context, boundary int64) (end, firstOpen int64, _ error) {
	firstOpen = p.leader.log.Start
	end = firstOpen
	for s, err := range p.line.Spans(boundary-1, p.loader(ctx)) {
		if err != nil {
			return 0, 0, err
		}
		x, err := p.Env.Store.FetchIndexes(ctx, SegmentMetadata(&s.Entry))
		if err != nil {
			return 0, 0, &SegmentError{s, err}
		}
		producers, err := producersnapshot.Parse(x.ProducerSnapshot)
		if err != nil || s.Last != s.EndOffset { // If the span ends before its segment, the snapshot describes another history.
			continue
		}
		end = s.Last + 1
		firstOpen = math.MaxInt64
		for e := range producers {
			if e.TxnStart >= 0 {
				firstOpen = min(firstOpen, e.TxnStart)
			}
		}
		if firstOpen >= boundary {
			break
		}
	}
	return end, firstOpen, nil
}

// limitByOrphans lowers the purge limit to the start of the first orphan that may belong to the leader's history. Such an object could be
// adopted later, and would bring values back whose tombstones had been dropped.
func (p *Pass) limitByOrphans(ctx context.Context, b *remotestate.Backlog) (Wait, error) {
	if b.Limit.Offset <= p.leader.log.Start {
		return Wait{}, nil
	}
	orphans, err := p.listUnrecorded(ctx)
	if err != nil {
		return Wait{}, fmt.Errorf("list the objects of %s: %w", p.name(), err)
	}
	ancestry := remotestate.AncestryOf(p.leader.log.Epochs)
	ancestry.LearnFrom(p.view.Segments)
	for _, o := range orphans {
		if o.Segment.BaseOffset >= b.Limit.Offset {
			break
		}
		m, x, err := p.Env.Store.Describe(ctx, o)
		switch {
		case errors.Is(err, objectstore.ErrNotFound):
			continue
		case errors.Is(err, objectstore.ErrCorrupt), errors.Is(err, objectstore.ErrArchived): // Somebody may yet make it readable.
		case err != nil:
			return Wait{}, fmt.Errorf("read %s: %w", o.Key, err)
		// The orphan is harmless if it was compacted in another history, or has no offset that is still in this log.
		case !p.leader.log.Has(x.Stamp.Reliance), min(m.EndOffset, ancestry.SharedUntil(m.LeaderEpochs)) < max(m.BaseOffset, p.leader.log.Start):
			continue
		}
		b.Limit.Offset = o.Segment.BaseOffset
		return Wait{For: report.WaitsForOrphan, Detail: o.Key}, nil
	}
	return Wait{}, nil
}

// recordRound builds the plan of a round, and records its goal offset. The goal keeps the round's segments out of index objects, and lets the
// shard's next owner go on at once. reliesOn is the offset by which all transactions in those segments have ended. The round is nil if no
// segment is left to filter.
func (p *Pass) recordRound(ctx context.Context, b *remotestate.Backlog, reliesOn int64) (*Round, error) {
	state := b.State
	r := &Round{FirstDirty: max(state.CleanOffset, p.leader.log.Start), CleanBytes: b.CleanBytes, Limit: b.Limit, Config: p.Config, BeganMs: b.NowMs}
	goal := b.Boundary
	// An earlier round has stopped short of its goal, as when its map of keys was full. That goal is kept until it is reached. Under
	// steady writes, a goal that moved on with each round might never be.
	if state.GoalOffset > r.FirstDirty {
		goal = min(goal, state.GoalOffset)
	}
	for s, err := range p.line.Spans(p.leader.log.Start, p.loader(ctx)) {
		if err != nil {
			return nil, err
		}
		if s.First >= reliesOn {
			break
		}
		r.chain = append(r.chain, link{s.ID, s.Last})
		if s.First < goal {
			r.Spans = append(r.Spans, s)
		} else {
			r.Later = append(r.Later, s)
		}
	}
	if len(r.Spans) == 0 { // Retention has taken the tombstones.
		state.Tombstones = remotelog.Tombstones{}
		return nil, p.recordCompaction(ctx, state)
	}
	state.GoalOffset = r.Spans[len(r.Spans)-1].Last + 1
	// Replicas may disagree about the epochs below the locally cleaned offset.
	reliesOn = max(reliesOn, state.Reliance.Offset, state.LocallyCleanedOffset)
	state.Reliance = remotelog.Reliance{Offset: reliesOn, Epoch: remotestate.EpochAt(p.leader.log.Epochs, reliesOn-1)}
	r.state = state
	return r, p.recordCompaction(ctx, state)
}

// EndRound records what a round has done.
func (p *Pass) EndRound(ctx context.Context, r *Round, result remotestate.RoundResult, lag *Lag) error {
	if err := p.resume(ctx, r); err != nil {
		return err
	}
	err := p.recordCompaction(ctx, p.view.Segments.AfterRound(result, &p.leader.log, p.Env.Now().UnixMilli()))
	p.surveyCompaction(ctx, lag)
	return err
}
