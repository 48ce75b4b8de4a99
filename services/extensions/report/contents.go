package report

import "encoding/binary"

// Contents has a row for each replica of one partition, with a part of what it would give a read_committed consumer. It uses Read and
// one of Topics, and needs Read on that topic.
const Contents Kind[ContentsQuery, ReplicaContents] = "replica-contents"

// ReplicaRead selects a partition, and the offset from which to read on each node. The other nodes give only their offsets.
type ReplicaRead struct {
	Partition int32           `json:"partition"`
	From      map[int32]int64 `json:"from,omitempty"`
}

// ReplicaContents is one replica's answer.
type ReplicaContents struct {
	TopicPartition
	Node             int32 `json:"node"`
	StartOffset      int64 `json:"start_offset"`
	LocalStartOffset int64 `json:"local_start_offset"`
	// RetainedOffset is where the records begin that retention cannot have deleted on any replica. Only a node that reads nothing sets it.
	RetainedOffset int64 `json:"retained_offset"`
	StableOffset   int64 `json:"stable_offset"`
	HighWatermark  int64 `json:"high_watermark"`
	// Compacted means that the log is compacted, or once was.
	Compacted bool `json:"compacted"`
	// Digests has DigestBytes for each record before NextOffset.
	Digests    []byte `json:"digests,omitempty"`
	NextOffset int64  `json:"next_offset"`
	Error      string `json:"error,omitempty"`
}

// DigestBytes is the size of an encoded Digest.
const DigestBytes = 32

// Digest stands for a record. Key and Value are hashes, or zero for null.
type Digest struct {
	Offset int64
	Key    [16]byte
	Value  [8]byte
}

// AppendTo encodes the digest.
func (d Digest) AppendTo(b []byte) []byte {
	return append(append(binary.BigEndian.AppendUint64(b, uint64(d.Offset)), d.Key[:]...), d.Value[:]...)
}

// DigestOf decodes DigestBytes.
func DigestOf(b []byte) Digest {
	return Digest{Offset: int64(binary.BigEndian.Uint64(b)), Key: [16]byte(b[8:]), Value: [8]byte(b[24:])}
}
