package keeper

import (
	"context"
	"fmt"
	"path"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// A versioned bucket keeps what is deleted. For a compacted topic that would be every erased value, and a copy of the table for each
// round. So what compaction has replaced is deleted by version, also without rsm.config.delete.versions=true.

// versionsInterval is how often a partition with kept versions looks whether they have gone.
const versionsInterval = 10 * time.Minute

// deleteSegments deletes the objects of marked segments, and returns an error or nil for each. Segments that compaction has replaced are
// deleted with all their versions. If the store refuses that, they get an ordinary deletion instead, and the refusal is recorded. Otherwise
// they would stay marked for ever, and no tombstone after them could be dropped.
func (p *Pass) deleteSegments(ctx context.Context, list []*objectstore.SegmentMetadata) []error {
	errs := make([]error, len(list))
	var replaced, ordinary []int
	var keys []string
	for i, s := range list {
		if key, err := p.Env.Store.ObjectKey(s); err == nil && p.needsErasure(s) {
			replaced = append(replaced, i)
			keys = append(keys, key)
		} else {
			ordinary = append(ordinary, i)
		}
	}
	if len(keys) > 0 {
		for j, err := range p.segmentObjects().Erase(ctx, keys) {
			errs[replaced[j]] = err
			if objectstore.IsRefusal(err) {
				ordinary = append(ordinary, replaced[j])
			}
		}
	}
	if len(ordinary) == 0 {
		return errs
	}
	rest := make([]*objectstore.SegmentMetadata, len(ordinary))
	for j, i := range ordinary {
		rest[j] = list[i]
	}
	outcomes := make([]error, len(rest))
	copy(outcomes, p.Env.Store.DeleteLogSegmentData(ctx, rest))
	for j, i := range ordinary {
		refusal := errs[i]
		errs[i] = outcomes[j]
		if refusal != nil && errs[i] == nil { // The refusal was only about versions.
			errs[i] = p.noteKeptVersions(ctx, refusal)
		}
	}
	return errs
}

func (p *Pass) segmentObjects() objectstore.Objects {
	return p.Env.Store.Objects(objectstore.ForSegments)
}

// needsErasure reports whether a marked segment must be deleted by version here. That is for segments that compaction has replaced or
// abandoned. Unlike expired segments, those still have offsets of the log. It is false if ordinary deletions remove the versions anyway, or if
// the operator has chosen to keep versions.
func (p *Pass) needsErasure(s *objectstore.SegmentMetadata) bool {
	if p.removing || p.compaction().RoundMs == 0 || s.EndOffset < p.leader.log.Start {
		return false
	}
	return !p.segmentObjects().DeletesVersions() && !p.segmentObjects().KeepsVersions()
}

// noteKeptVersions records the store's first refusal to delete versions in the compaction state. That must happen before the segment's
// deletion is recorded, after which nothing in the shard would show that versions are left.
func (p *Pass) noteKeptVersions(ctx context.Context, refusal error) error {
	state := p.compaction()
	if state.KeptVersions != "" {
		return nil
	}
	p.Env.Logger.Warn("the bucket keeps the values that compaction has erased, as former versions; see docs/runbooks/deletions-blocked.md",
		"partition", p.name(), "error", refusal)
	state.KeptVersions = oneLine(refusal)
	return p.recordCompaction(ctx, state)
}

// reviewKeptVersions takes a refusal off the record once the store lists no former version with offsets of the log, as after a
// lifecycle rule has expired them, or once the operator has chosen to keep versions.
func (p *Pass) reviewKeptVersions(ctx context.Context, lag *Lag) error {
	state := p.compaction()
	now := p.Env.Now()
	if state.KeptVersions == "" || now.Sub(lag.versionsListed) < versionsInterval {
		return nil
	}
	lag.versionsListed = now
	if !p.segmentObjects().KeepsVersions() && p.mayHaveFormerVersions(ctx) {
		return nil
	}
	state.KeptVersions = ""
	return p.recordCompaction(ctx, state)
}

// mayHaveFormerVersions is false only if a listing shows that there are none. It leaves out those of expired segments.
func (p *Pass) mayHaveFormerVersions(ctx context.Context) bool {
	first := &objectstore.SegmentMetadata{
		Topic: p.Topic, TopicID: p.Partition.TopicID, Partition: p.Partition.Partition, BaseOffset: p.leader.log.Start,
	}
	for e := range p.view.Segments.InState(remotelog.CopyFinished) {
		first.BaseOffset = min(first.BaseOffset, e.StartOffset)
	}
	key, err := p.Env.Store.ObjectKey(first)
	if err != nil {
		return true
	}
	folder := path.Dir(key) + "/"
	from := fmt.Sprintf("%s%020d", folder, first.BaseOffset) // In each layout, a segment's name begins with its offset.
	former, err := p.segmentObjects().ListVersions(ctx, folder, func(v blob.Version) bool {
		return !v.IsLatest && !v.IsDeleteMarker && v.Key >= from && path.Ext(v.Key) == path.Ext(key)
	})
	return err != nil || len(former) > 0
}
