package coldread

import "container/list"

// lru holds values in the order of their last use, and adds up their sizes. The zero value is empty.
type lru[K comparable, V any] struct {
	elements map[K]*list.Element
	// recent has the entries, most recently used first.
	recent list.List
	size   int64
}

type lruEntry[K comparable, V any] struct {
	key   K
	value V
	size  int64
}

// get counts as a use.
func (c *lru[K, V]) get(key K) (value V, ok bool) {
	e, ok := c.elements[key]
	if ok {
		c.recent.MoveToFront(e)
		value = e.Value.(lruEntry[K, V]).value
	}
	return value, ok
}

func (c *lru[K, V]) put(key K, value V, size int64) {
	if c.elements == nil {
		c.elements = map[K]*list.Element{}
	}
	c.remove(key)
	c.elements[key] = c.recent.PushFront(lruEntry[K, V]{key, value, size})
	c.size += size
}

func (c *lru[K, V]) remove(key K) (value V, ok bool) {
	e, ok := c.elements[key]
	if ok {
		entry := c.recent.Remove(e).(lruEntry[K, V])
		delete(c.elements, key)
		value, c.size = entry.value, c.size-entry.size
	}
	return value, ok
}

// oldest needs an entry.
func (c *lru[K, V]) oldest() K { return c.recent.Back().Value.(lruEntry[K, V]).key }
