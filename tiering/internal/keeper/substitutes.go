package keeper

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A substitute is an orphan that holds the records of a lost segment under another id. There are two ways to get one. The operator puts the
// objects of a placeholder back, whose ids were lost with their index object. Or a repair has uploaded a segment again under a new id, and
// then either the bucket or the disks are restored to a time before that repair.

// maxEarlier is how many orphans that begin before a lost segment are searched for its records. Each repair may have added one.
const maxEarlier = 4

// AdoptSubstitutes replaces lost segments by the orphans that hold their records, with one search for all. It returns what is still
// lost, also with an error. No other pass over the partition may be running.
func (p *Pass) AdoptSubstitutes(ctx context.Context, lost []remotestate.Entry) (left []remotestate.Entry, _ error) {
	if err := p.loadForRepair(ctx); err != nil {
		return lost, err
	}
	objects, err := p.listUnrecorded(ctx, p.formerPrefixes(lost)...)
	if err != nil {
		return lost, fmt.Errorf("search the store for lost segments of %s: %w", p.name(), err)
	}
	admits := func(startOffset int64, stamp remotelog.Stamp) bool { return p.refusalOf(startOffset, stamp) == "" }
	orphans, archived, err := describeObjects(ctx, p.Env.Store, p.Topic, objectsNear(objects, lost), admits)
	if err != nil {
		return lost, err
	}
	for i, e := range lost {
		substitute := p.substituteWhole
		if remotestate.IsPlaceholder(e.SizeBytes) {
			substitute = p.shrink
		}
		rest, err := substitute(ctx, e, orphans)
		left = append(left, rest...)
		if err != nil {
			return append(left, lost[i+1:]...), err
		}
	}
	for _, o := range archived {
		beginsIn := func(e remotestate.Entry) bool {
			return e.StartOffset <= o.Segment.BaseOffset && o.Segment.BaseOffset <= e.EndOffset
		}
		if slices.ContainsFunc(left, beginsIn) {
			return left, archivedError(o)
		}
	}
	return left, nil
}

// formerPrefixes returns the prefixes, other than the current one, under which the objects of placeholders were.
func (p *Pass) formerPrefixes(lost []remotestate.Entry) (prefixes []string) {
	var current remotelog.IndexObject
	p.Env.Store.PlaceIndex(&current)
	for _, e := range lost {
		prefix, _ := remoteindex.PrefixOf(e)
		if remotestate.IsPlaceholder(e.SizeBytes) && prefix != current.Prefix && !slices.Contains(prefixes, prefix) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}

// objectsNear returns those of some objects, which are sorted by base offset, that may have offsets of lost segments.
func objectsNear(objects []objectstore.Object, lost []remotestate.Entry) []objectstore.Object {
	position := func(offset int64) int {
		return sort.Search(len(objects), func(i int) bool { return objects[i].Segment.BaseOffset >= offset })
	}
	near := map[uuid.UUID]objectstore.Object{}
	for _, e := range lost {
		for _, o := range objects[max(0, position(e.StartOffset)-maxEarlier):position(e.EndOffset+1)] {
			near[o.Segment.ID] = o
		}
	}
	return slices.Collect(maps.Values(near))
}

// substituteWhole replaces a segment if the orphans have all its records, and otherwise returns it.
func (p *Pass) substituteWhole(ctx context.Context, e remotestate.Entry, orphans []remotestate.Entry) ([]remotestate.Entry, error) {
	unchanged := []remotestate.Entry{e}
	chain, gaps := remotestate.Cover(e.Segment, p.leader.log.Start, orphans)
	if len(chain) == 0 || len(gaps) > 0 {
		return unchanged, nil
	}
	// Only the footers and indexes of the orphans have been read, so their records may be damaged too. They therefore replace only an object
	// whose own footer is missing or damaged, and not one of which most may still be readable.
	if err := p.Env.Store.CheckFooter(ctx, SegmentMetadata(&e)); !remoteindex.IsLost(err) {
		return unchanged, err
	}
	recorded, err := p.overlapping(ctx, e)
	if err != nil {
		return unchanged, err
	}
	for _, orphan := range without(chain, recorded) {
		if err := p.Adopt(ctx, orphan.Segment); err != nil {
			return unchanged, err
		}
	}
	if err := p.giveUp(ctx, unchanged, "other objects hold its records"); err != nil {
		return unchanged, err
	}
	return nil, nil
}
