package keeper

import (
	"cmp"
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
// lost, also with an error, which is ErrOnlyOlder if the operator must decide. No other pass over the partition may be running.
func (p *Pass) AdoptSubstitutes(ctx context.Context, lost []remotestate.Entry) (left []remotestate.Entry, _ error) {
	if err := p.loadForRepair(ctx); err != nil {
		return lost, err
	}
	objects, err := p.listUnrecorded(ctx, p.formerPrefixes(lost)...)
	if err != nil {
		return lost, fmt.Errorf("search the store for lost segments of %s: %w", p.name(), err)
	}
	orphans, archived, err := describeObjects(ctx, p.Env.Store, p.Topic, objectsNear(objects, lost))
	if err != nil {
		return lost, err
	}
	replaced, err := p.replacedBefore(ctx, lost)
	if err != nil {
		return lost, err
	}
	s := &search{pass: p, found: slices.Concat(orphans, replaced), stamps: map[uuid.UUID]remotelog.Stamp{}}
	// The last goes first, because it depends on the segments behind a table's object whether that brings a key back.
	lost = slices.SortedFunc(slices.Values(lost), func(a, b remotestate.Entry) int { return cmp.Compare(a.StartOffset, b.StartOffset) })
	for i, e := range slices.Backward(lost) {
		substitute := s.substituteWhole
		if remotestate.IsPlaceholder(e.SizeBytes) {
			substitute = s.substituteParts
		}
		rest, err := substitute(ctx, e)
		left = slices.Insert(left, 0, rest...)
		if err != nil {
			return slices.Concat(lost[:i], left), err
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
	if s.hasOlder {
		return left, ErrOnlyOlder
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

// substituteParts replaces what the orphans have of a placeholder, and returns the placeholders that are left.
func (s *search) substituteParts(ctx context.Context, e remotestate.Entry) ([]remotestate.Entry, error) {
	isRefused := func(f remotestate.Found) bool { return f.IsMarked || s.pass.refusalOf(f.StartOffset, f.Stamp) != "" }
	return s.pass.shrink(ctx, e, remotestate.EntriesIn(slices.DeleteFunc(slices.Clone(s.found), isRefused)))
}

// substituteWhole replaces a segment if other objects have all its records, and otherwise returns it.
func (s *search) substituteWhole(ctx context.Context, e remotestate.Entry) ([]remotestate.Entry, error) {
	unchanged := []remotestate.Entry{e}
	chain, err := s.exactChain(ctx, e)
	if err != nil {
		return unchanged, err
	}
	if len(chain) == 0 {
		return s.substituteOlder(ctx, e)
	}
	// Only the footers and indexes of the substitutes have been read, so their records may be damaged too. Unless the operator says so, they
	// therefore replace only an object whose own footer is missing or damaged, and not one of which most may still be readable.
	switch err := s.pass.Env.Store.CheckFooter(ctx, SegmentMetadata(&e)); {
	case err == nil:
		return s.substituteOlder(ctx, e)
	case !remoteindex.IsLost(err):
		return unchanged, err
	}
	return s.pass.substitute(ctx, e, chain, "other objects hold its records")
}

// substitute adopts a chain of segments, and gives up the one that they replace. It returns that if it fails.
func (p *Pass) substitute(ctx context.Context, e remotestate.Entry, chain []remotestate.Found, reason string) ([]remotestate.Entry, error) {
	unchanged := []remotestate.Entry{e}
	recorded, err := p.overlapping(ctx, e)
	if err != nil {
		return unchanged, err
	}
	for _, f := range slices.Backward(chain) {
		switch {
		case slices.ContainsFunc(recorded, func(other remotestate.Entry) bool { return other.ID == f.ID }):
		case f.IsMarked:
			err = p.takeBack(ctx, []remotestate.Entry{f.Entry}, nil)
		default:
			err = p.Adopt(ctx, f.Segment)
		}
		if err == nil {
			err = p.reload(ctx)
		}
		if err != nil {
			return unchanged, err
		}
	}
	if err := p.giveUp(ctx, unchanged, reason); err != nil {
		return unchanged, err
	}
	return nil, nil
}
