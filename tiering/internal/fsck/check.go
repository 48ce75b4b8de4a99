// Package fsck compares a listing of the whole store with the metadata, on request and in a daily sweep.
// It keeps no state between two runs. It must never delete an object on the evidence of a listing alone.
package fsck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/saturate"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks"
	"chancery.example/chancery.git/tiering/internal/identity"
	"chancery.example/chancery.git/tiering/internal/inspect"
	"chancery.example/chancery.git/tiering/internal/instance"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/pointkeeping"
	"chancery.example/chancery.git/tiering/internal/relaying"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Fsck is safe for concurrent use.
type Fsck struct {
	*instance.Instance
	Shards   *metashards.Set
	Identity *identity.Identity
	Passes   *passes.Scheduler
	Checks   *checks.Checker
	Points   *pointkeeping.Points
	Relay    *relaying.Service
}

// Check compares the store with the metadata of the shards that this instance owns. Only their owner can identify an
// orphan: it knows of every copy before its object exists.
func (s *Fsck) Check(ctx context.Context, o tieringclient.CheckOptions) (*tieringclient.CheckReport, error) {
	return s.runCheck(ctx, &check{server: s, options: o})
}

func (s *Fsck) runCheck(ctx context.Context, c *check) (*tieringclient.CheckReport, error) {
	if s.Store == nil {
		return nil, errors.New("this instance has no store that can be listed")
	}
	if err := s.Identity.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	c.began, c.shards, c.seed = s.Deps.Clock.Now(), s.Shards.Serving(), maphash.MakeSeed()
	c.listed = map[kafka.TopicIDPartition]*listed{}
	c.unsound = map[kafka.TopicIDPartition]bool{}
	c.suspect = map[uuid.UUID]bool{}
	for _, f := range s.Reader.Failures() {
		c.suspect[f.Segment.ID] = errors.Is(f.Err, objectstore.ErrCorrupt)
	}
	c.report.Shards = len(c.shards)
	c.report.ShardsInAll = metashards.Count(s.Image())
	views := c.views(ctx)
	if err := c.list(ctx, views); err != nil {
		return nil, fmt.Errorf("list the store: %w", err)
	}
	for _, v := range views {
		c.listed[v.Partition] = cmp.Or(c.listed[v.Partition], new(listed))
	}
	for p, l := range c.listed {
		if err := c.rest(ctx); err != nil {
			return nil, err
		}
		c.failed(c.compare(ctx, p, l))
		if c.options.Repair {
			c.failed(c.adoptReturned(ctx, p))
		}
		c.updateFindings(p)
	}
	if r := s.Relay.Running(); r != nil {
		var err error
		c.report.RelayObjects, c.report.RelayOverdue, err = r.Count(ctx)
		c.failed(err)
	}
	stale, err := c.staleUploads(ctx)
	c.failed(err)
	c.report.StaleUploads, c.report.NotOwner = stale, s.Identity.WhyNotOwner()
	for i, d := range c.report.Differences {
		c.report.Differences[i].ShownTopic = instance.ShownTopic(s.Image(), d.Topic)
	}
	slices.SortFunc(c.report.Differences, func(a, b tieringclient.Difference) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key))
	})
	return &c.report, nil
}

// check is a Check in progress.
type check struct {
	server  *Fsck
	options tieringclient.CheckOptions
	// sweeping makes the check slow, and limits it to orphans and uploads.
	sweeping bool
	began    time.Time
	shards   map[int32]metashards.Shard
	// searched are the prefixes under which an unknown object is reported. Under the others it may be another cluster's.
	searched []string
	// listed has the partitions of these shards.
	listed map[kafka.TopicIDPartition]*listed
	seed   maphash.Seed
	report tieringclient.CheckReport
	// suspect are the segments that a read has found corrupt.
	suspect map[uuid.UUID]bool
	// unsound are the partitions with a segment that is missing or damaged, or could not be checked.
	unsound map[kafka.TopicIDPartition]bool
}

func (c *check) failed(err error) {
	if err != nil {
		c.report.Errors = append(c.report.Errors, err.Error())
	}
}

// updateFindings lets the continuous check follow: at once where its findings may be outdated, and soon where it has missed something.
// The pause keeps a command that only reports from causing repairs while the operator reads its answer.
func (c *check) updateFindings(p kafka.TopicIDPartition) {
	c.server.Checks.WithObjects(p, func(objects *inspect.State) {
		if now := time.Now(); len(objects.Report(now).Faults) > 0 {
			objects.CheckBy(now)
		} else if c.unsound[p] {
			objects.CheckBy(now.Add(time.Minute))
		}
	})
}

// shardOf returns a partition's shard, if it is one of those that are checked.
func (c *check) shardOf(p kafka.TopicIDPartition) (metashards.Shard, bool) {
	number, exists := metashards.NumberOf(c.server.Image(), p)
	owned, here := c.shards[number]
	return owned, exists && here
}

// views returns the partitions of the shards.
func (c *check) views(ctx context.Context) (all []*remotestate.View) {
	for _, owned := range c.shards {
		views, err := owned.List(ctx)
		c.failed(err)
		for _, v := range views {
			// Otherwise the topic has got more partitions, and another shard has adopted these segments.
			if now, here := c.shardOf(v.Partition); here && now.Number == owned.Number {
				all = append(all, v)
			}
		}
	}
	return all
}

// compare goes over the segments of a partition, and then over the objects that belong to none.
func (c *check) compare(ctx context.Context, p kafka.TopicIDPartition, l *listed) error {
	owned, here := c.shardOf(p)
	if !here {
		return nil
	}
	suspects, err := c.server.Checks.SuspectsOf(ctx, owned, p)
	if err != nil {
		return err
	}
	for id := range suspects {
		c.suspect[id] = true
	}
	segments, err := owned.Segments(ctx, p)
	if err != nil {
		return err
	}
	c.report.Segments += segments.Len()
	if !c.options.Verify && c.agrees(ctx, segments, l) {
		return nil
	}
	found, err := c.listAgain(ctx, p, l)
	if err != nil {
		return fmt.Errorf("list partition %d of topic id %s: %w", p.Partition, p.TopicID, err)
	}
	known := map[uuid.UUID]bool{}
	var unread []*remotelog.Index
	for e, err := range segments.Walk(remoteindex.Fetch(ctx, c.server.Store)) {
		if failed, ok := errors.AsType[*remotestate.IndexError](err); ok {
			unread = append(unread, failed.Index)
			c.index(ctx, owned, failed)
			continue
		}
		if err != nil {
			return err
		}
		known[e.ID] = true
		c.segment(ctx, owned, &e, found)
	}
	for _, o := range found {
		switch {
		case !slices.Contains(c.searched, o.Prefix):
		case o.Index != nil && !segments.HasObject(o.Index.ID):
			c.orphan(ctx, o)
		case o.Segment != nil && !known[o.Segment.ID] && !mayCover(unread, o.Segment.BaseOffset):
			c.orphan(ctx, o)
		}
	}
	return nil
}

// mayCover reports whether one of some indexes may have a segment that begins at an offset.
func mayCover(indexes []*remotelog.Index, offset int64) bool {
	return slices.ContainsFunc(indexes, func(x *remotelog.Index) bool { return x.StartOffset <= offset && offset <= x.EndOffset })
}

// index reports an index object that cannot be read, and rebuilds it as far as the options allow. Its segments stay unchecked.
func (c *check) index(ctx context.Context, owned metashards.Shard, failed *remotestate.IndexError) {
	index := failed.Index
	p := index.Object.Partition
	if index.State == remotelog.DeleteStarted && remoteindex.IsLost(failed) {
		return // Its deletion finds the segments without it.
	}
	c.unsound[p] = true
	if c.sweeping {
		return
	}
	now, err := owned.Segments(ctx, p)
	if err != nil || !slices.ContainsFunc(now.Indexes(), func(x *remotelog.Index) bool { return x.ID == index.ID }) {
		c.failed(err) // Without an error, a pass has replaced it meanwhile.
		return
	}
	if !remoteindex.IsLost(failed) {
		c.failed(fmt.Errorf("offsets %d-%d of %s-%d are not checked: %w", index.StartOffset, index.EndOffset, index.Object.Topic, p.Partition, failed))
		return
	}
	d := tieringclient.Difference{
		Kind: "damaged", Topic: index.Object.Topic, TopicID: p.TopicID.String(), Partition: p.Partition,
		Key: c.server.Store.IndexKey(&index.Object), Bytes: int64(index.Object.SizeBytes),
		Detail: fmt.Sprintf("it is the index object of offsets %d-%d", index.StartOffset, index.EndOffset),
	}
	if errors.Is(failed, objectstore.ErrNotFound) {
		d.Kind = "missing"
	}
	if c.options.Repair || c.options.ForgetMissing || c.options.ForgetDamaged {
		outcome := "; rebuilt from its segments"
		err := c.server.Passes.RebuildIndex(ctx, owned, index, false)
		if errors.Is(err, keeper.ErrIncomplete) && c.options.ForgetMissing {
			outcome = "; rebuilt from its remaining segments, and discarded the offsets of the lost ones, which chancery tiering status counts"
			err = c.server.Passes.RebuildIndex(ctx, owned, index, true)
		}
		switch {
		case errors.Is(err, keeper.ErrIncomplete):
			d.Detail += fmt.Sprintf("; %s; --forget-missing discards them", err)
		case err != nil:
			c.failed(fmt.Errorf("rebuild %s: %w", d.Key, err))
		default:
			d.Repaired = true
			d.Detail += outcome
		}
	}
	c.report.Differences = append(c.report.Differences, d)
}

// isOverdue reports whether a segment's deletion has taken so long that the store must be refusing it. Passes keep trying.
func (c *check) isOverdue(e *remotestate.Entry) bool {
	return e.State == remotelog.DeleteStarted && c.began.Sub(time.UnixMilli(e.EventTimestampMs)) >= saturate.Add(c.options.OlderThan, deleteAge)
}

// segment looks for the object of a segment.
func (c *check) segment(ctx context.Context, owned metashards.Shard, e *remotestate.Entry, found map[string]objectstore.Object) {
	m := keeper.SegmentMetadata(e)
	key, err := c.server.Store.ObjectKey(m)
	if err != nil {
		c.failed(fmt.Errorf("segment %s of %s: %w", e.ID, e.Topic, err))
		c.unsound[e.Partition] = true
		return
	}
	object, there := found[key]
	custom, _ := segmentobject.DecodeCustom(e.CustomMetadata) // A copy that is not finished has none.
	short := there && object.SizeBytes < int64(e.SizeBytes)+int64(custom.TailBytes)
	d := tieringclient.Difference{
		Topic: e.Topic, TopicID: e.Partition.TopicID.String(), Partition: e.Partition.Partition, Segment: e.ID.String(), Key: key, Bytes: int64(e.SizeBytes),
	}
	switch {
	case e.State == remotelog.CopyStarted && !c.server.Passes.Of(e.Partition).Running:
		// The next pass over the partition starts deleting it; until then it stays.
		d.Kind, d.Bytes = "unfinished", object.SizeBytes
	case c.isOverdue(e):
		d.Kind = "undeleted"
	case e.State != remotelog.CopyFinished:
		return // being copied or deleted
	case c.sweeping:
		c.unsound[e.Partition] = c.unsound[e.Partition] || !there || short || c.suspect[e.ID]
	default:
		// A listing alone condemns nothing: an object that looks wrong in it is read.
		d.Kind, d.Detail, err = c.inspect(ctx, m, there && !short)
		if there && d.Kind == "missing" {
			d.Kind, err = "", fmt.Errorf("the store lists %s, but cannot find it", key)
		}
		if err != nil || d.Kind != "" {
			c.unsound[e.Partition] = true
		}
		if err != nil && c.unchanged(ctx, owned, e) {
			c.failed(fmt.Errorf("check segment %s of %s: %w", e.ID, e.Topic, err))
		}
		if short && d.Kind == "damaged" {
			d.Kind, d.Bytes, d.Detail = "short", object.SizeBytes, ""
		}
	}
	if d.Kind == "" || !c.unchanged(ctx, owned, e) {
		return
	}
	if e.State == remotelog.CopyFinished {
		c.repair(ctx, owned, e, &d)
	}
	c.report.Differences = append(c.report.Differences, d)
}

// inspect returns what is wrong with the object of a finished copy; kind is empty if nothing is, or if there is an error.
func (c *check) inspect(ctx context.Context, m *objectstore.SegmentMetadata, looksRight bool) (kind, detail string, err error) {
	if !looksRight { // If it is not listed, it may be newer than the listing, or under a prefix that cannot be listed.
		switch err := c.server.Store.CheckFooter(ctx, m); {
		case errors.Is(err, objectstore.ErrNotFound):
			return "missing", "", nil
		case err != nil && !errors.Is(err, objectstore.ErrCorrupt):
			return "", "", err
		case err != nil:
			c.suspect[m.ID] = true
		}
	}
	if !c.options.Verify && !c.suspect[m.ID] {
		return "", "", nil
	}
	part, err := c.server.Inspector().Verify(ctx, m, inspect.Whole)
	if !errors.Is(err, objectstore.ErrCorrupt) {
		return "", "", err
	}
	p := kafka.TopicIDPartition{TopicID: m.TopicID, Partition: m.Partition}
	c.server.Checks.WithObjects(p, func(objects *inspect.State) { objects.Suspect(time.Now(), m.ID, part) })
	return "damaged", err.Error(), nil
}

// unchanged reports whether a segment is still in the state in which it was listed; passes continue during a check.
func (c *check) unchanged(ctx context.Context, owned metashards.Shard, e *remotestate.Entry) bool {
	segments, err := owned.Segments(ctx, e.Partition)
	c.failed(err)
	now, ok, err := segments.Find(e.ID, e.StartOffset, c.server.Indexes.Loader(ctx))
	c.failed(err)
	return ok && now.State == e.State
}

// repair restores or gives up a missing or damaged segment, as far as the options allow.
func (c *check) repair(ctx context.Context, owned metashards.Shard, e *remotestate.Entry, d *tieringclient.Difference) {
	mayForget, flag := c.options.ForgetDamaged, "--forget-damaged"
	if d.Kind == "missing" {
		mayForget, flag = c.options.ForgetMissing, "--forget-missing"
	}
	if !mayForget && !c.options.Repair {
		return
	}
	outcome, err := c.server.Passes.Repair(ctx, owned, *e, mayForget)
	switch {
	case errors.Is(err, keeper.ErrNoReplica):
		outcome = fmt.Sprintf("%s; %s discards them", err, flag)
	case err != nil:
		c.failed(fmt.Errorf("repair segment %s of %s: %w", e.ID, e.Topic, err))
		return
	}
	d.Repaired, d.Detail = err == nil, strings.TrimPrefix(d.Detail+"; "+outcome, "; ")
}

// deleteAge is how long a deletion may take, on top of CheckOptions.OlderThan, before it is reported.
const deleteAge = 10 * time.Minute
