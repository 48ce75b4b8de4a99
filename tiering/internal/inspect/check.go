package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// A listing alone condemns nothing, until so many reads have all agreed with it. An emptied bucket would otherwise cost a
	// request for each segment.
	readsToTrust = 8
	// maxFollowed bounds the reads that find out how far a fault reaches which the listing does not show.
	maxFollowed = 64
	// maxUnanswered is after how many requests without an answer a check gives up.
	maxUnanswered = 3
)

// Check is one comparison of a partition's segments with the store. Its memory grows with that partition alone.
type Check struct {
	Reader
	// Segments returns what the shard has of the partition now.
	Segments func(context.Context) (remotestate.Segments, error)
	// Replicas asks the replicas for their logs. It is called only if something is wrong.
	Replicas func(context.Context) keeper.Logs
	// Needed reports whether a recovery point needs a segment that was marked for deletion at a time.
	Needed func(markedMs int64) bool
	// Prefix is the current rsm.config.prefix.
	Prefix string
	Moves  recovery.Moves
	Plan

	sample  Sample
	folders map[string]folder
	// agreed counts the reads that have found what the listing had shown; it is negative after one that has not.
	agreed, followed int
	// previous is the segment before the current one.
	previous   neighbor
	seenLiving bool
	seenIntact bool
	unanswered []error
	found      []Finding
}

// folder is the listing of a partition's folder, by segment id. It is nil if the store refuses to list that.
type folder map[uuid.UUID]listed

type listed struct {
	sizeBytes int64
	archived  bool
}

type neighbor struct {
	maxTimestampMs int64
	// hidden means that it has a fault which the listing does not show.
	hidden bool
}

// Finding is the fault of one segment, or of one index object.
type Finding struct {
	report.RemoteFault
	// Either Entry or OfIndex is set.
	Entry   remotestate.Entry
	OfIndex *remotelog.Index
	// hidden means that only a read of part shows the fault.
	hidden bool
	part   Part
}

// Result is the outcome of a Check.
type Result struct {
	// Findings are sorted by offset.
	Findings []Finding
	// Unchecked is the first reason for which something was left out.
	Unchecked error
}

// Run makes the check. It reads the metadata before the store, so that each finished copy must be there, and again afterwards, so that
// nothing is reported which a pass has deleted meanwhile.
func (c *Check) Run(ctx context.Context) Result {
	segments, err := c.Segments(ctx)
	if err != nil {
		return Result{Unchecked: err}
	}
	c.sample = NewSample(c.Round, segments.Total(remotelog.CopyFinished), c.SampleBytes)
	c.folders = map[string]folder{}
	for e, err := range segments.Walk(remoteindex.Fetch(ctx, c.Store)) {
		if failed, ok := errors.AsType[*remotestate.IndexError](err); ok {
			c.index(ctx, segments, failed)
		} else if e.CustomMetadata != nil && c.isWanted(e.State, e.EventTimestampMs) {
			c.segment(ctx, &e)
		}
		if len(c.unanswered) >= maxUnanswered {
			c.unanswered[0] = fmt.Errorf("%w; later offsets were not tried", c.unanswered[0])
			break
		}
	}
	if err := c.keepCurrent(ctx); err != nil {
		return Result{Unchecked: err}
	}
	return Result{Findings: c.found, Unchecked: cmp.Or(c.unanswered...)}
}

func (c *Check) isWanted(state remotelog.SegmentState, sinceMs int64) bool {
	return state == remotelog.CopyFinished || state == remotelog.DeleteStarted && c.Needed(sinceMs)
}

// note records how the look at a segment or an index has ended.
func (c *Check) note(f Finding, err error) {
	f.Kind, f.AfterMs, f.Oldest = KindOf(err), c.previous.maxTimestampMs, !c.seenIntact
	c.previous = neighbor{f.UntilMs, f.hidden && f.Kind != ""}
	c.seenLiving = c.seenLiving || !f.PointsOnly
	c.seenIntact = c.seenIntact || !f.PointsOnly && f.Kind == ""
	switch {
	case f.Kind != "":
		f.Segment, f.Failure = f.objectID().String(), err.Error()
		c.found = append(c.found, f)
	case err != nil:
		c.unanswered = append(c.unanswered, fmt.Errorf("offsets %d-%d: %w", f.FirstOffset, f.LastOffset, err))
	}
}

func (f *Finding) objectID() uuid.UUID {
	if f.OfIndex != nil {
		return f.OfIndex.Object.ID
	}
	return f.Entry.ID
}

// index notes an index object that cannot be read. Its segments stay unchecked until it is rebuilt.
func (c *Check) index(ctx context.Context, all remotestate.Segments, failed *remotestate.IndexError) {
	x, err := failed.Index, failed.Err
	if !c.isWanted(x.State, x.EventTimestampMs) {
		return
	}
	marked := x.State == remotelog.DeleteStarted
	if marked && remoteindex.IsLost(err) { // Nobody rebuilds it, and a restore finds the segments without it.
		_, whole, searchErr := keeper.Recover(ctx, c.Store, all, x, x.StartOffset, remoteindex.Fetch(ctx, c.Store))
		if whole || searchErr != nil {
			err = searchErr
		}
	}
	c.note(Finding{OfIndex: x, RemoteFault: report.RemoteFault{
		Index: true, Segments: x.Len(), FirstOffset: x.StartOffset, LastOffset: x.EndOffset, UntilMs: max(0, x.MaxTimestampMs), PointsOnly: marked,
	}}, err)
}

func (c *Check) segment(ctx context.Context, e *remotestate.Entry) {
	f := Finding{Entry: *e, RemoteFault: report.RemoteFault{
		Segments: 1, FirstOffset: e.StartOffset, LastOffset: e.EndOffset, UntilMs: max(0, e.MaxTimestampMs),
		PointsOnly: e.State == remotelog.DeleteStarted,
	}}
	err := c.look(ctx, &f)
	c.note(f, err)
}

// look compares a segment with the listing, and reads it if there is a reason to.
func (c *Check) look(ctx context.Context, f *Finding) error {
	m := keeper.SegmentMetadata(&f.Entry)
	custom, err := segmentobject.DecodeCustom(m.Custom)
	if err != nil {
		return err
	}
	key, err := c.Store.ObjectKey(m)
	if err != nil {
		return err
	}
	objects, err := c.list(ctx, m, c.Moves.Resolve(custom.Prefix), key)
	if err != nil {
		return fmt.Errorf("their folder cannot be listed: %s", err.Error()) // The error's kind is not that of an object.
	}
	if shown := objects.fault(m.ID, key, m.SizeBytes+int64(custom.TailBytes)); shown != nil {
		if err := c.corroborate(ctx, m, shown); err != nil {
			return err
		}
	}
	part, ok := c.partToRead(&f.Entry, objects != nil)
	if !ok {
		return nil
	}
	f.hidden = true
	f.part, err = c.Verify(ctx, m, part)
	return err
}

// list returns the folder of a segment's key, which it lists once.
func (c *Check) list(ctx context.Context, m *objectstore.SegmentMetadata, prefix, key string) (folder, error) {
	name, _ := path.Split(key)
	if objects, known := c.folders[name]; known {
		return objects, nil
	}
	objects := folder{}
	scope := objectstore.Scope{TopicID: m.TopicID, Partition: m.Partition, Former: &prefix, Folder: name}
	err := c.Store.ListObjects(ctx, scope, func(o objectstore.Object) error {
		if o.Segment != nil {
			objects[o.Segment.ID] = listed{o.SizeBytes, o.Archived}
		}
		return nil
	})
	if objectstore.IsRefusal(err) && prefix != c.Prefix { // The right to list may end with the current prefix.
		objects, err = nil, nil
	}
	if err == nil {
		c.folders[name] = objects
	}
	return objects, err
}

// fault returns what the listing shows to be wrong with an object.
func (f folder) fault(id uuid.UUID, key string, sizeBytes int64) error {
	switch object, there := f[id]; {
	case f == nil:
	case !there:
		return &objectstore.Error{Kind: objectstore.ErrNotFound, Op: "list", Key: key}
	case object.sizeBytes != sizeBytes:
		wrongSize := fmt.Errorf("the object has %d bytes, expected %d", object.sizeBytes, sizeBytes)
		return &objectstore.Error{Kind: objectstore.ErrCorrupt, Op: "list", Key: key, Err: wrongSize}
	case object.archived:
		return &objectstore.Error{Kind: objectstore.ErrArchived, Op: "list", Key: key}
	}
	return nil
}

// corroborate asks the store about a fault that the listing shows.
func (c *Check) corroborate(ctx context.Context, m *objectstore.SegmentMetadata, shown error) error {
	if c.agreed >= readsToTrust {
		return shown
	}
	_, err := c.Verify(ctx, m, Footer)
	if err == nil {
		c.agreed = -1
	} else if c.agreed >= 0 && KindOf(err) != "" {
		c.agreed++
	}
	return err
}

// partToRead returns what to read of a segment that the listing has nothing against.
func (c *Check) partToRead(e *remotestate.Entry, isListed bool) (Part, bool) {
	if part, ok := c.Suspects[e.ID]; ok {
		return part, true
	}
	if block, ok := c.sample.block(e); ok {
		return block, true
	}
	if c.previous.hidden && c.followed < maxFollowed {
		c.followed++
		return Footer, true
	}
	if !c.seenLiving && e.State == remotelog.CopyFinished { // A lifecycle rule reaches the oldest segment first.
		return Footer, true
	}
	if isListed {
		return 0, false
	}
	_, hasTurn := Sample{c.Round, c.RoundsPerDay}.turn(e.ID)
	return Footer, hasTurn
}

// keepCurrent drops the findings about what nobody needs any more, and notes which of the others a replica has.
func (c *Check) keepCurrent(ctx context.Context) error {
	if len(c.found) == 0 {
		return nil
	}
	logs := c.Replicas(ctx)
	now, err := c.Segments(ctx)
	if err != nil {
		return err
	}
	living := map[uuid.UUID]bool{}
	marked := map[uuid.UUID]bool{}
	for e, err := range now.Walk(remoteindex.Fetch(ctx, c.Store)) {
		switch {
		case err == nil && e.State == remotelog.CopyFinished:
			living[e.ID] = true
		case err == nil:
			marked[e.ID] = c.isWanted(e.State, e.EventTimestampMs)
		case KindOf(err) == "":
			c.unanswered = append(c.unanswered, err)
		}
	}
	for _, x := range now.Indexes() {
		if x.State == remotelog.CopyFinished {
			living[x.Object.ID] = true
		} else if x.Len() > 0 && c.isWanted(x.State, x.EventTimestampMs) {
			marked[x.Object.ID] = true
		}
	}
	c.found = slices.DeleteFunc(c.found, func(f Finding) bool {
		if f.PointsOnly { // With a living segment at its last offset, it is one that a repair has replaced.
			return !marked[f.objectID()] || now.Overlaps(f.LastOffset, f.LastOffset+1)
		}
		return !living[f.objectID()] || f.LastOffset < logs.Start()
	})
	for i, f := range c.found {
		c.found[i].Local = !f.PointsOnly && logs.Have(f.FirstOffset, f.LastOffset)
	}
	return nil
}
