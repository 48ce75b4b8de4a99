package fsck

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A listing of the store comes in any order, and is too large to keep. A check therefore keeps only a digest of each partition's
// objects. It lists a partition again, alone, if that digest differs from the one of its metadata. So it does for an archive's storage
// class, a suspect, or a bad answer to a HEAD for the partition's oldest segment. That HEAD is sent for each topic's first partition, and
// for all partitions in Intelligent-Tiering.

// digest stands for a set of objects with their sizes, whatever their order.
type digest struct {
	objects int
	sum     uint64
}

func (d *digest) add(seed maphash.Seed, key string, sizeBytes int64) {
	type object struct {
		key       string
		sizeBytes int64
	}
	d.objects++
	d.sum += maphash.Comparable(seed, object{key, sizeBytes})
}

// listed is what the listing of the store had of one partition.
type listed struct {
	digest
	locations   []location
	hasArchived bool
	// mayHaveArchived is set by a storage class with archive tiers, which a listing does not show.
	mayHaveArchived bool

	topic string
	// agrees means that the partition needs no closer look.
	agrees bool
}

// location is a folder under a value of rsm.config.prefix.
type location struct{ prefix, folder string }

func locationOf(o objectstore.Object) location {
	folder, _ := path.Split(o.Key)
	return location{o.Prefix, folder}
}

func (l location) scope(p kafka.TopicIDPartition) objectstore.Scope {
	return objectstore.Scope{TopicID: p.TopicID, Partition: p.Partition, Former: &l.prefix, Folder: l.folder}
}

// partitionOf returns the partition of an object that is a segment or an index object.
func partitionOf(o objectstore.Object) (kafka.TopicIDPartition, bool) {
	switch {
	case o.Segment != nil:
		return kafka.TopicIDPartition{TopicID: o.Segment.TopicID, Partition: o.Segment.Partition}, true
	case o.Index != nil:
		return o.Index.Partition, true
	}
	return kafka.TopicIDPartition{}, false
}

// list goes over the current prefix, those that the options name, and those that the partitions have recorded.
func (c *check) list(ctx context.Context, views []*remotestate.View) error {
	c.searched = slices.Concat([]string{c.deps.Store.Prefix()}, c.options.FormerPrefixes)
	slices.Sort(c.searched)
	c.searched = slices.Compact(c.searched)
	scopes := []objectstore.Scope{{Partition: objectstore.AllPartitions}}
	if len(c.options.Topics) > 0 {
		scopes = nil
		for _, v := range views {
			scopes = append(scopes, objectstore.Scope{TopicID: v.Partition.TopicID, Partition: v.Partition.Partition})
		}
	}
	visited := 0
	listAll := func(prefix string) error {
		for _, scope := range scopes {
			scope.Former = &prefix
			err := c.deps.Store.Manager().ListObjects(ctx, scope, func(o objectstore.Object) error {
				c.visit(o)
				visited++
				if visited%sweepStep != 0 {
					return nil
				}
				return c.rest(ctx)
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
	for _, prefix := range c.searched {
		if err := listAll(prefix); err != nil {
			return err
		}
	}
	for _, prefix := range c.recordedPrefixes(views) {
		// The right to list may end with the current prefix. Each segment that is not listed is then asked for.
		if err := listAll(prefix); err != nil && !objectstore.IsRefusal(err) {
			return err
		}
	}
	return nil
}

// recordedPrefixes returns the prefixes that have objects of some partitions, and are not searched.
func (c *check) recordedPrefixes(views []*remotestate.View) (prefixes []string) {
	moves := metadata.ClusterRestore(c.deps.View.Newest()).Moves
	for _, v := range views {
		for _, recorded := range remoteindex.Prefixes(v.Segments) {
			if prefix := moves.Resolve(recorded); !slices.Contains(c.searched, prefix) && !slices.Contains(prefixes, prefix) {
				prefixes = append(prefixes, prefix)
			}
		}
	}
	return prefixes
}

// visit notes one listed object.
func (c *check) visit(o objectstore.Object) {
	p, ok := partitionOf(o)
	if !ok {
		if slices.Contains(c.searched, o.Prefix) {
			c.report.Differences = append(c.report.Differences, tieringclient.Difference{Kind: "foreign", Key: o.Key, Bytes: o.SizeBytes})
		}
		return
	}
	l := c.listed[p]
	if l == nil {
		if _, here := c.shardOf(p); !here {
			return
		}
		l = new(listed)
		c.listed[p] = l
	}
	l.add(c.seed, o.Key, o.SizeBytes)
	l.hasArchived = l.hasArchived || blob.IsArchiveClass(o.StorageClass)
	l.mayHaveArchived = l.mayHaveArchived || o.StorageClass == blob.IntelligentTiering
	if at := locationOf(o); !slices.Contains(l.locations, at) {
		l.locations = append(l.locations, at)
	}
	if o.Segment != nil {
		c.report.Objects++
	}
}

// headsAtOnce keeps the requests for oldest segments from slowing the check of many partitions down.
const headsAtOnce = 16

// screen counts the segments, and sets listed.agrees for the partitions that need no closer look. It reports no fault itself.
func (c *check) screen(ctx context.Context) error {
	var heads errgroup.Group
	heads.SetLimit(headsAtOnce)
	for p, l := range c.listed {
		if err := c.rest(ctx); err != nil {
			return errors.Join(err, heads.Wait())
		}
		oldest, agrees := c.agrees(ctx, p, l)
		l.agrees = agrees
		// A listing shows no refusal either. A policy seldom tells partitions apart, so the first one stands for its topic.
		needsHead := l.mayHaveArchived || p.Partition == 0
		if agrees && needsHead && oldest.Key != "" && !c.sweeping {
			heads.Go(func() error {
				_, l.agrees = c.deps.Checks.Inspector().Head(ctx, oldest)
				return nil
			})
		}
	}
	return heads.Wait()
}

// agrees reports whether a partition's objects were listed just as its metadata has them, and nothing else speaks against them.
// It also returns the oldest living segment. Errors are left to the closer look.
func (c *check) agrees(ctx context.Context, p kafka.TopicIDPartition, l *listed) (oldest inspect.Location, _ bool) {
	owned, here := c.shardOf(p)
	if !here {
		return oldest, true
	}
	segments, err := owned.Segments(ctx, p)
	if err != nil {
		return oldest, false
	}
	c.report.Segments += segments.Len()
	suspects, err := c.suspectsOf(ctx, owned, p)
	if err != nil || len(suspects) > 0 || l.hasArchived || c.options.Verify {
		return oldest, false
	}
	var recorded digest
	for e, err := range segments.Walk(remoteindex.Fetch(ctx, c.deps.Store.Manager())) {
		if err != nil || e.State == remotelog.CopyStarted || c.isOverdue(ctx, &e) {
			return oldest, false
		}
		at, err := c.deps.Checks.Inspector().Locate(&e)
		if err != nil {
			return oldest, false
		}
		if e.State == remotelog.CopyFinished {
			oldest = cmp.Or(oldest, at)
		}
		recorded.add(c.seed, at.Key, at.Bytes)
	}
	seen := map[uuid.UUID]bool{}
	for _, index := range segments.Indexes() {
		if !seen[index.Object.ID] {
			seen[index.Object.ID] = true
			recorded.add(c.seed, c.deps.Store.Manager().IndexKey(&index.Object), int64(index.Object.SizeBytes))
		}
	}
	return oldest, recorded == l.digest
}

// listAgain returns a partition's objects, by key.
func (c *check) listAgain(ctx context.Context, p kafka.TopicIDPartition, l *listed) (map[string]objectstore.Object, error) {
	found := map[string]objectstore.Object{}
	for _, at := range l.locations {
		err := c.deps.Store.Manager().ListObjects(ctx, at.scope(p), func(o objectstore.Object) error {
			found[o.Key] = o
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}
