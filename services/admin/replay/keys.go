package replay

import (
	"hash/crc32"
	"hash/fnv"

	"chancery.example/chancery.git/services/kafka/hash"
)

// Placement says to which partition a record goes: the one that it has, or the one that a family of producers picks for its key.
type Placement string

// The placements.
const (
	Keep       Placement = "keep"
	Java       Placement = "java"
	Librdkafka Placement = "librdkafka"
	Sarama     Placement = "sarama"
)

// hashes are the placements by key, the most common first.
func hashes() []Placement { return []Placement{Java, Librdkafka, Sarama} }

// partition places a record among n partitions. Records without a key stay together as they were.
func (p Placement) partition(key []byte, was int32, n int) int32 {
	switch {
	case p == Keep:
		return was
	case key == nil:
		return was % int32(n)
	case p == Librdkafka:
		return int32(crc32.ChecksumIEEE(key) % uint32(n))
	case p == Sarama:
		h := fnv.New32a()
		h.Write(key)
		partition := int32(h.Sum32()) % int32(n)
		return max(partition, -partition)
	}
	return hash.KeyPartition(key, n)
}

// Of returns the partition of a key, among n.
func (p Placement) Of(key []byte, n int) int32 { return p.partition(key, 0, n) }

// KeyCensus finds out which producers would have put keys where they are. The zero value has seen none.
type KeyCensus struct {
	Keys int64
	// strays counts the keys that each placement does not explain.
	strays map[Placement]int64
}

// Add notes a key that is in one of n partitions.
func (c *KeyCensus) Add(key []byte, partition int32, n int) {
	if len(key) == 0 { // librdkafka spreads empty keys at random.
		return
	}
	c.Keys++
	if c.strays == nil {
		c.strays = map[Placement]int64{}
	}
	for _, p := range hashes() {
		if p.partition(key, partition, n) != partition {
			c.strays[p]++
		}
	}
}

// Place returns the partition, among n, that Placement picks for a record that was in another.
func (c *KeyCensus) Place(key []byte, was int32, n int) int32 {
	p, _ := c.Placement()
	return p.partition(key, was, n)
}

// Placement returns the first placement that explains all keys. If there is none, it returns Java's and false.
func (c *KeyCensus) Placement() (Placement, bool) { return c.placementBut(0) }

func (c *KeyCensus) placementBut(strays int64) (Placement, bool) {
	for _, p := range hashes() {
		if c.strays[p] <= strays {
			return p, true
		}
	}
	return Java, false
}
