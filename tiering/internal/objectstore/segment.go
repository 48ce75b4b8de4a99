package objectstore

import (
	"io"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// BlockBytes is the size of the blocks whose checksums a storage node sends with a segment.
const BlockBytes = storage.BlockBytes

// SegmentMetadata describes a remote segment, as the records of __remote_log_metadata do. A manager takes all it needs
// from here, so that a read needs no other request.
type SegmentMetadata struct {
	TopicID uuid.UUID
	// Topic is the topic's name when the segment was copied. It is informational: keys are built from the topic id.
	Topic     string
	Partition int32
	// ID is the segment's own id. Each attempt to copy a segment gets a new one.
	ID uuid.UUID
	// BaseOffset and EndOffset are the offsets of the first and of the last record.
	BaseOffset int64
	EndOffset  int64
	// MaxTimestampMs is the largest timestamp in the segment.
	MaxTimestampMs int64
	// SizeBytes is the length of the log file.
	SizeBytes int64
	// LeaderEpochs are the epochs of the segment, each with where it begins; the first begins at or before BaseOffset.
	// The last may begin right behind EndOffset.
	LeaderEpochs []kafka.EpochStart
	// TxnIndexEmpty means that no aborted transaction ends in the segment, which saves reading its index.
	TxnIndexEmpty bool
	// Custom is what CopyLogSegmentData returned; nil while the copy is not finished.
	Custom []byte
}

// LastLeaderEpoch returns the last of the segment's epochs, or -1 when none is known.
func (m *SegmentMetadata) LastLeaderEpoch() int32 {
	if len(m.LeaderEpochs) == 0 {
		return -1
	}
	return m.LeaderEpochs[len(m.LeaderEpochs)-1].Epoch
}

// SegmentData is a closed segment with its indexes, to be copied.
type SegmentData struct {
	// Log is the log file, of SizeBytes. A manager may read it from several goroutines, and again when it retries.
	Log io.ReaderAt
	// CRC32C is the checksum of the log file that was computed where the segment was closed. The copy fails with ErrCorrupt
	// when the data from Log does not match, so that a disk's bit rot is not copied. HasCRC is set if it is known.
	CRC32C uint32
	HasCRC bool
	// Indexes are the files beside the log. SegmentCRC is ignored. With BlockCRCs the manager reads the log only once, to
	// upload it, and Log must fail rather than return a block that does not match.
	Indexes Indexes
}

// Indexes are a segment's auxiliary files, each in the format of the Kafka file of that name.
type Indexes struct {
	// Offset is the .index file: 8 bytes per entry, the offset relative to the base offset and the position.
	Offset []byte
	// Time is the .timeindex file: 12 bytes per entry, the timestamp and the offset relative to the base offset.
	Time []byte
	// ProducerSnapshot is the .snapshot file at the segment's end; empty when there is none.
	ProducerSnapshot []byte
	// Transaction is the .txnindex file: 34 bytes per entry; empty when no transaction was aborted.
	Transaction []byte
	// LeaderEpochs are the partition's epochs up to the segment's end.
	LeaderEpochs []kafka.EpochStart
	// BlockCRCs are the CRC-32C of each block of BlockBytes of the log.
	BlockCRCs []uint32
	// SegmentCRC is the CRC-32C of the log.
	SegmentCRC uint32
	// OffsetCount is how many offsets the segment spans, also behind its last batch; 0 in objects from before release 1.0.
	OffsetCount uint32
	// Stamp is set if a round of compaction has written the segment.
	Stamp remotelog.Stamp
}
