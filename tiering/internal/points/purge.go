package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// A deleted topic stays in the recovery points until they expire. A purge is the operator's request to erase it, or a whole tenant, at
// once. The metadata records the request. The writer then stores a mark that hides the topics from restores, erases their records from
// the packs (scrub.go), and stores the mark again as done. It does the same under each former prefix, an earlier value of
// rsm.config.prefix.

// mark is a purge's object. Restores obey it, because manifests never change.
type mark struct {
	Topics []uuid.UUID `json:"topics,omitempty"`
	// Tenant is set if a whole tenant is purged.
	Tenant tenant.Prefix `json:"tenant,omitempty"`
	// Until is the Time of the last point that it covers. A later one has these only if a cluster that was restored before has taken over.
	Until time.Time `json:"until"`
	// UntilID is that point's id, if it is ahead of the time.
	UntilID ID `json:"until_id,omitempty"`
	// Done is set once no pack has their records.
	Done bool `json:"done,omitempty"`
}

// reaches reports whether a cut came before the purge.
func (m mark) reaches(id ID) bool { return id <= m.UntilID || !id.Time().After(m.Until) }

func purgeKey(name, askedMs string) string {
	return fmt.Sprintf("%s%s.%08x", purgesFolder, askedMs, crc32.ChecksumIEEE([]byte(name)))
}

// marks returns the purges, by their keys. If the error is damage, it has all the others.
func (b Bucket) marks(ctx context.Context) (map[string]mark, error) {
	objects, failure := b.list(ctx, purgesFolder)
	marks := map[string]mark{}
	for _, o := range objects {
		var m mark
		err := b.decode(ctx, o, &m)
		switch {
		case isDamage(err):
			failure = fmt.Errorf("read the mark of a purge: %w; delete it, and restart the tiering instances, which write it again if "+
				"they know the purge; without it, a restore does not leave the purged topics and tenant out", err)
		case err != nil:
			return nil, err
		default:
			marks[o.Key] = m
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
	p.Topics = slices.DeleteFunc(p.Topics, purged)
	p.Deleted = slices.DeleteFunc(p.Deleted, purged)
	return tenants, err
}

// outdated says why the bucket no longer has all that this cluster was restored with: a topic was purged since, or the point has expired.
// It is empty if neither has happened.
func (b Bucket) outdated(ctx context.Context, image *metadata.Image, marks map[string]mark) (string, error) {
	restored := ID(metadata.ClusterRestore(image).Point)
	for _, m := range marks {
		if !m.reaches(restored) {
			continue // The purge has not touched that point.
		}
		if i := slices.IndexFunc(m.Topics, func(id uuid.UUID) bool { return image.Topic(id) != nil }); i >= 0 {
			return "topic " + image.Topic(m.Topics[i]).Name + " has been purged from the bucket since this cluster was restored", nil
		}
	}
	oldest, err := b.oldest(ctx)
	if oldest.id > restored {
		return "its point has expired since this cluster was restored, so remote segments that it needs may be gone", nil
	}
	return "", err
}

// FormerPrefixes knows where a cluster has kept its objects before; *ownership.Guard implements it.
type FormerPrefixes interface {
	FormerPrefixes(ctx context.Context) ([]string, error)
	OwnsFormer(ctx context.Context, prefix string) (bool, error)
}

// purges is what a writer remembers between its rounds of purging, which run one at a time.
type purges struct {
	// unfinished has the purges that have been tried, by their keys.
	unfinished map[string]*purge

	// A round changes what follows only with the writer's mutex, because reports read it.
	// left says what the unfinished purges cannot remove, by their keys.
	left map[string]string
	// formerTopics has the names and ids of the topics in the points under each former prefix that has been read.
	formerTopics map[string][]Topic
}

func newPurges() purges {
	return purges{unfinished: map[string]*purge{}, left: map[string]string{}, formerTopics: map[string][]Topic{}}
}

// restFactor spaces the attempts at a purge that the store refuses: the pause is so many times as long as the attempt took. An object
// lock may refuse it for weeks.
const restFactor = 100

// purge carries out the unfinished purges that an image records. The image must be from between the point after and the next cut, so that
// the next cut copies none of the purged topics. Their remote segments are left to the passes over their partitions. A purge that fails
// does not hold up the others.
func (w *Writer) purge(ctx context.Context, after *Point, image *metadata.Image) error {
	formerErr := w.readFormerTopics(ctx)
	w.mu.Lock()
	purged := maps.Clone(w.purged)
	w.mu.Unlock()
	var failure error
	unfinished := map[string]*purge{}
	for name, askedMs := range image.Past(metadata.Purges) {
		key := purgeKey(name, askedMs)
		if purged[key].Done {
			continue
		}
		p := w.purges.unfinished[key]
		if p == nil {
			p = newPurge(name, key, after.Time)
			if after.ID.Time().After(after.Time) {
				p.mark.UntilID = after.ID
			}
		}
		p.isPurged = func(topic string, id uuid.UUID) bool { return metadata.IsPurged(image, topic, id) }
		if slices.ContainsFunc(after.Topics, func(t Topic) bool { return p.covers(t.Name, t.ID) }) {
			continue // The next point has such a topic as deleted.
		}
		p.include(after.Deleted)
		if began := time.Now(); !began.Before(p.due) {
			p.failure = w.carryOut(ctx, p, formerErr)
			w.notePurge(p, time.Since(began))
		}
		if p.failure != nil {
			unfinished[key] = p
			failure = p.failure
		}
	}
	w.purges.unfinished = unfinished
	return failure
}

// notePurge publishes the outcome of an attempt. Only a failure that will not pass by itself ends the wait of whoever has asked.
func (w *Writer) notePurge(p *purge, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.purges.left, p.key)
	if p.failure == nil {
		w.purged[p.key] = p.done()
	} else if objectstore.IsRefusal(p.failure) {
		w.purges.left[p.key] = strings.ReplaceAll(p.failure.Error(), "\n", "; ")
		p.due = time.Now().Add(restFactor * took)
	}
}

// carryOut removes all that it can under all prefixes. It marks the purge as done only if nothing is left, and no former prefix is unread.
func (w *Writer) carryOut(ctx context.Context, p *purge, formerErr error) error {
	if err := w.owner.MayDelete(ctx); err != nil {
		return err
	}
	for _, topics := range w.purges.formerTopics {
		p.include(topics)
	}
	p.hasOrphans = metadata.RestoreEpoch(w.Metadata.Image()) > 0
	w.Logger.Warn("purging deleted topics from all recovery points, as a request asks", "name", p.name, "topics", len(p.mark.Topics))
	errs := []error{p.clear(ctx, w.Bucket), formerErr}
	for prefix := range w.purges.formerTopics {
		if err := w.clearFormer(ctx, p, prefix); err != nil {
			errs = append(errs, fmt.Errorf("under the former prefix %q: %w", prefix, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return w.Bucket.put(ctx, p.key, backup.Compress(p.done()))
}

func (w *Writer) clearFormer(ctx context.Context, p *purge, prefix string) error {
	owned, err := w.former.OwnsFormer(ctx, prefix)
	if err != nil {
		return err
	}
	if !owned {
		return fmt.Errorf("%w: all copies are left, because another cluster has claimed the objects", objectstore.ErrRejected)
	}
	return p.clear(ctx, w.Bucket.under(prefix))
}

func (b Bucket) under(prefix string) Bucket {
	b.Prefix = prefix
	return b
}

// readFormerTopics reads the last point under each former prefix, once. Nothing expires there, so its topics can still be purged.
func (w *Writer) readFormerTopics(ctx context.Context) error {
	if w.former == nil {
		return nil
	}
	prefixes, failure := w.former.FormerPrefixes(ctx)
	for _, prefix := range prefixes {
		if _, read := w.purges.formerTopics[prefix]; read {
			continue
		}
		last, _, err := w.Bucket.under(prefix).newest(ctx, time.Time{})
		if err != nil {
			failure = fmt.Errorf("copies may be left under the former prefix %q: %w", prefix, err)
			continue
		}
		var topics []Topic
		if last != nil {
			for _, t := range slices.Concat(last.Topics, last.Deleted) {
				topics = append(topics, Topic{Name: t.Name, ID: t.ID, To: cmp.Or(t.To, last.Time)})
			}
		}
		w.mu.Lock()
		w.purges.formerTopics[prefix] = topics
		w.mu.Unlock()
	}
	return failure
}

// purgeRows returns the rows of report.Restorable for unfinished purges, and for the topics under former prefixes, which have no times to
// be restored from. The caller holds the mutex.
func (w *Writer) purgeRows(purged func(Topic) bool) (rows []report.RestorableTopic) {
	for _, topics := range w.purges.formerTopics {
		for _, t := range topics {
			if !purged(t) && !internaltopic.Is(t.Name) {
				rows = append(rows, report.RestorableTopic{Topic: t.Name, TopicID: t.ID.String()})
			}
		}
	}
	for name, askedMs := range w.Metadata.Image().Past(metadata.Purges) {
		if key := purgeKey(name, askedMs); !w.purged[key].Done {
			rows = append(rows, report.RestorableTopic{Topic: name, TopicID: uuid.Zero.String(), Failure: w.purges.left[key]})
		}
	}
	return rows
}
