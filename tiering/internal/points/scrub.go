package points

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// purge removes the records of a deleted topic or tenant from a bucket.
type purge struct {
	// name is the topic's, or the tenant's prefix, and key that of the mark.
	name, key string
	mark      mark
	// isPurged tells the topics that were deleted before the purge from later ones of the same name.
	isPurged func(topic string, id uuid.UUID) bool
	// hasOrphans is set in a restored cluster, where no pass knows the segments that were copied after its point.
	hasOrphans bool

	// scrubbed is set for the prefixes whose current packs are clean, so that another attempt need not read them again.
	scrubbed map[string]bool
	// failure is that of the last attempt, and due the time of the next.
	failure error
	due     time.Time
}

func newPurge(name, key string, until time.Time) *purge {
	p := &purge{name: name, key: key, mark: mark{Until: until}, scrubbed: map[string]bool{}}
	if tenant.IsPrefix(name) {
		p.mark.Tenant = tenant.PrefixOf(name)
	}
	return p
}

func (p *purge) covers(topic string, id uuid.UUID) bool {
	named := topic == p.name || (p.mark.Tenant != "" && p.mark.Tenant.Owns(topic))
	return named && p.isPurged(topic, id)
}

// include adds those topics to the mark that the purge covers.
func (p *purge) include(topics []Topic) {
	for _, t := range topics {
		if p.covers(t.Name, t.ID) && !slices.Contains(p.mark.Topics, t.ID) {
			p.mark.Topics = append(p.mark.Topics, t.ID)
		}
	}
}

func (p *purge) done() mark {
	m := p.mark
	m.Done = true
	return m
}

// clear removes every copy of the purged records under a bucket's prefix, or returns an error that names what is left. It stores the purge's
// mark first, so that no restore takes the removed records for damage.
func (p *purge) clear(ctx context.Context, b Bucket) error {
	if err := b.put(ctx, p.key, backup.Compress(p.mark)); err != nil {
		return fmt.Errorf("all records are left under %s: %w", b.root(), err)
	}
	if !p.scrubbed[b.Prefix] {
		ownErr := deleteMatching(ctx, b, b.root()+p.ownPacks(), p.isOwnPack)
		sharedErr := p.scrub(ctx, b)
		if err := errors.Join(ownErr, sharedErr); err != nil {
			return err
		}
		p.scrubbed[b.Prefix] = true
	}
	if p.hasOrphans && len(p.mark.Topics) > 0 {
		if err := deleteMatching(ctx, b, segmentobject.Root(b.Prefix, b.ClusterID), p.isSegment(b)); err != nil {
			return err
		}
	}
	return p.deleteVersions(ctx, b)
}

// ownPacks begins the keys of the packs that hold only one of the topics.
func (p *purge) ownPacks() string {
	if p.mark.Tenant != "" {
		return topicsFolder + p.name
	}
	return topicsFolder + p.name + "/"
}

func (p *purge) sharedPacks() string { return sharedFolderOf(tenant.PrefixOf(p.name)) }

func (p *purge) isOwnPack(key string) bool {
	_, text := parseName(key)
	id, err := uuid.Parse(text)
	return err == nil && p.covers(path.Base(path.Dir(key)), id)
}

// isSegment also accepts the index objects of the topics' segments.
func (p *purge) isSegment(b Bucket) func(key string) bool {
	return func(key string) bool {
		if index, ok := segmentobject.ParseIndexKey(b.Prefix, b.ClusterID, key); ok {
			return slices.Contains(p.mark.Topics, index.Partition.TopicID)
		}
		s, ok := segmentobject.ParseKey(b.Prefix, b.ClusterID, key)
		return ok && slices.Contains(p.mark.Topics, s.TopicID)
	}
}

// deleteMatching deletes the matching objects under a prefix, and then lists the prefix again to verify that they are gone.
func deleteMatching(ctx context.Context, b Bucket, prefix string, matches func(key string) bool) error {
	var failures []error
	deleted := 0
	err := b.Store.List(ctx, prefix, func(page []blob.Info) error {
		var keys []string
		for _, o := range page {
			if matches(o.Key) {
				keys = append(keys, o.Key)
			}
		}
		deleted += len(keys)
		failures = append(failures, slices.DeleteFunc(b.Store.Delete(ctx, keys), func(err error) bool { return err == nil })...)
		return nil
	})
	if err != nil {
		return fmt.Errorf("objects may be left under %s: %w", prefix, err)
	}
	if len(failures) > 0 || deleted == 0 {
		return leftBehind("objects", prefix, failures)
	}
	err = b.Store.List(ctx, prefix, func(page []blob.Info) error {
		for _, o := range page {
			if matches(o.Key) {
				failures = append(failures, stillThere(o.Key))
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("objects may be left under %s: %w", prefix, err)
	}
	return leftBehind("objects", prefix, failures)
}

// stillThere is the error for records that the store has agreed to remove, but still has. It counts as a refusal, because only a refusal is
// reported to whoever waits for the purge.
func stillThere(key string) error {
	return &objectstore.Error{Kind: objectstore.ErrRejected, Op: "delete", Key: key, Err: errors.New("the store has agreed, but still has the records")}
}

// leftBehind sums up the failures to remove some things.
func leftBehind(things, prefix string, errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) == 0 {
		return nil
	}
	return fmt.Errorf("%s are left under %s (%d in all): %w", things, prefix, len(errs), errs[0])
}

// scrub overwrites the topics' runs in shared packs. The other runs keep their positions.
func (p *purge) scrub(ctx context.Context, b Bucket) error {
	packs, err := b.list(ctx, p.sharedPacks())
	if err != nil {
		return fmt.Errorf("objects may be left under %s: %w", b.root()+p.sharedPacks(), err)
	}
	refusals := make([]error, len(packs))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(logsAtOnce)
	for i, o := range packs {
		group.Go(func() error {
			err := p.scrubPack(ctx, b, o)
			if objectstore.IsRefusal(err) { // The others may not be locked.
				refusals[i] = err
				return nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return leftBehind("objects", b.root()+p.sharedPacks(), refusals)
}

func (p *purge) scrubPack(ctx context.Context, b Bucket, o blob.Info) error {
	data, err := b.get(ctx, o.Key, 0, max(1, o.Bytes))
	switch {
	case isDamage(err): // It has expired meanwhile, or is empty.
		return nil
	case err != nil:
		return err
	}
	changed := erase(data, p.covers)
	if !changed {
		return nil
	}
	if err := b.put(ctx, o.Key, data); err != nil {
		return err
	}
	switch stored, err := b.get(ctx, o.Key, 0, o.Bytes); {
	case errors.Is(err, objectstore.ErrNotFound):
	case err != nil:
		return err
	case !bytes.Equal(stored, data):
		return stillThere(b.root() + o.Key)
	}
	return nil
}

// deleteVersions removes the former versions that a versioned bucket has kept of the purged packs and segments. Finding out which versions of
// a shared pack have purged records would need the right to read versions. So it deletes the former versions of all of the tenant's shared
// packs from before the purge, none of which a point needs.
func (p *purge) deleteVersions(ctx context.Context, b Bucket) error {
	versioned, err := p.keepsVersions(ctx, b)
	if err != nil || !versioned {
		return err
	}
	places := map[string]func(blob.Version) bool{
		b.root() + p.ownPacks(): func(v blob.Version) bool { return p.isOwnPack(v.Key) },
		b.root() + p.sharedPacks(): func(v blob.Version) bool {
			id, _ := parseName(v.Key)
			return !v.IsLatest && id > 0 && p.mark.reaches(id)
		},
	}
	if len(p.mark.Topics) > 0 {
		isSegment := p.isSegment(b)
		places[segmentobject.Root(b.Prefix, b.ClusterID)] = func(v blob.Version) bool { return isSegment(v.Key) }
	}
	var errs []error
	for _, prefix := range slices.Sorted(maps.Keys(places)) {
		errs = append(errs, eraseVersions(ctx, b.Store, prefix, places[prefix]))
	}
	return errors.Join(errs...)
}

// eraseVersions deletes the matching versions under a prefix, until a whole listing shows none.
func eraseVersions(ctx context.Context, store objectstore.Objects, prefix string, matches func(blob.Version) bool) error {
	deleted := map[blob.Version]bool{}
	for {
		lastKey := ""
		versions, err := store.ListVersions(ctx, prefix, func(v blob.Version) bool {
			lastKey = max(lastKey, v.Key)
			return !v.IsDeleteMarker && matches(v)
		})
		switch {
		case err != nil:
			return fmt.Errorf("former versions may be left under %s, and finding them needs s3:ListBucketVersions: %w", prefix, err)
		case len(versions) == 0:
			return checkListingEnd(ctx, store, prefix, lastKey)
		case !store.DeletesVersions():
			return leftBehind("former versions", prefix, slices.Repeat([]error{errKeepsVersions}, len(versions)))
		}
		var failures []error
		for _, v := range versions {
			if deleted[v] {
				failures = append(failures, stillThere(v.Key))
			}
			deleted[v] = true
		}
		failures = append(failures, store.DeleteVersions(ctx, versions)...)
		if err := leftBehind("former versions", prefix, failures); err != nil {
			return err
		}
	}
}

// checkListingEnd fails if the store has cut a listing of versions short at lastKey without saying so.
//
// An ordinary listing shows whether there is an object after lastKey. Such an object may have been written since, so it proves a cut only if a
// second listing of versions does not reach it either, and it still exists after that.
func checkListingEnd(ctx context.Context, store objectstore.Objects, prefix, lastKey string) error {
	behind := lastKey
	err := store.List(ctx, prefix, func(page []blob.Info) error {
		for _, o := range page {
			behind = max(behind, o.Key)
		}
		return nil
	})
	if err != nil || behind == lastKey {
		return err
	}
	reached, err := store.ListVersions(ctx, prefix, func(v blob.Version) bool { return v.Key >= behind })
	if err != nil || len(reached) > 0 {
		return err
	}
	if _, err := store.Head(ctx, behind); err != nil {
		return fmt.Errorf("former versions may be left under %s: %w", prefix, err)
	}
	return fmt.Errorf("%w: former versions may be left under %s, because the store's listing of them ends before %s", objectstore.ErrRejected, prefix, behind)
}

var errKeepsVersions = fmt.Errorf("their deletion is %w without rsm.config.delete.versions=true; set that, or let a lifecycle rule expire them",
	objectstore.ErrRejected)

// keepsVersions reports whether the bucket has versioning, or has had it.
func (p *purge) keepsVersions(ctx context.Context, b Bucket) (bool, error) {
	versioned, err := b.Store.IsVersioned(ctx, b.root()+p.key)
	if err != nil || versioned {
		return versioned, err
	}
	// Versioning may have been suspended. Nobody is expected to grant this listing in a bucket without it.
	former, err := b.Store.ListVersions(ctx, b.root()+packsFolder, func(v blob.Version) bool { return !v.IsLatest })
	if objectstore.IsRefusal(err) || errors.Is(err, objectstore.ErrNotFound) {
		return false, nil
	}
	return len(former) > 0, err
}

// A run in a shared pack follows a header: its length, its topic's id, and the length and the bytes of that topic's name. A purge
// needs it, because a pack also has runs that no point names any more.
const headerBytes = 4 + 16 + 2

func appendHeader(pack []byte, of partition, runBytes int) []byte {
	pack = append(binary.BigEndian.AppendUint32(pack, uint32(runBytes)), of.ID[:]...)
	return append(binary.BigEndian.AppendUint16(pack, uint16(len(of.Topic))), of.Topic...)
}

// erase zeroes the names and runs of some topics in a shared pack, and reports whether there were any. Behind a damaged header
// nobody can tell whose the bytes are, so those go too.
func erase(pack []byte, covers func(string, uuid.UUID) bool) (changed bool) {
	for len(pack) >= headerBytes {
		nameEnd := headerBytes + int64(binary.BigEndian.Uint16(pack[20:]))
		end := nameEnd + int64(binary.BigEndian.Uint32(pack))
		if end > int64(len(pack)) {
			clear(pack[headerBytes:])
			return true
		}
		if covers(string(pack[headerBytes:nameEnd]), uuid.UUID(pack[4:20])) {
			clear(pack[headerBytes:end])
			changed = true
		}
		pack = pack[end:]
	}
	return changed
}
