// Package fsck compares a listing of the whole store with the metadata, on request and in a daily sweep.
// It keeps no state between two runs. It must never delete an object on the evidence of a listing alone.
package fsck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/relay"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/replicas"
)

// Deps are what a Fsck uses.
type Deps struct {
	View      *clusterview.View
	Replicas  *replicas.Finder
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Relay     *relay.Service
	Points    *points.Service
	Passes    *passes.Scheduler
	Checks    *continuous.Checker
	Clock     *clustertime.Clock
	Logger    *slog.Logger
}

// Fsck is safe for concurrent use.
type Fsck struct {
	deps    Deps
	running running
}

// New returns the fsck of an instance.
func New(deps Deps) *Fsck { return &Fsck{deps: deps} }

// Check compares the store with the metadata of the shards that this instance owns. Only their owner can identify an
// orphan: it knows of every copy before its object exists.
func (s *Fsck) Check(ctx context.Context, o tieringclient.CheckOptions) (*tieringclient.CheckReport, error) {
	c := &check{deps: s.deps, options: o}
	remove := s.running.add(o.ID, &c.progress)
	defer remove()
	return s.runCheck(ctx, c)
}

func (s *Fsck) runCheck(ctx context.Context, c *check) (*tieringclient.CheckReport, error) {
	if !s.deps.Store.IsOpen() {
		return nil, errors.New("this instance has no store that can be listed")
	}
	if err := s.deps.Ownership.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	c.began = s.deps.Clock.Now()
	c.shards = s.deps.Shards.Serving()
	c.seed = maphash.MakeSeed()
	c.listed = map[kafka.TopicIDPartition]*listed{}
	c.unsound = map[kafka.TopicIDPartition]bool{}
	c.report.Shards = len(c.shards)
	c.report.ShardsInAll = metashards.Count(s.deps.View.Newest())
	views := c.views(ctx)
	if err := c.list(ctx, views); err != nil {
		return nil, fmt.Errorf("list the store: %w", err)
	}
	for _, v := range views {
		c.listed[v.Partition] = cmp.Or(c.listed[v.Partition], new(listed))
		c.listed[v.Partition].topic = v.Topic
	}
	if err := c.screen(ctx); err != nil {
		return nil, err
	}
	c.progress.segments.Store(int64(c.report.Segments))
	if err := c.checkPartitions(ctx); err != nil {
		return nil, err
	}
	if len(c.options.Topics) == 0 {
		c.checkTheRest(ctx)
	}
	c.report.NotOwner = s.deps.Ownership.WhyNotOwner()
	for _, differences := range [][]tieringclient.Difference{c.report.Differences, c.report.OfPoints} {
		for i, d := range differences {
			differences[i].ShownTopic = clusterview.ShownTopic(s.deps.View.Newest(), d.Topic)
		}
		slices.SortFunc(differences, func(a, b tieringclient.Difference) int {
			return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key))
		})
	}
	return &c.report, nil
}

// checkPartitions checks all listed partitions. Only the goroutine that holds c.turn works on the report. With Verify, several partitions are
// in progress, and give up the turn while they list and read: one partition may have too few segments to keep all reads busy.
func (c *check) checkPartitions(ctx context.Context) error {
	atOnce := 1
	if c.options.Verify {
		atOnce = inspect.ReadsAtOnce
	}
	c.turn = make(chan struct{}, 1)
	c.reads = semaphore.NewWeighted(inspect.ReadsAtOnce)
	partitions := slices.Collect(maps.Keys(c.listed))
	workers.Each(len(partitions), atOnce, func(i int) { c.checkPartition(ctx, partitions[i]) })
	return ctx.Err()
}

func (c *check) checkPartition(ctx context.Context, p kafka.TopicIDPartition) {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	if l := c.listed[p]; !l.agrees {
		if c.rest(ctx) != nil {
			return
		}
		c.failed(c.compare(ctx, p, l))
	}
	if c.options.Repair {
		c.failed(c.adoptReturned(ctx, p))
	}
	c.updateFindings(p)
}

// outOfTurn releases c.turn while work runs, so that other partitions go on. work must not touch the fields that the turn guards.
func (c *check) outOfTurn(work func()) {
	<-c.turn
	defer func() { c.turn <- struct{}{} }()
	work()
}

// checkTheRest looks at what belongs to no partition.
func (c *check) checkTheRest(ctx context.Context) {
	if r := c.deps.Relay.Running(); r != nil {
		var err error
		c.report.RelayObjects, c.report.RelayOverdue, err = r.Count(ctx)
		c.failed(err)
	}
	stale, err := c.staleUploads(ctx)
	c.failed(err)
	c.report.StaleUploads = stale
	if !c.sweeping {
		c.checkPacks(ctx)
	}
}

// isAskedFor reports whether the options include a topic, by its stored or its shown name, and notes which of their names exist.
func (c *check) isAskedFor(topic string) bool {
	if len(c.options.Topics) == 0 {
		return true
	}
	asked := false
	for _, name := range []string{topic, clusterview.ShownTopic(c.deps.View.Newest(), topic)} {
		if !slices.Contains(c.options.Topics, name) {
			continue
		}
		asked = true
		if !slices.Contains(c.report.Topics, name) {
			c.report.Topics = append(c.report.Topics, name)
		}
	}
	return asked
}

// check is a Check in progress.
type check struct {
	deps    Deps
	options tieringclient.CheckOptions
	// sweeping makes the check slow, and limits it to orphans and uploads.
	sweeping bool
	began    time.Time
	shards   map[int32]metashards.Shard
	// searched are the prefixes under which an unknown object is reported. Under the others it may be another cluster's.
	searched []string
	// listed has the partitions of these shards.
	listed   map[kafka.TopicIDPartition]*listed
	seed     maphash.Seed
	report   tieringclient.CheckReport
	progress progress
	// unsound are the partitions with a segment that is missing or damaged, or could not be checked.
	unsound map[kafka.TopicIDPartition]bool
	// turn guards the fields while partitions are checked, and reads bounds the segments that all of them read at a time.
	turn  chan struct{}
	reads *semaphore.Weighted
}

func (c *check) failed(err error) {
	if err != nil {
		c.report.Errors = append(c.report.Errors, err.Error())
	}
}

// updateFindings brings the partition's next continuous check forward. If that check has findings, which fsck may just have repaired, it runs
// at once. If only fsck has found a fault, it runs in a minute: the continuous check repairs by itself, and should not do so while the
// operator reads the answer of a command that only reports.
func (c *check) updateFindings(p kafka.TopicIDPartition) {
	c.deps.Checks.WithObjects(p, func(objects *inspect.State) {
		if now := time.Now(); len(objects.Report(now).Faults) > 0 {
			objects.CheckBy(now)
		} else if c.unsound[p] {
			objects.CheckBy(now.Add(time.Minute))
		}
	})
}

// shardOf returns a partition's shard, if it is one of those that are checked.
func (c *check) shardOf(p kafka.TopicIDPartition) (metashards.Shard, bool) {
	number, exists := metashards.NumberOf(c.deps.View.Newest(), p)
	owned, here := c.shards[number]
	return owned, exists && here
}

// views returns the partitions of the shards.
func (c *check) views(ctx context.Context) (all []*remotestate.View) {
	for _, owned := range c.shards {
		views, err := owned.List(ctx)
		c.failed(err)
		for _, v := range views {
			// A partition is left out if it hashes to another shard, because __remote_log_metadata has got more partitions. That shard has
			// adopted its segments.
			if now, here := c.shardOf(v.Partition); here && now.Number == owned.Number && c.isAskedFor(v.Topic) {
				all = append(all, v)
			}
		}
	}
	return all
}

// suspectsOf returns the segments of a partition in which a check or a consumer has found a fault, and where.
func (c *check) suspectsOf(ctx context.Context, owned metashards.Shard, p kafka.TopicIDPartition) (map[uuid.UUID]inspect.Part, error) {
	suspects, err := c.deps.Checks.SuspectsOf(ctx, owned, p)
	for _, f := range c.deps.Store.Reader().Failures() {
		if f.Segment.TopicID == p.TopicID && f.Segment.Partition == p.Partition && errors.Is(f.Err, objectstore.ErrCorrupt) {
			suspects[f.Segment.ID] = inspect.Whole
		}
	}
	return suspects, err
}

// compare lists a partition again and checks its segments against that listing, unless this is a sweep. It then reports the unfinished copies
// and deletions, and the orphans.
func (c *check) compare(ctx context.Context, p kafka.TopicIDPartition, l *listed) error {
	owned, here := c.shardOf(p)
	if !here {
		return nil
	}
	suspects, err := c.suspectsOf(ctx, owned, p)
	if err != nil {
		return err
	}
	segments, err := owned.Segments(ctx, p)
	if err != nil {
		return err
	}
	var found map[string]objectstore.Object
	c.outOfTurn(func() { found, err = c.listAgain(ctx, p, l) })
	if err != nil {
		return fmt.Errorf("list partition %d of topic id %s: %w", p.Partition, p.TopicID, err)
	}
	if !c.sweeping {
		j := passes.Job{Partition: p, Topic: l.topic, Shard: owned}
		objects := c.deps.Checks.NewCheck(ctx, j, inspect.Plan{Suspects: suspects, Thorough: true, ReadsAll: c.options.Verify})
		objects.UseListing(found)
		objects.Reads = c.reads
		objects.OnRead = func(bytes int64) {
			c.progress.verified.Add(1)
			c.progress.verifiedBytes.Add(bytes)
		}
		var result inspect.Result
		c.outOfTurn(func() { result = objects.Compare(ctx, segments) })
		c.takeResult(ctx, j, result)
	}
	known := map[uuid.UUID]bool{}
	var unread []*remotelog.Index
	for e, err := range segments.Walk(remoteindex.Fetch(ctx, c.deps.Store.Manager())) {
		if failed, ok := errors.AsType[*remotestate.IndexError](err); ok {
			unread = append(unread, failed.Index)
			isNeedless := failed.Index.State == remotelog.DeleteStarted && remoteindex.IsLost(failed) // Its deletion does without it.
			c.unsound[p] = c.unsound[p] || !isNeedless
			continue
		}
		if err != nil {
			return err
		}
		known[e.ID] = true
		if e.State != remotelog.CopyFinished {
			c.leftover(ctx, owned, &e, found)
		} else if c.sweeping {
			_, isSuspect := suspects[e.ID]
			c.unsound[p] = c.unsound[p] || isSuspect || !c.isListedRight(&e, found)
		}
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

// index reports an index object that is lost, and rebuilds it as far as the options allow. It returns the ranges that then are missing.
func (c *check) index(ctx context.Context, owned metashards.Shard, f *inspect.Finding) (lost []lostSegment) {
	index := f.OfIndex
	now, err := owned.Segments(ctx, index.Object.Partition)
	if err != nil || !slices.ContainsFunc(now.Indexes(), func(x *remotelog.Index) bool { return x.ID == index.ID }) {
		c.failed(err) // Without an error, a pass has replaced it meanwhile.
		return nil
	}
	d := c.differenceOf(f)
	if c.options.Repair || c.options.ForgetMissing || c.options.ForgetDamaged {
		missing, err := c.deps.Passes.RebuildIndex(ctx, owned, index)
		if err != nil {
			c.failed(fmt.Errorf("rebuild %s: %w", d.Key, err))
		} else {
			d.Repaired = true
			d.Detail += "; rebuilt from its segments"
		}
		for _, e := range missing {
			lost = append(lost, lostSegment{e, c.ofSegment("missing", &e)})
		}
	}
	c.report.Differences = append(c.report.Differences, d)
	return lost
}

// isOverdue reports whether a segment's deletion has taken so long that the store must be refusing it. Passes keep trying.
func (c *check) isOverdue(ctx context.Context, e *remotestate.Entry) bool {
	marked := time.UnixMilli(e.EventTimestampMs)
	grace := saturate.Add(c.options.OlderThan, deleteAge)
	if e.State != remotelog.DeleteStarted || remotestate.RoleOf(*e) == remotestate.Held || c.began.Sub(marked) < grace {
		return false
	}
	// For a finished copy, the grace begins only when recovery points stop needing it. That time is not recorded. But points release
	// segments in the order of their marks, so the grace counts as over when they would release a segment marked one grace later.
	return e.CustomMetadata == nil || !c.deps.Points.Need(ctx, e.Topic, e.Partition.TopicID, marked.Add(max(0, grace)))
}

// leftover reports a segment whose copy or deletion does not end.
func (c *check) leftover(ctx context.Context, owned metashards.Shard, e *remotestate.Entry, found map[string]objectstore.Object) {
	var d tieringclient.Difference
	switch {
	case e.State == remotelog.CopyStarted && !c.deps.Passes.Of(e.Partition).Running:
		// The next pass over the partition starts deleting it; until then it stays.
		d = c.ofSegment("unfinished", e)
		d.Bytes = found[d.Key].SizeBytes
	case c.isOverdue(ctx, e):
		d = c.ofSegment("undeleted", e)
	default:
		return
	}
	if c.unchanged(ctx, owned, e) {
		c.report.Differences = append(c.report.Differences, d)
	}
}

// isListedRight is all that a sweep asks about a segment, because it reads none.
func (c *check) isListedRight(e *remotestate.Entry, found map[string]objectstore.Object) bool {
	at, err := c.deps.Checks.Inspector().Locate(e)
	object, isListed := found[at.Key]
	return err == nil && at.Shown(isListed, object.SizeBytes, object.StorageClass) == nil
}

// unchanged reports whether a segment is still in the state in which it was listed; passes continue during a check.
func (c *check) unchanged(ctx context.Context, owned metashards.Shard, e *remotestate.Entry) bool {
	segments, err := owned.Segments(ctx, e.Partition)
	c.failed(err)
	now, ok, err := segments.Find(e.ID, e.StartOffset, c.deps.Store.Indexes().Loader(ctx))
	c.failed(err)
	return ok && now.State == e.State
}

// deleteAge is how long a deletion may take, on top of CheckOptions.OlderThan, before it is reported.
const deleteAge = 10 * time.Minute
