package registry

import (
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// The newest records show the ids of a topic whose subjects are not named after it. These bound how many are read.
const (
	sampledPartitions = 4
	sampledOffsets    = 100
)

// Collisions implements reportrpc.SchemaRegistries.
func (r *Registry) Collisions(ctx context.Context, origin, holder string, reader tenant.Prefix) ([]int32, error) {
	owner := tenant.PrefixOf(origin)
	owners, err := r.caughtUp(ctx, owner)
	if err != nil {
		return nil, err
	}
	readers, err := r.caughtUp(ctx, reader)
	if err != nil {
		return nil, err
	}
	// Only one state is locked at a time: two comparisons in opposite directions would otherwise wait for each other's writer.
	var all, common []int32
	readers.use(func(r *reading) { all = r.IDs() })
	owners.use(func(r *reading) { common = among(r.IDs(), all) })
	if len(common) == 0 {
		return nil, nil
	}
	ids := owners.sampleIDs(ctx, holder)
	var meanings map[int32]string
	owners.use(func(r *reading) {
		name := owner.Cut(origin)
		ids = append(ids, r.IDsOf(func(topic string) bool { return topic == name })[name]...)
		meanings = r.Meanings(among(ids, common))
	})
	readers.use(func(r *reading) { ids = r.Contradicts(meanings) })
	return ids, nil
}

// Contradicts implements reportrpc.SchemaRegistries.
func (r *Registry) Contradicts(ctx context.Context, reader tenant.Prefix, meanings map[int32]string) (ids []int32, _ error) {
	l, err := r.caughtUp(ctx, reader)
	if err == nil {
		l.use(func(r *reading) { ids = r.Contradicts(meanings) })
	}
	return ids, err
}

func (r *Registry) caughtUp(ctx context.Context, p tenant.Prefix) (*log, error) {
	l := r.logOf(p)
	if err := l.catchUp(ctx, callTimeout); err != nil {
		return nil, fmt.Errorf("topic %s is not available: %w", l.topic, err)
	}
	return l, nil
}

// among removes the ids that a sorted list lacks.
func among(ids, sorted []int32) []int32 {
	return slices.DeleteFunc(ids, func(id int32) bool {
		_, found := slices.BinarySearch(sorted, id)
		return !found
	})
}

// sampleIDs adds to what the subjects tell, so it passes over a partition that cannot be read.
func (l *log) sampleIDs(ctx context.Context, name string) (ids []int32) {
	topic := l.deps.Image().TopicByName(name)
	if topic == nil {
		return nil
	}
	for i := range min(len(topic.Partitions), sampledPartitions) {
		at := position{topicID: topic.ID, partition: int32(i), epoch: topic.Partitions[i].LeaderEpoch}
		start, startErr := l.listOffset(ctx, at, earliest)
		end, endErr := l.listOffset(ctx, at, latest)
		if startErr != nil || endErr != nil || start == end {
			continue
		}
		at.next = max(start, end-sampledOffsets)
		_, _ = l.fetch(ctx, at, func(_ int64, r rules.Record) {
			for _, data := range [][]byte{r.Key, r.Value} {
				if id, _, err := schema.Unframe(data, nil); err == nil {
					ids = append(ids, id.Number)
				}
			}
		})
	}
	return ids
}
