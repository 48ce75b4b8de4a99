package points

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// This file finds the objects of recovery points that the store has lost or damaged, for fsck. The operator can give such objects up,
// which accepts that the older points that need them are incomplete.

// givenUpFolder has lists of lost objects that the operator does without. Each expires as a pack does, after the points that lack them.
const givenUpFolder = "packs/given-up/" // {id}.{zero}.{random}

// Loss is one of the points' own objects that a kept point needs, and that is missing or cannot be decoded.
type Loss struct {
	Key     string
	Damaged bool
	// OfNewest means that the newest point needs it. That cannot be given up, because a later point mends it.
	OfNewest bool
	GivenUp  bool
	// point needs it.
	point ID
}

// Losses compares what the kept points need with a listing. It reads no records.
func (b Bucket) Losses(ctx context.Context) ([]Loss, error) {
	for {
		losses, err := b.findLosses(ctx)
		if err != nil || len(losses) == 0 {
			return nil, err
		}
		kept, err := b.listPoints(ctx, pointsFolder)
		if err != nil {
			return nil, err
		}
		// A sweep may have deleted a point meanwhile. Whether its successors need the same objects takes another look.
		hasExpired := func(l Loss) bool {
			return !slices.ContainsFunc(kept, func(o listedPoint) bool { return o.id == l.point })
		}
		if !slices.ContainsFunc(losses, hasExpired) {
			return losses, nil
		}
	}
}

// findLosses lists the points before their packs, and reads the marks last, because a purge writes its mark before it deletes.
func (b Bucket) findLosses(ctx context.Context) ([]Loss, error) {
	points, err := b.listPoints(ctx, pointsFolder)
	if len(points) == 0 {
		return nil, err
	}
	packs, err := b.list(ctx, packsFolder)
	if err != nil {
		return nil, err
	}
	marks, err := b.marks(ctx)
	if err != nil {
		return nil, err
	}
	givenUp, err := b.givenUp(ctx, packs)
	if err != nil {
		return nil, err
	}
	s := lossSearch{bucket: b, marks: marks, stored: make(map[string]bool, len(packs))}
	for _, o := range packs {
		s.stored[o.Key] = true
	}
	isKept := map[ID]bool{}
	found := make([][]Loss, len(points))
	reads, readsCtx := errgroup.WithContext(ctx)
	reads.SetLimit(partsAtOnce)
	for i, o := range points {
		// A point whose parent is kept inherits the parent's needs, so only its additions are read. The newest is read whole, for
		// OfNewest.
		whole := !isKept[o.parent] || i == len(points)-1
		isKept[o.id] = true
		reads.Go(func() (err error) {
			found[i], err = s.lossesOf(readsCtx, o, whole)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	byKey := map[string]Loss{}
	for _, l := range slices.Concat(found...) {
		l.OfNewest = l.point == points[len(points)-1].id
		l.GivenUp = !l.OfNewest && slices.Contains(givenUp, strings.TrimPrefix(l.Key, b.root()))
		byKey[l.Key] = l
	}
	return slices.Collect(maps.Values(byKey)), nil
}

// lossSearch is what the store had when findLosses began.
type lossSearch struct {
	bucket Bucket
	marks  map[string]mark
	stored map[string]bool
}

// lossesOf returns the objects that one point needs and the store lacks, and its manifest or index if that cannot be read.
func (s lossSearch) lossesOf(ctx context.Context, o listedPoint, whole bool) (losses []Loss, _ error) {
	needs, err := s.needsOf(ctx, o, whole)
	for _, key := range needs {
		if !s.stored[key] {
			losses = append(losses, Loss{Key: s.bucket.root() + key, point: o.id})
		}
	}
	if answer, ok := errors.AsType[*objectstore.Error](err); ok && isDamage(err) {
		return append(losses, Loss{Key: answer.Key, Damaged: errors.Is(err, objectstore.ErrCorrupt), point: o.id}), nil
	}
	return losses, err
}

// needsOf returns the packs that a point needs. Unless whole is set, it may leave out those that its parent needs too.
func (s lossSearch) needsOf(ctx context.Context, o listedPoint, whole bool) ([]string, error) {
	p, err := s.bucket.loadManifest(ctx, o)
	if err != nil {
		return nil, err
	}
	if whole {
		p, err = s.bucket.loadTopics(ctx, p)
		if err != nil {
			return nil, err
		}
	}
	p.Topics = slices.DeleteFunc(p.Topics, purgedIn(p, s.marks))
	needs := slices.Collect(maps.Keys(p.usedBytes()))
	if whole {
		return needs, nil
	}
	added := slices.DeleteFunc(slices.Clone(p.index.parts()), func(part Piece) bool {
		id, _ := parseName(part.Key)
		return id <= o.parent
	})
	err = s.bucket.readIndex(ctx, &Point{Time: p.Time, index: index{Snapshot: added}}, func(part *tieringv1.IndexPart) error {
		needs = append(needs, slices.DeleteFunc(part.GetPacks(), s.isPurged)...)
		return nil
	})
	return needs, err
}

// isPurged reports whether a pack is a purged topic's own.
func (s lossSearch) isPurged(key string) bool {
	_, text := parseName(key)
	topic, err := uuid.Parse(text)
	if err != nil {
		return false
	}
	for _, m := range s.marks {
		if slices.Contains(m.Topics, topic) {
			return true
		}
	}
	return false
}

// givenUp reads the lists among some packs. One that has expired or is damaged gives nothing up.
func (b Bucket) givenUp(ctx context.Context, packs []blob.Info) (all []string, _ error) {
	for _, o := range packs {
		if !strings.HasPrefix(o.Key, givenUpFolder) {
			continue
		}
		var keys []string
		if err := b.decode(ctx, o, &keys); err != nil && !isDamage(err) {
			return nil, err
		}
		all = append(all, keys...)
	}
	return all, nil
}

// GiveUp records that the operator does without some lost objects. It deletes nothing, so a restore still finds one that is put back.
func (b Bucket) GiveUp(ctx context.Context, losses []Loss) error {
	points, err := b.listPoints(ctx, pointsFolder)
	if len(points) == 0 {
		return err
	}
	keys := make([]string, len(losses))
	for i, l := range losses {
		keys[i] = strings.TrimPrefix(l.Key, b.root())
	}
	return b.put(ctx, packKey(givenUpFolder, points[len(points)-1].id, uuid.Zero), backup.Compress(keys))
}
