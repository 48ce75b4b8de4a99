package points

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// This file decides what a sweep deletes. It rests on the rule at Point.Parent: each object that a point needs is needed by its
// parent, or is named after a later cut than the parent's.

// expiry says which points go, and which must be read to know what the others need.
type expiry struct {
	// expired has the keys of the manifests to delete.
	expired []string
	// edge is the oldest point within the retention. Only objects that are named after an earlier cut are deleted.
	edge ID
	// roots are the kept points whose parents are not within the retention, the oldest first. Any other kept point has its
	// objects from before the edge from its parent, and so in the end from a root.
	roots []listedPoint
}

// expire keeps the points from keepFrom on, and those that are pinned.
//
// last is the writer's newest point, which is kept too. The writer goes on meanwhile, but only from last and its descendants. As
// the edge is never after last, a sweep spares their objects without knowing them, even those of a copy that has no manifest yet.
// If the listing lacks last, none of that is certain, and nothing goes.
func expire(points []listedPoint, keepFrom, last ID, pinned []ID) (e expiry) {
	if !slices.ContainsFunc(points, func(p listedPoint) bool { return p.id == last }) {
		return e
	}
	retained := map[ID]bool{}
	for _, p := range points {
		switch {
		case p.id >= min(keepFrom, last):
			if e.edge == 0 {
				e.edge = p.id
			}
			if !retained[p.parent] {
				e.roots = append(e.roots, p)
			}
			retained[p.id] = true
		case slices.Contains(pinned, p.id):
			e.roots = append(e.roots, p)
		default:
			e.expired = append(e.expired, p.Key)
		}
	}
	return e
}

// garbage returns the keys of the packs that no kept point needs, given those that the roots need.
func (e expiry) garbage(packs []blob.Info, needed map[string]bool) (keys []string) {
	for _, o := range packs {
		id, _ := parseName(o.Key)
		if id > 0 && id < e.edge && !needed[o.Key] {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// inspection is what a sweep tells the next points about their objects. No key is ever used twice, so it stays true.
type inspection struct {
	// missing has the objects that the store has lost.
	missing map[string]bool
	// stale has the shared packs that are older than the retention, and of which only a part is still needed.
	stale map[string]bool
}

// inspectPacks compares what a point uses with a listing that began after the point was written.
func inspectPacks(used map[string]int64, packs []blob.Info, oldBefore ID) inspection {
	f := inspection{missing: map[string]bool{}, stale: map[string]bool{}}
	sizes := make(map[string]int64, len(packs))
	for _, o := range packs {
		sizes[o.Key] = o.Bytes
	}
	for key, usedBytes := range used {
		id, _ := parseName(key)
		switch size, listed := sizes[key]; {
		case !listed:
			f.missing[key] = true
		case strings.HasPrefix(key, sharedFolder) && id < oldBefore && usedBytes < size:
			f.stale[key] = true
		}
	}
	return f
}
