package compaction

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"math/bits"
)

// slotBytes is the memory that a key takes: 16 bytes of hash and its offset, as in Kafka.
const slotBytes = 24

// offsetMap maps each key to its latest offset in bounded memory, storing only 128 bits of the key's SHA-256. A collision would
// lose one of the keys, but is infeasible by accident or by design.
type offsetMap struct {
	slots []slot
	n     int
	// most is the map's capacity in keys; beyond it, probing gets slow.
	most int
	// latest is the offset up to which the map covers all keys.
	latest int64
}

type keyHash struct{ high, low uint64 }

func hashKey(key []byte) keyHash {
	sum := sha256.Sum256(key)
	return keyHash{binary.LittleEndian.Uint64(sum[:8]), binary.LittleEndian.Uint64(sum[8:16])}
}

type slot struct {
	key keyHash
	// next is the key's offset + 1; 0 for an empty slot.
	next int64
}

// newOffsetMap creates a map within a memory limit, smaller if fewer keys are possible.
func newOffsetMap(memoryBytes int64, loadFactor float64, keys int64) *offsetMap {
	slots := max(2, min(memoryBytes, math.MaxInt32)/slotBytes) // As in Kafka, a thread uses at most 2 GiB.
	if loadFactor > 0 && float64(keys+1)/loadFactor < float64(slots) {
		slots = max(2, int64(float64(keys+1)/loadFactor)+1)
	}
	m := &offsetMap{slots: make([]slot, slots), latest: -1}
	m.most = min(max(1, int(float64(slots)*loadFactor)), int(slots)-1)
	return m
}

// find returns the slot of a key: its own, or the empty one where it belongs.
func (m *offsetMap) find(key keyHash) *slot {
	at, _ := bits.Mul64(key.high, uint64(len(m.slots)))
	for {
		s := &m.slots[at]
		if s.next == 0 {
			s.key = key
			return s
		}
		if s.key == key {
			return s
		}
		at++
		if at == uint64(len(m.slots)) {
			at = 0
		}
	}
}

// put records a key's offset. It returns false and stores nothing if the key is new and the map is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	_, ok := m.swap(hashKey(key), offset)
	return ok
}

// swap is put for a hashed key. It also returns the key's previous offset; -1 for none.
func (m *offsetMap) swap(key keyHash, offset int64) (previous int64, ok bool) {
	s := m.find(key)
	if s.next == 0 {
		if m.n >= m.most {
			return -1, false
		}
		m.n++
	}
	previous = s.next - 1
	s.next = offset + 1
	m.latest = offset
	return previous, true
}

func (m *offsetMap) reset() {
	clear(m.slots)
	m.n = 0
	m.latest = -1
}

// get returns a key's newest offset; -1 when there is none.
func (m *offsetMap) get(key []byte) int64 { return m.find(hashKey(key)).next - 1 }

// utilization is how much of the map is in use.
func (m *offsetMap) utilization() float64 { return float64(m.n) / float64(len(m.slots)) }
