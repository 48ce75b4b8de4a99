package inspect

import (
	"math"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// sampleRounds is how many rounds the sample takes to reach each segment of a long partition, if its bytes allow that.
	sampleRounds = 64
	// bytesPerIndexByte follows from 20 bytes of indexes for each index.interval.bytes (4,096).
	bytesPerIndexByte = 200
)

// Sample chooses the blocks that a round reads. It depends only on the round's number and the segments' ids, so a restart does not
// set it back. The zero value chooses nothing.
type Sample struct {
	round uint64
	// Each segment has its turn once in stride rounds.
	stride uint64
}

// NewSample returns a sample of some segments that reads at most about so many bytes, on average.
func NewSample(round uint64, of remotestate.Total, maxBytes float64) Sample {
	if maxBytes <= 0 || of.Segments == 0 {
		return Sample{}
	}
	ofAll := min(of.Bytes, of.Segments*objectstore.BlockBytes) + of.Bytes/bytesPerIndexByte
	stride := max(float64(min(of.Segments, sampleRounds)), math.Ceil(float64(ofAll)/maxBytes))
	return Sample{round: round, stride: uint64(min(stride, math.MaxUint32))}
}

// turn counts a segment's turns; false if this round is not one.
func (s Sample) turn(id uuid.UUID) (uint64, bool) {
	if s.stride == 0 {
		return 0, false
	}
	position := uint64(segmentobject.Checksum(id[:])) + s.round
	return position / s.stride, position%s.stride == 0
}

// block returns the block to read of a segment, which is the next one with each turn.
func (s Sample) block(e *remotestate.Entry) (Part, bool) {
	turn, ok := s.turn(e.ID)
	return Part(turn % uint64(max(1, segmentobject.Blocks(int64(e.SizeBytes))))), ok
}
