package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// maxNamed is how many damaged parts an error names.
const maxNamed = 10

// checker finds what points lack. It remembers what it has seen, because points share most of their objects.
type checker struct {
	bucket Bucket
	// Remote segments are looked for unless segments is nil. With deep, pieces are also read.
	segments objectstore.Manager
	deep     bool
	// bad has the keys of objects that are known to be damaged. It does not change during a check.
	bad map[string]error
	// newest is set if there is a later point, which may know of more faults.
	newest *reader

	// packs has the listings of the folders of packs.
	packs *listings

	mu sync.Mutex
	// intact has the keys of the packs that need no further request.
	intact map[string]bool
}

func newChecker(b Bucket, segments objectstore.Manager, deep bool) *checker {
	return &checker{
		bucket: b, segments: segments, deep: deep,
		bad: map[string]error{}, packs: newListings(b), intact: map[string]bool{},
	}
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

// newestWhole searches backwards from the time at for the newest point without damage, and returns a sentence about the result. It checks one
// topic, or everything if the id is zero. After a damaged point it skips to before the oldest damaged object was written, because the points
// in between are likely to need that object too.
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
		case p == nil, !topic.IsZero() && !slices.ContainsFunc(p.Topics, isTopic):
			return "no point is whole"
		case len(found) == 0:
			return "the newest whole point is that of " + stamp(p.Time)
		default:
			first := slices.MinFunc(found, func(a, b *damage) int { return cmp.Compare(a.since, b.since) })
			at = p.cutOf(min(p.ID, first.since) - 1)
			if at.Equal(p.Time) { // The point is misdated.
				at = at.Add(-time.Millisecond)
			}
		}
	}
}

// damages returns what a point lacks of one topic, or of everything if the id is zero.
func (c *checker) damages(ctx context.Context, p *Point, topic uuid.UUID) ([]*damage, error) {
	topics := p.Topics
	if !topic.IsZero() {
		topics = slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool { return t.ID != topic })
	}
	r := newReader(c.bucket, c.segments, p)
	var pieces *pieceReader
	if c.deep {
		pieces = newPieceReader(c.bucket, windowBytes, topics...)
	}
	if topic.IsZero() {
		err := c.piece(ctx, pieces, p.Metadata)
		if err == nil && c.bucket.Keys != nil {
			_, err = c.bucket.Metadata(ctx, p)
		}
		if isUnreadable(err) || errors.Is(err, backup.ErrSealed) { // Nothing else matters then.
			return []*damage{{"its metadata", p.Metadata.Key, writtenBy(p.Metadata), err}}, nil
		}
		if err != nil {
			return nil, err
		}
	}

	logs, ctx := errgroup.WithContext(ctx)
	logs.SetLimit(logsAtOnce)
	var results []*findings
	for _, t := range topics {
		for number := range t.Logs {
			result := new(findings)
			results = append(results, result)
			logs.Go(func() error {
				of := partition{t.Name, t.ID, int32(number)}
				if err := c.remotePart(ctx, r, of, &t.Logs[number], topic.IsZero(), result); err != nil {
					return err
				}
				return c.packedPart(ctx, pieces, of, &t.Logs[number], result)
			})
		}
	}
	err := logs.Wait()
	var found []*damage
	for _, result := range results {
		found = append(found, *result...)
	}
	return found, err
}

// findings is the damage of one log.
type findings []*damage

// note keeps damage, and returns any other error.
func (f *findings) note(err error) error {
	if d, ok := errors.AsType[*damage](err); ok {
		*f = append(*f, d)
		return nil
	}
	return err
}

// remotePart checks a log's remote segments, and adds their damage to found. The restore of a topic may read other objects in place of a lost
// segment. A restored cluster (ofCluster) goes on with the segments that the point lists or their stand-ins, so those must be intact.
func (c *checker) remotePart(ctx context.Context, r *reader, of partition, l *Log, ofCluster bool, found *findings) error {
	if c.segments == nil || l.Start >= l.Base {
		return nil
	}
	remote, err := r.remotePart(ctx, of, l)
	if err != nil {
		return found.note(err)
	}
	for _, gap := range remote.gaps {
		if errors.Is(gap, errGivenUp) {
			continue
		}
		if err := found.note(gap); err != nil {
			return err
		}
	}
	judge, err := c.newJudge(ctx, r, of)
	if err != nil {
		return err
	}
	look := func(s remotestate.Span) error { return c.segment(ctx, judge, s, s.Last+1 == remote.line.End) }
	for s, err := range remote.spans(ctx, 0) {
		if err == nil && ofCluster {
			err = r.spanFault(remote.useRecorded(s, look), of, s)
		} else if err == nil {
			err = r.spanFault(remote.use(ctx, s, look), of, s)
		}
		if err := found.note(err); err != nil {
			return err
		}
	}
	return nil
}

// newJudge returns a judge that reads what the continuous check had found by the time of the point, or of the newest one.
func (c *checker) newJudge(ctx context.Context, r *reader, of partition) (*inspect.Judge, error) {
	suspects := map[uuid.UUID]inspect.Part{}
	for _, from := range []*reader{r, cmp.Or(c.newest, r)} {
		stored, err := from.suspects(ctx, of)
		if err != nil {
			return nil, err
		}
		inspect.Recall(suspects, stored)
	}
	objects := inspect.Reader{Store: c.segments, Quota: ratelimit.NewLimiter(ratelimit.Unlimited, time.Second)}
	return &inspect.Judge{Reader: objects, Prefix: c.bucket.Prefix, Plan: inspect.Plan{Suspects: suspects}}, nil
}

// segment asks the judge about a remote segment. It also reads the last one's indexes, as a cluster's restore will.
func (c *checker) segment(ctx context.Context, judge *inspect.Judge, s remotestate.Span, isLast bool) error {
	seen := judge.Segment(ctx, &s.Entry)
	err := c.bad[seen.At.Key]
	if err == nil {
		err = seen.Err
	}
	if err == nil && isLast {
		_, err = c.segments.FetchIndexes(ctx, keeper.SegmentMetadata(&s.Entry))
	}
	return err
}

// packedPart looks for a log's pieces.
func (c *checker) packedPart(ctx context.Context, pieces *pieceReader, of partition, l *Log, found *findings) error {
	from := l.Base
	for _, p := range l.Pieces {
		if err := c.piece(ctx, pieces, p); err != nil {
			if err := found.note(damageOf(err, of, from, p.Next, p.Key, writtenBy(p))); err != nil {
				return err
			}
		}
		from = p.Next
	}
	return nil
}

func (c *checker) piece(ctx context.Context, pieces *pieceReader, p Piece) error {
	if err := c.bad[p.Key]; err != nil {
		return err
	}
	object, err := c.packs.find(ctx, c.bucket.root()+p.Key, p.Position+p.Bytes)
	if err != nil {
		return err
	}
	c.mu.Lock()
	intact := c.intact[p.Key]
	c.mu.Unlock()
	switch {
	case intact:
		return nil
	case c.deep:
		_, err = pieces.read(ctx, p)
		intact = err == nil && !p.isShared()
	case blob.IsArchiveClass(object.StorageClass):
		_, err = c.bucket.get(ctx, p.Key, 0, 1)
		intact = err == nil
	}
	if intact {
		c.mu.Lock()
		c.intact[p.Key] = true
		c.mu.Unlock()
	}
	return err
}

// listings lists each folder once. It is safe for concurrent use.
type listings struct {
	bucket  Bucket
	mu      sync.Mutex
	folders map[string]func() ([]blob.Info, error)
}

func newListings(b Bucket) *listings {
	return &listings{bucket: b, folders: map[string]func() ([]blob.Info, error){}}
}

// find looks for an object of at least a size.
func (l *listings) find(ctx context.Context, key string, atLeast int64) (blob.Info, error) {
	folder, name := path.Split(key)
	l.mu.Lock()
	list := l.folders[folder]
	if list == nil {
		list = sync.OnceValues(func() ([]blob.Info, error) { return l.bucket.listAll(ctx, folder, "") })
		l.folders[folder] = list
	}
	l.mu.Unlock()
	objects, err := list()
	if err != nil {
		return blob.Info{}, err
	}
	i, found := slices.BinarySearchFunc(objects, name, func(o blob.Info, name string) int { return cmp.Compare(o.Key, name) })
	switch {
	case !found:
		return blob.Info{}, fmt.Errorf("the object %s is %w", key, objectstore.ErrNotFound)
	case objects[i].Bytes < atLeast:
		return blob.Info{}, fmt.Errorf("the object %s is %w: it has %d bytes, expected at least %d", key, objectstore.ErrCorrupt, objects[i].Bytes, atLeast)
	}
	return objects[i], nil
}
