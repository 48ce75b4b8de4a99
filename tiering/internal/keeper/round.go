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

// Round is one compaction of a partition's remote part. Passes run between its steps, each of which takes the place of one.
type Round struct {
	// Spans are the segments to filter, from the log's start on. Later ones have markers of their transactions.
	Spans, Later []remotestate.Span
	// FirstDirty is where the keys to map begin. CleanBytes lie before it.
	FirstDirty, CleanBytes int64
	// Limit is the purge limit.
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

// BeginRound plans a round and records its goal. It returns nil if none is due, or can run.
func (p *Pass) BeginRound(ctx context.Context, lag *Lag) (*Round, Wait, error) {
	if err := p.load(ctx); err != nil || !p.Config.CompactsRemotely() {
		return nil, Wait{}, err
	}
	defer p.surveyCompaction(ctx, lag)
	if hindrance, err := p.hindrance(ctx); err != nil || hindrance != "" {
		return nil, Wait{For: hindrance}, err
	}
	// A pass has yet to fit the state to this leader, or to search the store for what the log lacks.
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

func waitOf(b *remotestate.Backlog, obstacle Wait) Wait {
	// What the leader's disk allows is due, so it is the obstacle that keeps the rest from being enough.
	if b.Obstacle == obstacle.For && b.DirtyBytes > b.CleanableBytes || b.WaitsFor() == obstacle.For {
		return obstacle
	}
	return Wait{For: b.WaitsFor()}
}

// offsetOnNoDisk returns the offset below which no assigned replica has a record, and why it is no higher. No repair and no follower
// can then bring a value back that a round has removed.
func (p *Pass) offsetOnNoDisk(ctx context.Context) (int64, Wait) {
	replicas, silent := p.describeReplicas(ctx, beyondAll)
	if silent != nil {
		return p.leader.log.Start, Wait{For: report.WaitsForReplica, Detail: oneLine(silent)}
	}
	below := p.leader.log.LocalStart
	wait := Wait{For: report.WaitsForLocalRetention}
	ancestry := remotestate.AncestryOf(p.leader.log.Epochs)
	for _, r := range replicas {
		// One that has yet to truncate another history could be elected with it.
		shared := min(r.log.LocalStart, max(p.leader.log.Start-1, min(r.log.LocalStart, ancestry.SharedUntil(r.log.Epochs)))+1)
		if shared < below {
			below = shared
			wait.Detail = fmt.Sprintf("node %d has offset %d", r.node.ID, shared)
		}
	}
	return below, wait
}

// endOfTransactions returns the end of the first segment by which all transactions below a boundary have ended. If none is remote yet,
// firstOpen is the lower boundary for which that holds. An abort that the round did not know would replace a committed value.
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
		if err != nil || s.Last != s.EndOffset { // The snapshot of a diverged segment is of another history.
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

// limitByOrphans lowers the purge limit to the first object of this history that the metadata does not know.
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
		case !p.leader.log.Has(x.Stamp.Reliance), min(m.EndOffset, ancestry.SharedUntil(m.LeaderEpochs)) < max(m.BaseOffset, p.leader.log.Start):
			continue
		}
		b.Limit.Offset = o.Segment.BaseOffset
		return Wait{For: report.WaitsForOrphan, Detail: o.Key}, nil
	}
	return Wait{}, nil
}

// recordRound records a round's goal, which keeps its segments out of index objects and lets the next owner go on at once.
func (p *Pass) recordRound(ctx context.Context, b *remotestate.Backlog, reliesOn int64) (*Round, error) {
	state := b.State
	r := &Round{FirstDirty: max(state.CleanOffset, p.leader.log.Start), CleanBytes: b.CleanBytes, Limit: b.Limit, Config: p.Config, BeganMs: b.NowMs}
	goal := b.Boundary
	if state.GoalOffset > r.FirstDirty { // Under steady writes, a round that needs several maps would otherwise never end.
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
