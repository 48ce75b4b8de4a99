package points

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

const (
	// These folders are below that of the packs, and their objects expire as packs do.
	indexFolder       = "packs/index/"       // {id}.{zero}.{random}
	checkpointsFolder = "packs/checkpoints/" // {id}.{parent}.{time}

	// indexedFormat is that of a manifest whose topics are in an index.
	indexedFormat = 2
	// partsAtOnce is how many parts of an index are downloaded at a time.
	partsAtOnce = 8
)

// manifest is the stored form of a point, as JSON in gzip.
type manifest struct {
	// Point is the whole point in format 0, which has no index. In indexedFormat, releases up to 1.0 have stored a placeholder here.
	*Point
	Format  int    `json:"format,omitempty"`
	Indexed *Point `json:"indexed,omitempty"`
	Index   index  `json:"index,omitzero"`
}

// manifestOf returns a point's manifest, which is in format 0 if the point has no index.
func manifestOf(p *Point) manifest {
	if len(p.index.Snapshot) == 0 {
		return manifest{Point: p}
	}
	indexed := *p
	indexed.Topics = nil
	indexed.Deleted = nil
	return manifest{Format: indexedFormat, Indexed: &indexed, Index: p.index}
}

// listedPoint is a manifest, with what its name says.
type listedPoint struct {
	blob.Info
	id, parent ID
	// cut is the time at which the point was cut. misdated is set if the name has a later time than the next point's, because the clock was
	// ahead. cut is then the next point's time, which is only an upper bound.
	cut      ID
	misdated bool
}

// listPoints returns the manifests in a folder, the oldest first. It leaves foreign objects out.
func (b Bucket) listPoints(ctx context.Context, folder string) ([]listedPoint, error) {
	objects, err := b.list(ctx, folder)
	if err != nil {
		return nil, err
	}
	var points []listedPoint
	for _, o := range objects {
		id, second := parseName(o.Key)
		parent, _ := parseName(second)
		if id > 0 {
			points = append(points, listedPoint{Info: o, id: id, parent: parent, cut: cmp.Or(cutInName(o.Key), id)})
		}
	}
	for i := len(points) - 2; i >= 0; i-- {
		if next := points[i+1].cut; points[i].cut > next {
			points[i].cut = next
			points[i].misdated = true
		}
	}
	return points, nil
}

// cutInName returns the third number in a manifest's name, which a point has if its id is shifted; 0 for none.
func cutInName(key string) ID {
	parts := strings.Split(path.Base(key), ".")
	if len(parts) < 3 {
		return 0
	}
	cut, _ := parseName(parts[2])
	return cut
}

// oldest returns the oldest point, whose id is 0 if there is none.
func (b Bucket) oldest(ctx context.Context) (listedPoint, error) {
	points, err := b.listPoints(ctx, pointsFolder)
	if len(points) == 0 {
		return listedPoint{}, err
	}
	return points[0], nil
}

// putPack stores an object that is one piece, under a key that has never been used.
func (b Bucket) putPack(ctx context.Context, folder string, id ID, topic uuid.UUID, data []byte) (Piece, error) {
	piece := Piece{Key: packKey(folder, id, topic), Bytes: int64(len(data)), CRC32C: segmentobject.Checksum(data)}
	err := b.putRecords(ctx, piece.Key, data)
	return piece, err
}

// putIndex gives a point its index, by storing how it differs from an earlier one. For the empty point that is a snapshot.
func (b Bucket) putIndex(ctx context.Context, earlier, p *Point) error {
	var parts []Piece
	err := diffPoints(earlier, p, func(part *tieringv1.IndexPart) error {
		data, err := encodePart(part)
		if err != nil {
			return err
		}
		piece, err := b.putPack(ctx, indexFolder, p.ID, uuid.Zero, data)
		parts = append(parts, piece)
		return err
	})
	if err != nil {
		return fmt.Errorf("store the index of a recovery point: %w", err)
	}
	if len(earlier.index.Snapshot) == 0 {
		p.index = index{Snapshot: parts}
	} else {
		p.index = index{Snapshot: earlier.index.Snapshot, Changes: slices.Concat(earlier.index.Changes, parts)}
	}
	return nil
}

// putPoint stores a point's manifest, with which the point exists.
func (b Bucket) putPoint(ctx context.Context, p *Point) error {
	key := fmt.Sprintf("%s%013d.%d", pointsFolder, p.ID, p.Parent)
	if cut := p.Shift.cutOf(p.ID); cut != p.ID {
		key += fmt.Sprintf(".%013d", cut)
	}
	return b.put(ctx, key, backup.Compress(manifestOf(p)))
}

// putCheckpoint stores the manifest of a point that is still being copied. Only the next writer reads it.
func (b Bucket) putCheckpoint(ctx context.Context, p *Point) error {
	key := fmt.Sprintf("%s%013d.%d.%013d", checkpointsFolder, p.ID, p.Parent, p.Time.UnixMilli())
	return b.put(ctx, key, backup.Compress(manifestOf(p)))
}

// loadManifest reads a point without the topics that are in its index.
func (b Bucket) loadManifest(ctx context.Context, o listedPoint) (*Point, error) {
	m := manifest{Point: new(Point)}
	if err := b.decode(ctx, o.Info, &m); err != nil {
		return nil, fmt.Errorf("read a recovery point: %w", err)
	}
	if m.Format == 0 {
		return o.redate(m.Point), nil
	}
	if m.Format != indexedFormat || m.Indexed == nil {
		return nil, fmt.Errorf("the recovery point %s has format %d; use the release that has written it", b.root()+o.Key, m.Format)
	}
	m.Indexed.index = m.Index
	return o.redate(m.Indexed), nil
}

// redate corrects the time of a point that was completed while the clock was ahead.
func (o listedPoint) redate(p *Point) *Point {
	if o.misdated {
		p.Time = earlier(p.Time, (o.cut - 1).Time())
	}
	return p
}

// readIndex visits the parts of a point's index in order. An error of visit means that the part is corrupt.
func (b Bucket) readIndex(ctx context.Context, p *Point, visit func(*tieringv1.IndexPart) error) error {
	for pieces := range slices.Chunk(p.index.parts(), partsAtOnce) {
		objects := make([][]byte, len(pieces))
		var reads errgroup.Group
		for i, piece := range pieces {
			reads.Go(func() (err error) {
				objects[i], err = b.Read(ctx, piece)
				return err
			})
		}
		if err := reads.Wait(); err != nil {
			return fmt.Errorf("read the index of the recovery point of %s: %w", stamp(p.Time), err)
		}
		for i, data := range objects {
			part, err := decodePart(data)
			if err != nil {
				return b.corrupt(pieces[i].Key, err)
			}
			if err := visit(part); err != nil {
				return b.corrupt(pieces[i].Key, err)
			}
		}
	}
	return nil
}

// loadTopics completes what loadManifest has returned.
func (b Bucket) loadTopics(ctx context.Context, p *Point) (*Point, error) {
	if len(p.index.Snapshot) == 0 {
		return p, nil
	}
	r := newReplay()
	if err := b.readIndex(ctx, p, r.apply); err != nil {
		return nil, err
	}
	r.finish(p)
	return p, nil
}

// load reads a point with its topics. It returns nil if the point was completed after the time at, unless at is zero.
func (b Bucket) load(ctx context.Context, o listedPoint, at time.Time) (*Point, error) {
	// The name only saves reading the manifest, so the system's clock is good enough to doubt it.
	isNameRight := !o.misdated && !o.cut.Time().After(time.Now())
	if !at.IsZero() && isNameRight && o.cut.Time().After(at) {
		return nil, nil
	}
	p, err := b.loadManifest(ctx, o)
	if err != nil {
		return nil, err
	}
	namedByCut := o.cut.Time().Equal(at) // Some reports name a point by the time of its cut, which precedes its completion.
	if !at.IsZero() && p.Time.After(at) && !namedByCut {
		return nil, nil
	}
	return b.loadTopics(ctx, p)
}

// point reads the point of an id.
func (b Bucket) point(ctx context.Context, id ID) (*Point, error) {
	points, err := b.listPoints(ctx, pointsFolder)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(points, func(o listedPoint) bool { return o.id == id })
	if i < 0 {
		return nil, fmt.Errorf("the recovery point that was cut at %s is no longer kept: %w", stamp(id.Time()), objectstore.ErrNotFound)
	}
	return b.load(ctx, points[i], time.Time{})
}

// checkpoint reads the newest checkpoint that goes on from a point in the same history; nil for none.
func (b Bucket) checkpoint(ctx context.Context, parent *Point) (*Point, error) {
	checkpoints, err := b.listPoints(ctx, checkpointsFolder)
	if err != nil {
		return nil, err
	}
	for _, o := range slices.Backward(checkpoints) {
		if o.parent != parent.ID {
			continue
		}
		p, err := b.load(ctx, o, time.Time{})
		if isDamage(err) {
			continue
		}
		if err != nil || p.RestoreEpoch != parent.RestoreEpoch {
			return nil, err
		}
		return p, nil
	}
	return nil, nil
}

// newest returns the newest readable point that was complete at the time at, or nil. The zero time sets no bound. If a newer point would have
// been chosen, but is damaged or missing, skipped is its error. A point is known to be missing if a later one names it as its parent.
func (b Bucket) newest(ctx context.Context, at time.Time) (_ *Point, skipped, _ error) {
	points, err := b.listPoints(ctx, pointsFolder)
	if err != nil {
		return nil, nil, err
	}
	var expected, expectedCut ID
	for _, o := range slices.Backward(points) {
		if skipped == nil && expected > o.id && !expectedCut.Time().After(at) {
			skipped = fmt.Errorf("the recovery point that was cut at %s is %w", stamp(expectedCut.Time()), objectstore.ErrNotFound)
		}
		expected = o.parent
		expectedCut = o.parent - (o.id - o.cut)

		p, err := b.load(ctx, o, at)
		switch {
		case p != nil:
			return p, skipped, nil
		case err != nil && !isDamage(err):
			return nil, skipped, err
		case skipped == nil:
			skipped = err
		}
	}
	return nil, skipped, nil
}

// Choose returns the point from which to restore the cluster for a time: the newest one, or the newest atomic one if that loses at
// most two intervals more.
func (b Bucket) Choose(ctx context.Context, at time.Time) (*Point, error) {
	return b.choose(ctx, at, (*Point).atomicity)
}

// chooseFor is Choose for a topic, for which a point need only be atomic within its tenant.
func (b Bucket) chooseFor(ctx context.Context, topic string, at time.Time) (*Point, error) {
	return b.choose(ctx, at, func(p *Point) Atomicity { return p.atomicityFor(topic) })
}

func (b Bucket) choose(ctx context.Context, at time.Time, atomicityOf func(*Point) Atomicity) (*Point, error) {
	p, skipped, err := b.newest(ctx, at)
	switch {
	case err != nil:
		return nil, err
	case skipped != nil && p != nil:
		return nil, fmt.Errorf("%w; %s", skipped, newChecker(b, nil, false).newestWhole(ctx, uuid.Zero, at))
	case skipped != nil:
		return nil, skipped
	case p == nil:
		return nil, b.whyNoPoint(ctx, at)
	}
	a := atomicityOf(p)
	if a.Doubt == "" || int64(p.ID-a.Atomic) > 2*p.IntervalMs {
		return p, nil
	}
	atomic, err := b.point(ctx, a.Atomic)
	switch {
	case isDamage(err):
		return p, nil
	case err != nil:
		return nil, err
	case atomic.RestoreEpoch != p.RestoreEpoch: // It may have what a rollback was meant to undo.
		return p, nil
	}
	return atomic, nil
}

func (b Bucket) whyNoPoint(ctx context.Context, at time.Time) error {
	oldest, err := b.oldest(ctx)
	if err != nil {
		return err
	}
	if oldest.id == 0 {
		return fmt.Errorf("the store has no recovery point of cluster %s", b.ClusterID)
	}
	return fmt.Errorf("no recovery point is as old as %s; the oldest was cut at %s", stamp(at), stamp(oldest.cut.Time()))
}
