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

// Round is the metadata's side of one compaction of a partition's remote part. Its steps are Begin, a Replace for each new segment, and End.
// No pass over the partition runs during a step, but passes run between the steps. It belongs to one goroutine.
type Round struct {
	Plan
	betweenPasses BetweenPasses
	// pass and lag are set during a step, which reads the leader and writes to the shard through the pass.
	pass *Pass
	lag  *Lag
	// state and chain are what the shard must still have for the round to go on.
	state remotelog.CompactionState
	chain []link
	// endsGeneration is decided with the purge limit, so that the next generation lacks the tombstones that could go by then.
	endsGeneration bool
}

// Plan is what a round has to do. It has no spans until the round has begun.
type Plan struct {
	// Spans are the segments to filter, from the log's start on. Later are the following segments, up to where all transactions of Spans have
	// ended. Only their aborts are read.
	Spans, Later []remotestate.Span
	// FirstDirty is where the keys to map begin. CleanBytes lie before it.
	FirstDirty, CleanBytes int64
	// Limit is the purge limit: tombstones and markers may be dropped only below it.
	Limit   remotelog.CleanMark
	Config  *configdef.Topic
	BeganMs int64
}

// BetweenPasses runs some work with a partition's leader while no pass does.
type BetweenPasses func(ctx context.Context, work func(*Pass, *Lag) error) error

// NewRound returns a round that has not begun.
func NewRound(betweenPasses BetweenPasses) *Round { return &Round{betweenPasses: betweenPasses} }

// HasBegun reports whether Begin has found something to do.
func (r *Round) HasBegun() bool { return len(r.Spans) > 0 }

func (r *Round) step(ctx context.Context, work func() error) error {
	return r.betweenPasses(ctx, func(p *Pass, lag *Lag) error {
		r.pass = p
		r.lag = lag
		return work()
	})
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

// Begin plans the round and records its goal. If no round is due or none may run, it returns the reason.
func (r *Round) Begin(ctx context.Context) (wait Wait, _ error) {
	err := r.step(ctx, func() (err error) {
		wait, err = r.begin(ctx)
		return err
	})
	return wait, err
}

func (r *Round) begin(ctx context.Context) (Wait, error) {
	p := r.pass
	if err := p.load(ctx); err != nil || !p.Config.CompactsRemotely() {
		return Wait{}, err
	}
	defer p.surveyCompaction(ctx, r.lag)
	if hindrance, err := p.whyNoRoundMayRun(ctx); err != nil || hindrance != "" {
		return Wait{For: hindrance}, err
	}
	// A pass must come first after a restore (reviewRestore), if the leader lacks records that rounds have relied on (reviewCompaction), or
	// if the log has gaps for which the store has not been searched (adoptLost).
	if p.awaitsReviewOfRestore() || !p.leader.log.Has(p.compaction().Reliance) || extentOf(p.line.Lacks(&p.leader.log)) != r.lag.searched {
		return Wait{For: report.WaitsForRepair}, nil
	}
	wait, err := r.plan(ctx)
	if err == nil && !r.HasBegun() { // Passes leave the generation to a round that is due, and this one cannot run.
		err = p.endGenerationIfDue(ctx)
	}
	return wait, err
}

func (r *Round) plan(ctx context.Context) (Wait, error) {
	p := r.pass
	below, obstacle := r.offsetOnNoDisk(ctx)
	b, err := p.backlog(ctx, below, obstacle.For)
	if err != nil || !b.IsDue() {
		return waitOf(&b, obstacle), err
	}
	reliance, firstOpen, err := r.endOfTransactions(ctx, b.Boundary)
	if err == nil && firstOpen < b.Boundary {
		obstacle = Wait{For: report.WaitsForTransaction, Detail: fmt.Sprintf("it began at offset %d", firstOpen)}
		if reliance == p.leader.log.Start { // No segment tells which transactions are open, as when a reversal has cut the last one.
			obstacle = Wait{For: report.WaitsForLocalRetention, Detail: fmt.Sprintf("the segment at offset %d is not uploaded yet", p.line.End)}
		}
		b, err = p.backlog(ctx, firstOpen, obstacle.For)
	}
	if err != nil || !b.IsDue() {
		return waitOf(&b, obstacle), err
	}
	if wait, err := r.limitByOrphans(ctx, &b); err != nil || !b.IsDue() {
		return wait, err
	}
	return Wait{}, r.record(ctx, &b, reliance)
}

// waitOf returns the reason to report for a backlog that is not due. obstacle is what has limited the backlog's boundary.
func waitOf(b *remotestate.Backlog, obstacle Wait) Wait {
	// Begin is called when a pass has found a round due, going by the leader's disk alone. So if the obstacle holds dirty bytes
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
func (r *Round) offsetOnNoDisk(ctx context.Context) (int64, Wait) {
	p := r.pass
	replicas, silent := p.describeReplicas(ctx, beyondAll)
	if silent != nil {
		return p.leader.log.Start, Wait{For: report.WaitsForReplica, Detail: oneLine(silent)}
	}
	below := p.leader.log.LocalStart
	wait := Wait{For: report.WaitsForLocalRetention}
	ancestry := remotestate.AncestryOf(p.leader.log.Epochs)
	for _, replica := range replicas {
		// A replica limits the offset to its local start. If its epochs diverge from the leader's before that, the limit is the divergence:
		// the replica has yet to truncate another history, and could still be elected with it.
		shared := min(replica.log.LocalStart, max(p.leader.log.Start-1, min(replica.log.LocalStart, ancestry.SharedUntil(replica.log.Epochs)))+1)
		if shared < below {
			below = shared
			wait.Detail = fmt.Sprintf("node %d has offset %d", replica.node.ID, shared)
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
func (r *Round) endOfTransactions(ctx context.Context, boundary int64) (end, firstOpen int64, _ error) {
	p := r.pass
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
			return end, firstOpen, nil
		}
	}
	// An idle log gets no later segment. If all of it is remote and stable, so is the end of each transaction.
	if min(p.line.End, p.leader.lastStable) >= p.leader.log.End {
		return p.leader.log.End, math.MaxInt64, nil
	}
	return end, firstOpen, nil
}

// limitByOrphans lowers the purge limit to the start of the first orphan that may belong to the leader's history. Such an object could be
// adopted later, and would bring values back whose tombstones had been dropped.
func (r *Round) limitByOrphans(ctx context.Context, b *remotestate.Backlog) (Wait, error) {
	p := r.pass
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

// record builds the plan, and records its goal offset. The goal keeps the round's segments out of index objects, and lets the shard's
// next owner go on at once. reliesOn is the offset by which all transactions in those segments have ended. The round does not begin if no
// segment is left to filter.
func (r *Round) record(ctx context.Context, b *remotestate.Backlog, reliesOn int64) error {
	p := r.pass
	state := b.State
	r.Plan = Plan{FirstDirty: max(state.CleanOffset, p.leader.log.Start), CleanBytes: b.CleanBytes, Limit: b.Limit, Config: p.Config, BeganMs: b.NowMs}
	r.chain = nil
	r.endsGeneration = p.view.Segments.MayEndGeneration(&p.leader.log)
	goal := b.Boundary
	// An earlier round has stopped short of its goal, as when its map of keys was full. That goal is kept until it is reached. Under
	// steady writes, a goal that moved on with each round might never be.
	if state.GoalOffset > r.FirstDirty {
		goal = min(goal, state.GoalOffset)
	}
	for s, err := range p.line.Spans(p.leader.log.Start, p.loader(ctx)) {
		if err != nil {
			return err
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
		return p.recordCompaction(ctx, state)
	}
	state.GoalOffset = r.Spans[len(r.Spans)-1].Last + 1
	// Replicas may disagree about the epochs below the locally cleaned offset.
	reliesOn = max(reliesOn, state.Reliance.Offset, state.LocallyCleanedOffset)
	state.Reliance = remotelog.Reliance{Offset: reliesOn, Epoch: remotestate.EpochAt(p.leader.log.Epochs, reliesOn-1)}
	r.state = state
	return p.recordCompaction(ctx, state)
}

// End records what the round has done.
func (r *Round) End(ctx context.Context, result remotestate.RoundResult) error {
	return r.step(ctx, func() error {
		p := r.pass
		if err := r.resume(ctx); err != nil {
			return err
		}
		defer p.surveyCompaction(ctx, r.lag)
		state := p.view.Segments.AfterRound(result, &p.leader.log, p.Env.Now().UnixMilli())
		isWhole := state.CleanOffset >= state.GoalOffset
		if isWhole && r.endsGeneration && len(p.view.Segments.WithRole(remotestate.Held)) > 0 {
			return p.endGeneration(ctx, state)
		}
		return p.recordCompaction(ctx, state)
	})
}
