package relay

import (
	"errors"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
)

const (
	// An object stays in memory for keepTime if there is room, and for holdTime even if new ones must be refused for it. Replicas
	// in sync read it within milliseconds.
	holdTime, keepTime = time.Second, 10 * time.Second
	// An object is remembered for knownTime, so that it is not loaded twice, unless there are more than maxKnown.
	knownTime = 10 * time.Minute
	maxKnown  = 1 << 16
)

var errEvicted = errors.New("the relay object is no longer in memory")

// cache accounts for the relay's memory, and holds the objects. It has no clock and no lock.
type cache struct {
	limitBytes, usedBytes int64
	entries               map[storage.RelayObject]*entry
	// held are the entries with data, and known are all; both have the oldest first.
	held, known []*entry
}

// entry is an object that is being loaded, is in memory, or was.
type entry struct {
	object storage.RelayObject
	// at is when it was added, and then when it settled.
	at time.Time
	// settled is closed once there is either data or err.
	settled chan struct{}
	data    []byte
	err     error
}

func newCache(limitBytes int64) cache {
	return cache{limitBytes: limitBytes, entries: map[storage.RelayObject]*entry{}}
}

// reserve takes memory, if need be from old objects, and reports whether there is enough.
func (c *cache) reserve(now time.Time, bytes int) bool {
	for c.usedBytes+int64(bytes) > c.limitBytes {
		if !c.evict(now.Add(-holdTime)) {
			return false
		}
	}
	c.usedBytes += int64(bytes)
	return true
}

func (c *cache) release(bytes int) { c.usedBytes -= int64(bytes) }

// add makes the entry of an object whose memory is reserved.
func (c *cache) add(now time.Time, object storage.RelayObject) *entry {
	e := &entry{object: object, at: now, settled: make(chan struct{})}
	c.entries[object] = e
	c.known = append(c.known, e)
	c.expire(now)
	return e
}

// settle gives an entry its data, unless there is an error.
func (c *cache) settle(now time.Time, e *entry, data []byte, err error) {
	e.at = now
	e.err = err
	if err == nil {
		e.data, c.held = data, append(c.held, e)
	} else {
		c.release(int(e.object.Bytes))
	}
	close(e.settled)
}

// evict drops the data of the oldest object, unless it is from after a time.
func (c *cache) evict(notAfter time.Time) bool {
	if len(c.held) == 0 || c.held[0].at.After(notAfter) {
		return false
	}
	e := c.held[0]
	c.held[0], c.held = nil, c.held[1:]
	e.data = nil
	e.err = errEvicted
	c.release(int(e.object.Bytes))
	return true
}

// expire drops what is too old.
func (c *cache) expire(now time.Time) {
	for c.evict(now.Add(-keepTime)) {
	}
	for len(c.known) > maxKnown || len(c.known) > 0 && now.Sub(c.known[0].at) > knownTime {
		delete(c.entries, c.known[0].object)
		c.known[0], c.known = nil, c.known[1:]
	}
}
