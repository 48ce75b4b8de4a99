package points

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// An operator may copy a cluster's objects to another rsm.config.prefix, and restore from the copy. The point's segments still name the
// original prefix, where the original cluster may be running. This file recognizes such a copy, and returns the moves, from each recorded
// prefix to the copy's, by which the restored cluster finds its segments.

// recordedPrefixes is what a point's __remote_log_metadata says about prefixes.
type recordedPrefixes struct {
	// home is the prefix under which the point was written; nil if the log does not tell.
	home *string
	// all has those of claims and segments, and ofSegment that of each segment that is neither deleted nor in an index object.
	all       map[string]bool
	ofSegment map[uuid.UUID]string
}

// note adds a shard of the point. Damage is for the point's check to report, but it may hide the last claim.
func (r *recordedPrefixes) note(s *shard, isFirst bool) {
	history := s.History()
	if isFirst && s.lost == nil { // The writer of points holds the first shard, and records a claim there before its first cut.
		r.home = history.Home
	}
	for _, prefix := range history.Prefixes {
		r.all[prefix] = true
	}
	for _, v := range s.Views() {
		for _, prefix := range remoteindex.Prefixes(v.Segments) {
			r.all[prefix] = true
		}
		for e := range v.Segments.All() {
			if custom, err := segmentobject.DecodeCustom(e.CustomMetadata); err == nil { // An unfinished copy has none.
				r.ofSegment[e.ID] = custom.Prefix
			}
		}
	}
}

// FindMoves returns where a cluster that is restored from a point has its segments, and a warning for the operator, if there is one.
// earlier are the moves of the cluster that wrote the point.
//
// A point that was written under another prefix is a copy. The restored cluster then looks for all segments under the copy's prefix,
// whether they are there or not, because the original may still run.
func (b Bucket) FindMoves(ctx context.Context, p *Point, earlier recovery.Moves) (_ recovery.Moves, warning string, _ error) {
	t := p.topic(internaltopic.RemoteLogMetadata)
	if t == nil {
		return earlier, "", nil
	}
	from := newReader(b, nil, p)
	recorded := recordedPrefixes{all: map[string]bool{}, ofSegment: map[uuid.UUID]string{}}
	for number := range int32(len(t.Logs)) {
		replayed, err := from.replay(ctx, t, number)
		if err != nil {
			return nil, "", err
		}
		recorded.note(replayed, number == 0)
		if recorded.home != nil && *recorded.home == b.Prefix {
			return earlier, "", nil
		}
	}
	// The point does not say under which prefix it was written. It counts as a copy if a segment that it records under another prefix is
	// found under this one.
	if recorded.home == nil {
		elsewhere := map[uuid.UUID]string{}
		for id, prefix := range recorded.ofSegment {
			if prefix := earlier.Resolve(prefix); prefix != b.Prefix {
				elsewhere[id] = prefix
			}
		}
		if len(elsewhere) == 0 {
			return earlier, "", nil
		}
		copied, err := b.hasAnySegment(ctx, elsewhere)
		if err != nil {
			return nil, "", err
		}
		if !copied {
			others := slices.Compact(slices.Sorted(maps.Values(elsewhere)))
			return earlier, fmt.Sprintf("the cluster will own the remote segments under the prefixes %q too; if %q is a copy, "+
				"copy their folders v1/ into it first", others, b.Prefix), nil
		}
	}
	moves := recovery.Moves{}
	for prefix := range recorded.all {
		moves[prefix] = b.Prefix
	}
	for prefix := range earlier {
		moves[prefix] = b.Prefix
	}
	delete(moves, b.Prefix)
	return moves, fmt.Sprintf("the point is a copy, so the cluster will use only the objects under the prefix %q, and none under %q",
		b.Prefix, slices.Sorted(maps.Keys(moves))), nil
}

// hasAnySegment reports whether one of some segments is under the bucket's prefix. Release 0.7 has left no other sign of a copy.
func (b Bucket) hasAnySegment(ctx context.Context, segments map[uuid.UUID]string) (bool, error) {
	found := errors.New("found one")
	err := b.Store.List(ctx, segmentobject.Root(b.Prefix, b.ClusterID), func(page []blob.Info) error {
		for _, o := range page {
			s, ok := segmentobject.ParseKey(b.Prefix, b.ClusterID, o.Key)
			if !ok {
				continue
			}
			if _, wanted := segments[s.ID]; wanted {
				return found
			}
		}
		return nil
	})
	if errors.Is(err, found) {
		return true, nil
	}
	return false, err
}
