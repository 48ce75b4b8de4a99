package points

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// mark is a purge's object. Restores obey it, because manifests never change.
type mark struct {
	Topics []uuid.UUID `json:"topics,omitempty"`
	// Tenant is set if a whole tenant is purged.
	Tenant tenant.Prefix `json:"tenant,omitempty"`
	// Until is the Time of the last point that it covers. A later one has these only if a cluster that was restored before has taken over.
	Until time.Time `json:"until"`
	// Done is set once no pack has their records.
	Done bool `json:"done,omitempty"`
}

func purgeKey(name, askedMs string) string {
	return fmt.Sprintf("%s%s.%08x", purgesFolder, askedMs, crc32.ChecksumIEEE([]byte(name)))
}

// marks returns the purges, by their keys. If the error is damage, it has all the others.
func (b Bucket) marks(ctx context.Context) (map[string]mark, error) {
	objects, failure := b.list(ctx, purgesFolder)
	marks := map[string]mark{}
	for _, o := range objects {
		var m mark
		if err := b.decode(ctx, o, &m); isDamage(err) {
			failure = fmt.Errorf("read the mark of a purge: %w; delete it, and restart the tiering instances, which write it again if "+
				"they know the purge; without it, a restore does not leave the purged topics and tenant out", err)
		} else if marks[o.Key] = m; err != nil {
			return nil, err
		}
	}
	return marks, failure
}

// purgedIn returns a function that reports whether a topic of a point is purged.
func purgedIn(p *Point, marks map[string]mark) func(Topic) bool {
	until := map[uuid.UUID][]time.Time{}
	for _, m := range marks {
		for _, id := range m.Topics {
			until[id] = append(until[id], m.Until)
		}
	}
	return func(t Topic) bool {
		return slices.ContainsFunc(until[t.ID], func(until time.Time) bool { return !cmp.Or(t.To, p.Time).After(until) })
	}
}

// Obey takes the purged topics out of a point that has just been read, and returns the purged tenants.
func (b Bucket) Obey(ctx context.Context, p *Point) (tenants []tenant.Prefix, _ error) {
	marks, err := b.marks(ctx)
	for _, m := range marks {
		if m.Tenant != "" && !p.Time.After(m.Until) {
			tenants = append(tenants, m.Tenant)
		}
	}
	purged := purgedIn(p, marks)
	p.Topics, p.Deleted = slices.DeleteFunc(p.Topics, purged), slices.DeleteFunc(p.Deleted, purged)
	return tenants, err
}

// outdated says what the bucket has lost, of what a cluster was restored with; empty for nothing.
func (b Bucket) outdated(ctx context.Context, image *metadata.Image, marks map[string]mark) (string, error) {
	for _, m := range marks {
		if i := slices.IndexFunc(m.Topics, func(id uuid.UUID) bool { return image.Topic(id) != nil }); i >= 0 {
			return "topic " + image.Topic(m.Topics[i]).Name + " has been purged from the bucket since this cluster was restored", nil
		}
	}
	oldest, err := b.oldest(ctx)
	if oldest > ID(metadata.ClusterRestore(image).Point) {
		return "its point has expired since this cluster was restored, so remote segments that it needs may be gone", nil
	}
	return "", err
}

// purge carries out the purges in an image from between a point and the next cut, which thus copies none of their topics. The passes
// over those topics' partitions delete their remote segments.
func (w *Writer) purge(ctx context.Context, after *Point, image *metadata.Image) error {
	w.mu.Lock()
	purged := maps.Clone(w.purged)
	w.mu.Unlock()
	for name, askedMs := range image.Config(metadata.ResourceRecovery, recovery.PurgesResource) {
		key, prefix := purgeKey(name, askedMs), tenant.PrefixOf(name)
		covers := func(topic string, id uuid.UUID) bool {
			return (topic == name || tenant.IsPrefix(name) && prefix.Owns(topic)) && metadata.IsPurged(image, topic, id)
		}
		if purged[key].Done || slices.ContainsFunc(after.Topics, func(t Topic) bool { return covers(t.Name, t.ID) }) {
			continue // The next point has such a topic as deleted.
		}
		m := mark{Until: after.Time}
		for _, t := range after.Deleted {
			if covers(t.Name, t.ID) {
				m.Topics = append(m.Topics, t.ID)
			}
		}
		if tenant.IsPrefix(name) {
			m.Tenant = prefix
		}
		if err := w.owner.MayDelete(ctx); err != nil {
			return err
		}
		if err := w.Bucket.put(ctx, key, backup.Compress(m)); err != nil {
			return err
		}
		w.Logger.Warn("purging deleted topics from all recovery points, as a request asks", "name", name, "topics", len(m.Topics))
		if err := errors.Join(w.scrub(ctx, name, covers), w.deleteOrphans(ctx, m.Topics)); err != nil {
			return err
		}
		m.Done = true
		if err := w.Bucket.put(ctx, key, backup.Compress(m)); err != nil {
			return err
		}
		w.mu.Lock()
		w.purged[key] = m
		w.mu.Unlock()
	}
	return nil
}

// deleteOrphans lists all segments in a cluster that was restored, because no pass knows those that were copied after its point.
func (w *Writer) deleteOrphans(ctx context.Context, topics []uuid.UUID) error {
	if len(topics) == 0 || metadata.RestoreEpoch(w.Metadata.Image()) <= 0 {
		return nil
	}
	var keys []string
	err := w.Segments.ListObjects(ctx, objectstore.Scope{}, func(o objectstore.Object) error {
		if o.Segment != nil && slices.Contains(topics, o.Segment.TopicID) {
			keys = append(keys, o.Key)
		}
		return nil
	})
	return cmp.Or(err, cmp.Or(w.Segments.DeleteObjects(ctx, keys)...))
}

// scrub deletes the topics' own objects, and overwrites their runs in shared packs. The other runs keep their positions.
func (w *Writer) scrub(ctx context.Context, name string, covers func(string, uuid.UUID) bool) error {
	own, err := w.Bucket.list(ctx, topicsFolder+name)
	if err != nil {
		return err
	}
	var keys []string
	for _, o := range own {
		_, text := parseName(o.Key)
		if id, err := uuid.Parse(text); err == nil && covers(path.Base(path.Dir(o.Key)), id) {
			keys = append(keys, o.Key)
		}
	}
	shared, err := w.Bucket.list(ctx, sharedFolderOf(tenant.PrefixOf(name)))
	if err != nil {
		return err
	}
	packs, packsCtx := errgroup.WithContext(ctx)
	packs.SetLimit(logsAtOnce)
	for _, o := range shared {
		packs.Go(func() error {
			data, err := w.Bucket.get(packsCtx, o.Key, 0, max(1, o.Bytes))
			if isDamage(err) || err == nil && !erase(data, covers) {
				return nil
			} else if err != nil {
				return err
			}
			return w.Bucket.put(packsCtx, o.Key, data)
		})
	}
	return errors.Join(packs.Wait(), w.Bucket.delete(ctx, keys))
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
