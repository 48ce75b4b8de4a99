package membership

import (
	"encoding/binary"
	"maps"
	"slices"
	"unicode/utf16"

	"github.com/zeebo/xxh3"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// topicHashVersion is the first byte of the input of a topic's hash.
const topicHashVersion byte = 0

// Hashes returns what topics look like to groups as numbers, as Kafka computes them, and remembers them. It belongs to one
// goroutine.
type Hashes struct{ known map[string]knownHash }

type knownHash struct {
	topic *metadata.Topic
	hash  uint64
}

// NewHashes knows nothing yet.
func NewHashes() *Hashes { return &Hashes{known: map[string]knownHash{}} }

// Of is the hash of all topics that exist, of those named. The names are sorted.
func (h *Hashes) Of(image metadata.Reader, names []string) int64 {
	var b []byte
	for _, name := range names {
		t := metadata.ReadableTopic(image, name)
		if t == nil {
			delete(h.known, name)
			continue
		}
		k, ok := h.known[name]
		if !ok || k.topic != t {
			k = knownHash{topic: t, hash: topicHash(image, t)}
			h.known[name] = k
		}
		b = binary.LittleEndian.AppendUint64(b, k.hash)
	}
	if len(b) == 0 {
		return 0
	}
	return int64(xxh3.Hash(b))
}

// Prune forgets the topics that have gone or changed. Of notices that only while a group names them.
func (h *Hashes) Prune(image metadata.Reader) {
	maps.DeleteFunc(h.known, func(name string, k knownHash) bool { return metadata.ReadableTopic(image, name) != k.topic })
}

// topicHash covers the id, the name, the number of partitions and the racks of their replicas.
func topicHash(image metadata.Reader, t *metadata.Topic) uint64 {
	b := []byte{topicHashVersion}
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[8:]))
	b = appendText(b, t.Name)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(t.Partitions)))
	for i, p := range t.Partitions {
		b = binary.LittleEndian.AppendUint32(b, uint32(i))
		for _, rack := range racksOf(image, p) {
			b = binary.LittleEndian.AppendUint32(b, uint32(len(utf16.Encode([]rune(rack)))))
			b = appendText(b, rack)
		}
	}
	return xxh3.Hash(b)
}

// appendText appends a text as UTF-16 and then its length in UTF-16 units.
func appendText(b []byte, s string) []byte {
	units := utf16.Encode([]rune(s))
	for _, u := range units {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(units)))
}

func racksOf(image metadata.Reader, p *metadata.Partition) []string {
	var racks []string
	for _, id := range p.Replicas {
		if b := image.Broker(id); b != nil && b.Rack != nil {
			racks = append(racks, *b.Rack)
		}
	}
	slices.Sort(racks)
	return racks
}

// IDs are the ids of the topics that exist, of those named.
func IDs(image metadata.Reader, names []string) map[uuid.UUID]struct{} {
	ids := make(map[uuid.UUID]struct{}, len(names))
	for _, name := range names {
		if t := metadata.ReadableTopic(image, name); t != nil {
			ids[t.ID] = struct{}{}
		}
	}
	return ids
}
