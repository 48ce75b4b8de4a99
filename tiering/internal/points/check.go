package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// maxNamed is how many damaged parts an error names.
const maxNamed = 10

// checker finds what points lack. It remembers what it has seen, because points share most of their objects.
type checker struct {
	bucket Bucket
	// Remote segments are looked for unless segments is nil. With deep, pieces are also read.
	segments objectstore.Manager
	deep     bool
	// sizes has the objects of the folders that were listed, and those folders. bad has the keys of damaged objects.
	sizes  map[string]int64
	bad    map[string]error
	intact map[Piece]bool
}

func newChecker(b Bucket, segments objectstore.Manager, deep bool) *checker {
	return &checker{bucket: b, segments: segments, deep: deep, sizes: map[string]int64{}, bad: map[string]error{}, intact: map[Piece]bool{}}
}

// Check returns an error that names what a point lacks, and the newest point that is whole. Without segments it looks only for the
// packs, which takes no longer with more history. With them it also looks for each remote segment, and reads the packs.
func (b Bucket) Check(ctx context.Context, segments objectstore.Manager, p *Point) error {
	return newChecker(b, segments, segments != nil).check(ctx, p, uuid.Zero)
}

// CheckAtomic returns an error that says why a point is not atomic, and names the newest one that is.
func (b Bucket) CheckAtomic(ctx context.Context, p *Point) error {
	if p.Doubt == "" {
		return nil
	}
	other := "no earlier one is"
	if atomic, err := b.point(ctx, p.Atomic); err == nil {
		other = "the newest one that is atomic is that of " + stamp(atomic.Time)
	}
	return fmt.Errorf("the recovery point of %s is not atomic, so transactions may be torn: %s; %s", stamp(p.Time), p.Doubt, other)
}

// ErrDamaged is in the error of a check that has found something.
var ErrDamaged = errors.New(report.NotWhole)

// check is Check for one topic, or for all if the id is zero.
func (c *checker) check(ctx context.Context, p *Point, topic uuid.UUID) error {
	found, err := c.damages(ctx, p, topic)
	if err != nil || len(found) == 0 {
		return err
	}
	var parts []string
	for _, d := range found[:min(len(found), maxNamed)] {
		parts = append(parts, d.Error())
	}
	if len(found) > maxNamed {
		parts = append(parts, fmt.Sprintf("and %d more", len(found)-maxNamed))
	}
	return fmt.Errorf("the recovery point of %s %w: %s; %s", stamp(p.Time), ErrDamaged, strings.Join(parts, "; "), c.newestWhole(ctx, topic, time.Time{}))
}

// newestWhole returns a sentence about the newest point up to a time that has a topic, or everything, without damage.
func (c *checker) newestWhole(ctx context.Context, topic uuid.UUID, at time.Time) string {
	isTopic := func(t Topic) bool { return t.ID == topic }
	for {
		p, _, err := c.bucket.newest(ctx, at)
		var found []*damage
		if p != nil && err == nil {
			_, err = c.bucket.Obey(ctx, p)
		}
		if p != nil && err == nil {
			found, err = c.damages(ctx, p, topic)
		}
		switch {
		case err != nil:
			return "the search for a whole point has failed: " + err.Error()
		case p != nil && !topic.IsZero() && slices.ContainsFunc(p.Deleted, isTopic):
			at = p.Deleted[slices.IndexFunc(p.Deleted, isTopic)].To
		case p == nil || !topic.IsZero() && !slices.ContainsFunc(p.Topics, isTopic):
			return "no point is whole"
		case len(found) == 0:
			return "the newest whole point is that of " + stamp(p.Time)
		default:
			at = (min(p.ID, slices.MinFunc(found, func(a, b *damage) int { return cmp.Compare(a.since, b.since) }).since) - 1).Time()
		}
	}
}

func (c *checker) damages(ctx context.Context, p *Point, topic uuid.UUID) (found []*damage, failure error) {
	note := func(err error) {
		if d, ok := errors.AsType[*damage](err); ok {
			found = append(found, d)
		} else {
			failure = cmp.Or(failure, err)
		}
	}
	if topic.IsZero() {
		err := c.piece(ctx, p.Metadata)
		if err == nil && c.bucket.Keys != nil {
			_, err = c.bucket.Metadata(ctx, p)
		}
		if isDamage(err) || errors.Is(err, backup.ErrSealed) { // Nothing else matters then.
			return []*damage{{"its metadata", p.Metadata.Key, writtenBy(p.Metadata), err}}, nil
		}
		note(err)
	}
	r := newReader(c.bucket, c.segments, p)
	for _, t := range p.Topics {
		for number := 0; number < len(t.Logs) && failure == nil && (topic.IsZero() || topic == t.ID); number++ {
			c.log(ctx, r, partition{t.Name, t.ID, int32(number)}, &t.Logs[number], note)
		}
	}
	return found, failure
}

func (c *checker) log(ctx context.Context, r *reader, of partition, l *Log, note func(error)) {
	if c.segments != nil {
		spans, gaps, err := r.spans(ctx, of, l)
		for _, err := range append(slices.DeleteFunc(gaps, func(err error) bool { return errors.Is(err, errGivenUp) }), err) {
			note(err)
		}
		for _, s := range spans {
			key, err := c.segments.ObjectKey(keeper.SegmentMetadata(&s.Entry))
			note(r.spanDamage(cmp.Or(err, c.bad[key], c.find(ctx, key, int64(s.SizeBytes))), of, s))
		}
	}
	from := l.Base
	for _, p := range l.Pieces {
		note(damageOf(c.piece(ctx, p), of, from, p.Next, p.Key, writtenBy(p)))
		from = p.Next
	}
}

func (c *checker) piece(ctx context.Context, p Piece) error {
	err := cmp.Or(c.bad[p.Key], c.find(ctx, c.bucket.root()+p.Key, p.Position+p.Bytes))
	if err == nil && c.deep && !c.intact[p] {
		_, err = c.bucket.Read(ctx, p)
		c.intact[p] = err == nil
	}
	return err
}

// find looks for an object of at least a size, by listing its folder.
func (c *checker) find(ctx context.Context, key string, atLeast int64) error {
	folder := path.Dir(key) + "/"
	if _, listed := c.sizes[folder]; !listed {
		objects, err := c.bucket.listAll(ctx, "", folder)
		if err != nil {
			return err
		}
		for _, o := range append(objects, blob.Info{Key: folder}) {
			c.sizes[o.Key] = o.Bytes
		}
	}
	switch size, ok := c.sizes[key]; {
	case !ok:
		return fmt.Errorf("the object %s is %w", key, objectstore.ErrNotFound)
	case size < atLeast:
		return fmt.Errorf("the object %s is %w: it has %d bytes, want at least %d", key, objectstore.ErrCorrupt, size, atLeast)
	}
	return nil
}
