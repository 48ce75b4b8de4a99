package coldread

import (
	"cmp"
	"container/list"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// blockKey names a block of a segment.
type blockKey struct {
	segment uuid.UUID
	index   int32
}

// memory is a size-bounded block cache; in-flight blocks count towards the limit. It is not safe for concurrent use: the
// reader's lock guards it.
type memory struct {
	capacity int64
	kept     int64
	inFlight int64
	blocks   map[blockKey]*list.Element
	// Each block is in one list, most recent first. passed are those that a reader has moved beyond, current those in which one has
	// stopped, and unread those only prefetched. They are evicted in that order, after those whose reader has not come back.
	passed, current, unread *list.List
	// evicted is notified of each block that goes, while its bytes are still there.
	evicted func(b *block)
}

type block struct {
	key blockKey
	// data carries the reference owned by the block's holder.
	data   mem.Buffer
	crc    uint32
	unread bool
	// in is the block's list, and used when it got there.
	in   *list.List
	used time.Time
}

// readerTimeout is how long after its last read a reader is still expected back.
const readerTimeout = 2 * time.Minute

// capacityPerBlock bounds the number of blocks. Tiny segments would otherwise take more memory for their entries than for their bytes,
// and make forget slow.
const capacityPerBlock = 16 << 10

func newMemory(capacity int64, evicted func(*block)) *memory {
	return &memory{
		capacity: capacity, blocks: make(map[blockKey]*list.Element), passed: list.New(), current: list.New(), unread: list.New(), evicted: evicted,
	}
}

// get finds a block that somebody wants to read, and returns a reference to it.
func (m *memory) get(key blockKey) (mem.Buffer, bool) {
	e, ok := m.blocks[key]
	if !ok {
		return nil, false
	}
	b := e.Value.(*block)
	b.unread = false
	m.move(b, m.current)
	b.data.Ref()
	return b.data, true
}

// pass notes that a reader has moved on to another block.
func (m *memory) pass(key blockKey) {
	if e, ok := m.blocks[key]; ok {
		m.move(e.Value.(*block), m.passed)
	}
}

func (m *memory) move(b *block, to *list.List) {
	if b.in != nil {
		b.in.Remove(m.blocks[b.key])
	}
	b.in, b.used, m.blocks[b.key] = to, time.Now(), to.PushFront(b)
}

// victim returns the block to evict next.
func (m *memory) victim() *list.Element {
	for _, e := range [...]*list.Element{m.current.Back(), m.unread.Back()} {
		if e != nil && time.Since(e.Value.(*block).used) > readerTimeout {
			return e
		}
	}
	return cmp.Or(m.passed.Back(), m.current.Back(), m.unread.Back())
}

// has reports whether a block is there, without being an interest in it.
func (m *memory) has(key blockKey) bool {
	_, ok := m.blocks[key]
	return ok
}

// reserve makes room for bytes that are about to be read; false if in-flight reads already use too much.
func (m *memory) reserve(bytes int64) bool {
	if m.inFlight+bytes > m.capacity {
		return false
	}
	for m.kept+m.inFlight+bytes > m.capacity || int64(len(m.blocks))*capacityPerBlock > m.capacity {
		m.remove(m.victim(), true)
	}
	m.inFlight += bytes
	return true
}

// keep turns a reservation into a cached block and takes ownership of its reference.
func (m *memory) keep(b *block) {
	m.inFlight -= int64(b.data.Len())
	m.kept += int64(b.data.Len())
	if b.unread {
		m.move(b, m.unread)
	} else {
		m.move(b, m.current)
	}
}

// cancel releases what was reserved.
func (m *memory) cancel(bytes int64) { m.inFlight -= bytes }

func (m *memory) remove(e *list.Element, tell bool) {
	b := e.Value.(*block)
	b.in.Remove(e)
	delete(m.blocks, b.key)
	m.kept -= int64(b.data.Len())
	if tell {
		m.evicted(b)
	}
	b.data.Free()
}

// forget drops the blocks of a segment.
func (m *memory) forget(segment uuid.UUID) {
	for key, e := range m.blocks {
		if key.segment == segment {
			m.remove(e, false)
		}
	}
}
