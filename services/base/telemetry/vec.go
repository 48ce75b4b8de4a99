package telemetry

import (
	"maps"
	"sync"
)

// Vec holds counters or histograms by label values that are not known in advance. The zero value is ready for use, and safe
// for concurrent use if V is.
type Vec[K comparable, V any] struct {
	// New creates the value of a new key; nil means V's zero value.
	New func() *V

	mu     sync.Mutex
	values map[K]*V
}

// Of returns the value of a key, and creates it on first use.
func (v *Vec[K, V]) Of(key K) *V {
	v.mu.Lock()
	defer v.mu.Unlock()
	if value := v.values[key]; value != nil {
		return value
	}
	if v.values == nil {
		v.values = map[K]*V{}
	}
	if v.New != nil {
		v.values[key] = v.New()
	} else {
		v.values[key] = new(V)
	}
	return v.values[key]
}

// All returns the current keys and their values.
func (v *Vec[K, V]) All() map[K]*V {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.values)
}

// Keep drops the keys that are no longer wanted, such as those of deleted topics.
func (v *Vec[K, V]) Keep(wanted func(K) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.values, func(key K, _ *V) bool { return !wanted(key) })
}
