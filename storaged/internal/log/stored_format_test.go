package log

import (
	"os"
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.Format[[]AbortedTxn]{
		Encode: encodeAborted,
		Decode: func(data []byte) ([]AbortedTxn, error) { return parseAbortedTxns(data, 0) },
	}.Check(t, "transaction-index")

	golden.Format[[]*producer]{
		Sample: func(func(any)) []*producer {
			p := &producer{id: 2, epoch: 3, lastTimestamp: 4, coordinatorEpoch: 5, txnStart: 6, n: 1}
			p.batches[0] = batchInfo{offsetDelta: 7, lastSequence: 8, lastOffset: 9}
			return []*producer{p}
		},
		Encode: func(list []*producer) []byte {
			file, _ := os.CreateTemp(t.TempDir(), "")
			defer file.Close()
			writeSnapshot(file, list, func(b []byte, list []*producer) []byte { return appendSnapshotEntries(b, list, nil) })
			data, _ := os.ReadFile(file.Name())
			return data
		},
		Decode: parseSnapshot,
	}.Check(t, "producer-snapshot")
}
