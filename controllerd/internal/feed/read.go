package feed

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"

	"chancery.example/chancery.git/controllerd/internal/metalog"
)

// Read returns a few batches from an offset, and the matching state. It returns false if the batches are gone, or the one before
// them is not of lastEpoch.
func (f *Feed) Read(from int64, lastEpoch int32) ([]metalog.Batch, State, bool, error) {
	frames, state, ok := f.after(from)
	if !ok || f.epochBefore(from) != lastEpoch {
		return nil, state, false, nil
	}
	batches := make([]metalog.Batch, 0, len(frames))
	for _, frame := range frames {
		var m controllerv1.FollowMetadataResponse
		if err := proto.Unmarshal(frame.full, &m); err != nil {
			return nil, state, false, fmt.Errorf("batch at offset %d: %w", frame.base, err)
		}
		b := m.GetBatch()
		batches = append(batches, metalog.Batch{
			BaseOffset: b.GetBaseOffset(), Epoch: b.GetEpoch(), TimestampMs: b.GetTimestampMs(), Records: b.GetRecords(),
		})
	}
	return batches, state, true, nil
}

// epochBefore returns the epoch of the batch before an offset.
func (f *Feed) epochBefore(offset int64) int32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := f.findLocked(offset); i > 0 {
		return f.ring[i-1].epoch
	}
	return f.startEpoch
}
