package metadata

import (
	"hash/maphash"
	"iter"
	"maps"
	"slices"
)

// shardCount is how many parts a shardMap has. With 100,000 entries a change copies about 400 of them.
const shardCount = 256

var shardSeed = maphash.MakeSeed()

// shardMap is an immutable map in parts, so that a new version shares the parts that did not change. The zero value is empty.
type shardMap[K comparable, V any] struct {
	shards *[shardCount]map[K]V
	size   int
}

func shardOf[K comparable](k K) uint8 { return uint8(maphash.Comparable(shardSeed, k)) }

// get returns the zero value for a missing key. No map stores that.
func (m shardMap[K, V]) get(k K) (v V) {
	if m.shards != nil {
		v = m.shards[shardOf(k)][k]
	}
	return v
}

// values returns the values in no order.
func (m shardMap[K, V]) values(yield func(V) bool) {
	m.all()(func(_ K, v V) bool { return yield(v) })
}

// all returns the entries in no order.
func (m shardMap[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for i := 0; m.shards != nil && i < shardCount; i++ {
			for k, v := range m.shards[i] {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// sortedKeys returns the keys in an order. As a method, its sort would be compiled for each key type in every package that uses an image.
func sortedKeys[K comparable, V any](m shardMap[K, V], compare func(a, b K) int) []K {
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
	owned [shardCount]bool
	// touched has the keys that were set or removed; their values may still equal the old ones.
	touched map[K]bool
}

func (e *shardMapEditor[K, V]) own(k K) map[K]V {
	if e.touched == nil {
		shards := new([shardCount]map[K]V)
		if e.shards != nil {
			*shards = *e.shards
		}
		e.shards = shards
		e.touched = map[K]bool{}
	}
	e.touched[k] = true
	i := shardOf(k)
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

// setEntry sets an entry of the map under a key, or with nil removes it. The map is copied first, and goes with its last entry.
func setEntry[K comparable, V any](e *shardMapEditor[K, map[string]V], k K, name string, value *V) {
	entries := e.get(k)
	if entries == nil || !e.touched[k] {
		entries = writable(entries)
		e.set(k, entries)
	}
	if value != nil {
		entries[name] = *value
		return
	}
	delete(entries, name)
	if len(entries) == 0 {
		e.remove(k)
	}
}

// sameEntries compares two maps. It takes constant time if they are one version, or differ in size.
func sameEntries[K, V comparable](a, b shardMap[K, V]) bool {
	if a.size != b.size || a.size == 0 || a.shards == b.shards {
		return a.size == b.size
	}
	return slices.EqualFunc(a.shards[:], b.shards[:], maps.Equal)
}
