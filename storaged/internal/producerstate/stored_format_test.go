package producerstate

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.Format[Snapshot]{
		Sample: func(func(any)) Snapshot {
			p := &producer{id: 2, epoch: 3, lastTimestamp: 4, coordinatorEpoch: 5, txnStart: 6, n: 1}
			p.batches[0] = batchInfo{offsetDelta: 7, lastSequence: 8, lastOffset: 9}
			return Snapshot{p}
		},
		Encode: Snapshot.Encode,
		Decode: ParseSnapshot,
	}.Check(t, "producer-snapshot")
}
