package log

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.Format[[]segmentindex.AbortedTxn]{
		Encode: func(list []segmentindex.AbortedTxn) []byte { return segmentindex.EncodeAborted(list...) },
		Decode: func(data []byte) ([]segmentindex.AbortedTxn, error) { return parseAbortedTxns(data, 0) },
	}.Check(t, "transaction-index")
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
	l.losses.committedEnd.Store(300)
	l.segments = []*segment{{base: 100, size: 2000, aborted: []segmentindex.AbortedTxn{{ProducerID: 1, First: 102, Last: 103, LastStable: 104}}}}
	for want, got := range map[string][]byte{
		"1234\t\t   \t \t     \t\t\t\t\t   \t\t\t\t\t \t\t  \t\n":               purge.encode(),
		"300  \t    \t  \t    \t\t\t  \t\t\t\t     \t  \n":                      l.losses.encode(),
		"100 2000 1185630689\t\t\t\t  \t\t  \t\t\t\t \t \t    \t\t\t      \t\n": l.txnSums(),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
