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

func TestStoredNames(t *testing.T) {
	for want, got := range map[string]string{
		"leader-epoch-copy":  epochCopyName,
		"history-wanted":     historyMarkerName,
		"replica-lost":       lostMarkerName,
		"records-lost":       lostAllMarkerName,
		"purged-offset":      purgedName,
		"txnindex-checksums": txnSumsName,
	} {
		if got != want {
			t.Errorf("got %q, want %q, which releases have stored", got, want)
		}
	}
}

// The blanks at the end of each text are its checksum.
func TestStoredTexts(t *testing.T) {
	purge := &Purge{Below: 1234}
	l := &Log{}
	l.segments = []*segment{{base: 100, size: 2000, aborted: []AbortedTxn{{ProducerID: 1, First: 102, Last: 103, LastStable: 104}}}}
	for want, got := range map[string][]byte{
		"1234\t\t   \t \t     \t\t\t\t\t   \t\t\t\t\t \t\t  \t\n":               purge.encode(),
		"100 2000 1185630689\t\t\t\t  \t\t  \t\t\t\t \t \t    \t\t\t      \t\n": l.txnSums(),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
