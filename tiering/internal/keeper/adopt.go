package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// adoptLost searches the store for the offsets that neither the metadata nor the leader has, and adopts the objects that hold them.
// It searches once for the same gaps, so that a partition with a real loss costs no requests.
func (p *Pass) adoptLost(ctx context.Context, lag *Lag) error {
	lacking := extentOf(p.line.Lacks(&p.leader.log))
	if lacking.offsets == 0 || lacking == lag.searched {
		lag.searched = lacking
		return nil
	}
	objects, err := p.listUnrecorded(ctx)
	if failed := p.unreadableIndex(); failed != nil {
		err = failed // The objects in its range were left out.
	}
	objects = slices.DeleteFunc(objects, func(o objectstore.Object) bool { return o.Segment.BaseOffset >= lacking.below })
	if err == nil && p.Config.CompactsRemotely() {
		err = p.sortNewestFirst(ctx, objects)
	}
	if err != nil {
		return fmt.Errorf("search the store for %d offsets that %s lacks: %w", lacking.offsets, p.name(), err)
	}
	var failure error
	for _, o := range objects {
		err := p.adoptIfLacking(ctx, o)
		if failure == nil {
			failure = err
		}
	}
	if failure == nil {
		lag.searched = extentOf(p.line.Lacks(&p.leader.log))
	}
	return failure
}

// sortNewestFirst moves the newest objects of a table to the front, so that they are adopted. If the shard's log is lost, nothing else
// refuses an older one that has been put back from a copy of the bucket.
func (p *Pass) sortNewestFirst(ctx context.Context, objects []objectstore.Object) error {
	found, _, err := describeObjects(ctx, p.Env.Store, p.Topic, objects)
	newest := remotestate.Newest(found, &p.leader.log)
	rank := make(map[uuid.UUID]int, len(newest))
	for i, f := range newest {
		rank[f.ID] = len(newest) - i
	}
	slices.SortStableFunc(objects, func(a, b objectstore.Object) int { return cmp.Compare(rank[b.Segment.ID], rank[a.Segment.ID]) })
	return err
}

// listUnrecorded lists the partition's objects, and returns those that the shard does not know, or knows only as a started copy. They are
// sorted by base offset. It lists formerPrefixes as well as the current prefix. Objects in the range of a lost index object are left out,
// because that index may have listed them.
func (p *Pass) listUnrecorded(ctx context.Context, formerPrefixes ...string) ([]objectstore.Object, error) {
	recorded := map[uuid.UUID]bool{}
	var lost []*remotelog.Index
	for e, err := range p.view.Segments.Walk(p.loader(ctx)) {
		switch failed, ofIndex := errors.AsType[*remotestate.IndexError](err); {
		case ofIndex && remoteindex.IsLost(failed):
			lost = append(lost, failed.Index)
		case err != nil:
			return nil, err
		default:
			recorded[e.ID] = e.State != remotelog.CopyStarted
		}
	}
	var objects []objectstore.Object
	collect := func(o objectstore.Object) error {
		mayList := func(x *remotelog.Index) bool {
			return x.StartOffset <= o.Segment.BaseOffset && o.Segment.BaseOffset <= x.EndOffset
		}
		if o.Segment != nil && !recorded[o.Segment.ID] && !slices.ContainsFunc(lost, mayList) {
			objects = append(objects, o)
		}
		return nil
	}
	for _, prefix := range formerPrefixes {
		if err := p.Env.Store.ListIndexed(ctx, &remotelog.IndexObject{Partition: p.Partition, SegmentPrefix: prefix}, collect); err != nil {
			return nil, err
		}
	}
	err := p.Env.Store.ListObjects(ctx, objectstore.Scope{TopicID: p.Partition.TopicID, Partition: p.Partition.Partition}, collect)
	slices.SortFunc(objects, func(a, b objectstore.Object) int { return cmp.Compare(a.Segment.BaseOffset, b.Segment.BaseOffset) })
	return objects, err
}

func (p *Pass) adoptIfLacking(ctx context.Context, o objectstore.Object) error {
	decision, segment, err := p.judge(ctx, o)
	if err != nil || decision.Fate != remotestate.Adopt {
		return err
	}
	if p.AcceptsOlder {
		if err := p.noteReturnedKeys(ctx); err != nil {
			return err
		}
	}
	if err := p.Adopt(ctx, segment); err != nil {
		return err
	}
	return p.reload(ctx)
}

// JudgeOrphan compares an object that the metadata does not know with the leader's log. It changes nothing.
func (p *Pass) JudgeOrphan(ctx context.Context, o objectstore.Object) (remotestate.OrphanDecision, error) {
	if err := p.load(ctx); err != nil {
		return remotestate.OrphanDecision{}, err
	}
	decision, _, err := p.judge(ctx, o)
	return decision, err
}

// AdoptOrphan adopts an object if the log still lacks its offsets, and reports whether it has. A table may take a newer one instead.
// No other pass over the partition may be running.
func (p *Pass) AdoptOrphan(ctx context.Context, o objectstore.Object) (isAdopted bool, _ error) {
	if err := p.load(ctx); err != nil {
		return false, err
	}
	var err error
	if p.Config.CompactsRemotely() {
		err = p.adoptLost(ctx, new(Lag))
	}
	if err == nil {
		err = p.adoptIfLacking(ctx, o)
	}
	if err != nil {
		return false, err
	}
	_, isAdopted, err = p.view.Segments.Find(o.Segment.ID, o.Segment.BaseOffset, p.loader(ctx))
	return isAdopted, err
}

// judge reads an orphan's footer and indexes, and decides its fate. It also returns the record with which to adopt the orphan, or nil if the
// object is damaged.
func (p *Pass) judge(ctx context.Context, o objectstore.Object) (remotestate.OrphanDecision, *remotelog.Segment, error) {
	m, x, err := p.Env.Store.Describe(ctx, o)
	if errors.Is(err, objectstore.ErrCorrupt) {
		return p.line.JudgeDamagedOrphan(o.Segment.BaseOffset, &p.leader.log), nil, nil
	}
	if err != nil {
		return remotestate.OrphanDecision{}, nil, fmt.Errorf("read %s: %w", o.Key, err)
	}
	segment := RecordOf(p.Topic, m, o.LastModified.UnixMilli())
	decision := p.line.JudgeOrphan(segment, &p.leader.log)
	if refusal := p.refusalOf(segment.StartOffset, x.Stamp); refusal != "" && decision.Fate == remotestate.Adopt && !p.AcceptsOlder {
		decision = remotestate.OrphanDecision{Fate: remotestate.Keep, Reason: decision.Reason + ", but " + refusal + "; --accept-older adopts it"}
	}
	return decision, segment, nil
}

// Adopt records a segment that was found in the store. It writes a single record in the state CopyFinished. With the usual two records, a
// crash between them would leave a started copy, whose object a later pass could delete.
func (p *Pass) Adopt(ctx context.Context, s *remotelog.Segment) error {
	if err := p.Metadata.Write(ctx, s); err != nil {
		return err
	}
	p.Env.Logger.Warn("adopted a remote segment that the metadata had lost", "partition", p.name(), "segment", s.ID.String(), "offsets", offsetsOf(s))
	return nil
}

// RecordOf returns the record of a finished copy that was described from its object.
func RecordOf(topic string, m *objectstore.SegmentMetadata, copiedMs int64) *remotelog.Segment {
	return &remotelog.Segment{
		Topic: topic, Partition: kafka.TopicIDPartition{TopicID: m.TopicID, Partition: m.Partition}, ID: m.ID,
		StartOffset: m.BaseOffset, EndOffset: m.EndOffset, MaxTimestampMs: m.MaxTimestampMs, EventTimestampMs: copiedMs,
		LeaderEpochs: m.LeaderEpochs, SizeBytes: int32(m.SizeBytes), TxnIndexEmpty: m.TxnIndexEmpty,
		CustomMetadata: m.Custom, State: remotelog.CopyFinished,
	}
}
