package kafkaadmin

import (
	"context"
	"errors"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

// Measure fills in the offsets and sizes of topics and their partitions. What is offline, or what the user may not see (sizes
// need Describe on the cluster), stays nil. It returns a sentence for each part of the cluster that should have answered, and has not.
func (a *Admin) Measure(ctx context.Context, topics []Topic) (missing []string) {
	local, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	partitions := partitionsOf(topics)
	var sizes map[replicaKey]int64
	var wg sync.WaitGroup
	wg.Go(func() { sizes = a.replicaSizes(local, partitions) })
	bounds, _ := a.Bounds(local, partitions, ReadUncommitted)
	wg.Wait()
	remote, missing := a.RemoteParts(ctx, topics)
	silent := 0
	for i := range topics {
		t := &topics[i]
		t.Records = new(int64)
		t.SizeBytes = new(int64)
		t.RemoteBytes = new(int64)
		t.RemoteUnknown = false
		for j := range t.Partitions {
			p := &t.Partitions[j]
			p.StartOffset, p.EndOffset = lookup(bounds.Start, p.key()), lookup(bounds.End, p.key())
			p.SizeBytes = localSize(sizes, p)
			part, isTiered := remote[p.key()]
			p.RemoteBytes = part.Bytes
			p.RemoteUnknown = isTiered && part.Bytes == nil
			p.RemoteCompaction = part.Compaction
			t.Records = sum(t.Records, sum(p.EndOffset, new(-deref(p.StartOffset))))
			t.SizeBytes = sum(t.SizeBytes, p.SizeBytes)
			t.RemoteBytes = sum(t.RemoteBytes, p.RemoteBytes)
			t.RemoteUnknown = t.RemoteUnknown || p.RemoteUnknown
			if p.Leader >= 0 && p.EndOffset == nil { // The metadata shows a silent leader as healthy until it is fenced.
				silent++
			}
		}
	}
	if silent > 0 {
		missing = append(missing, "the offsets of "+phrase.Count(silent, "partition")+" did not arrive in time")
	}
	return missing
}

// RemotePart is what the remote tier has of a partition. Bytes is nil if that is unknown.
type RemotePart struct {
	Bytes      *int64
	Compaction report.RemoteCompaction
}

// RemoteParts covers each partition that Chancery tiers. Kafka's protocol has no such figures.
func (a *Admin) RemoteParts(ctx context.Context, topics []Topic) (parts map[TopicPartition]RemotePart, missing []string) {
	const maxNamed = 1000 // for the size of the request
	if len(topics) == 0 {
		return nil, nil
	}
	var q report.TopicsQuery
	if len(topics) <= maxNamed {
		q.Topics = TopicNames(topics)
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	result, err := report.Tiering.Get(ctx, a.client, q)
	if err != nil && !errors.Is(err, report.ErrUnsupported) && !Unsupported(err) {
		return nil, []string{"the sizes in the remote tier are unknown: " + err.Error()}
	}
	parts = remotePartsOf(topics, result.Rows)
	if len(parts) == 0 { // Tiering has nothing to say about these topics.
		return nil, nil
	}
	if len(result.Missing) > 0 {
		return parts, result.Missing
	}
	for _, part := range parts {
		if part.Bytes == nil {
			return parts, []string{"tiering has not yet measured some partitions"}
		}
	}
	return parts, nil
}

// remotePartsOf joins by the topics' ids, because a deleted topic keeps its rows for as long as it takes space.
func remotePartsOf(topics []Topic, rows []report.TierState) map[TopicPartition]RemotePart {
	ids := lists.Index(topics, func(t Topic) (string, string) { return t.Name, t.ID })
	parts := map[TopicPartition]RemotePart{}
	for _, s := range rows {
		if id, isWanted := ids[s.Topic]; isWanted && !s.Deleted && s.TopicID == id {
			parts[TopicPartition(s.TopicPartition)] = RemotePart{known(s.RemoteBytes), s.Compaction}
		}
	}
	return parts
}

// LocalSizes returns only Topic.SizeBytes, by name. The error says why some are nil, unless their partitions are offline.
func (a *Admin) LocalSizes(ctx context.Context, topics []Topic) (map[string]*int64, error) {
	if len(topics) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	dirs, err := a.logDirs(ctx, setOf(partitionsOf(topics)))
	sizes := sizesOf(dirs)
	return lists.Index(topics, func(t Topic) (string, *int64) {
		total := new(int64)
		for _, p := range t.Partitions {
			total = sum(total, localSize(sizes, &p))
		}
		return t.Name, total
	}), err
}

// localSize returns the size of a partition's largest replica, or nil unless its leader has answered. The leader's own may be far less
// than the disks hold, since a new replica skips what is in the remote tier.
func localSize(sizes map[replicaKey]int64, p *Partition) *int64 {
	size := lookup(sizes, replicaKey{p.key(), p.Leader})
	if size == nil {
		return nil
	}
	for _, node := range p.Replicas {
		*size = max(*size, sizes[replicaKey{p.key(), node}])
	}
	return size
}

// OfflineNote says why the figures of topics with offline partitions are unknown; it has no sentence if there are none.
func OfflineNote(topics []Topic) []string {
	offline := lists.Sum(topics, func(t Topic) int { return t.Offline })
	if offline == 0 {
		return nil
	}
	return []string{"there is no leader for " + phrase.Count(offline, "partition")}
}

// UnknownLagNote says why a lag is unknown; it has no sentence if none is.
func UnknownLagNote(isUnknown bool) []string {
	if !isUnknown {
		return nil
	}
	return []string{"some lag is unknown, because the leader of a partition is down or does not answer"}
}

// LacksLag reports whether the lag is unknown in a partition in which the group has a position.
func (g *Group) LacksLag() bool {
	return slices.ContainsFunc(g.Offsets, func(o GroupOffset) bool { return o.hasPosition() && o.Lag == nil })
}
