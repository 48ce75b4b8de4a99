package metadata

import (
	"hash/maphash"
	"iter"
	"maps"
	"slices"
)

// shardCount is how many parts a shardMap has. With 100,000 entries a change copies about 400 of them.
const shardCount = 256

// shardMap is an immutable map in parts, so that a new version shares the parts that did not change.
type shardMap[K comparable, V any] struct {
	seed   maphash.Seed
	shards *[shardCount]map[K]V
	size   int
}

func newShardMap[K comparable, V any](seed maphash.Seed) shardMap[K, V] {
	return shardMap[K, V]{seed: seed, shards: new([shardCount]map[K]V)}
}

func (m shardMap[K, V]) shard(k K) uint8 { return uint8(maphash.Comparable(m.seed, k)) }

func (m shardMap[K, V]) get(k K) (V, bool) {
	v, ok := m.shards[m.shard(k)][k]
	return v, ok
}

// all returns the entries in no order.
func (m shardMap[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, shard := range m.shards {
			for k, v := range shard {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// sortedKeys returns the keys in an order.
func (m shardMap[K, V]) sortedKeys(compare func(a, b K) int) []K {
	keys := make([]K, 0, m.size)
	for k := range m.all() {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, compare)
	return keys
}

// writable returns a copy of a map that is never nil.
func writable[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	return maps.Clone(m)
}

// shardMapEditor builds the next version of a shardMap. It copies a part on first write and owns it from then on.
type shardMapEditor[K comparable, V any] struct {
	shardMap[K, V]
	changed bool
	owned   [shardCount]bool
}

func (e *shardMapEditor[K, V]) own(k K) map[K]V {
	if !e.changed {
		shards := *e.shards
		e.shards = &shards
		e.changed = true
	}
	i := e.shard(k)
	if !e.owned[i] {
		e.owned[i] = true
		e.shards[i] = writable(e.shards[i])
	}
	return e.shards[i]
}

func (e *shardMapEditor[K, V]) set(k K, v V) {
	shard := e.own(k)
	before := len(shard)
	shard[k] = v
	e.size += len(shard) - before
}

func (e *shardMapEditor[K, V]) remove(k K) {
	shard := e.own(k)
	before := len(shard)
	delete(shard, k)
	e.size += len(shard) - before
}
