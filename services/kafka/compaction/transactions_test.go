package compaction

import (
	"errors"
	"testing"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// Without its entry, an aborted value would replace a committed one.
func TestAbortThatTheIndexLacksStopsThePass(t *testing.T) {
	o := recordbatch.NewOptions()
	o.ProducerID = 7
	o.ProducerEpoch = 0
	o.BaseSequence = 0
	o.Transactional = true
	b := recordbatch.NewBuilder(nil, o)
	b.Append(1, []byte("k"), []byte("v"))
	data, _ := b.Build()
	marker := recordbatch.MarkerBatch(7, 0, recordbatch.EndTxnMarker{Type: recordbatch.Abort}, 1)
	recordbatch.Header(marker).SetBaseOffset(1)
	errUnlisted := errors.New("unlisted")
	for want, index := range map[error][]segmentindex.AbortedTxn{errUnlisted: nil, nil: {{ProducerID: 7, Last: 1}}} {
		txns := newTransactions(func(int64) error { return errUnlisted })
		txns.expect(index)
		txns.data(data)
		if _, _, err := txns.marker(marker); !errors.Is(err, want) {
			t.Errorf("with the index %v: got %v, want %v", index, err, want)
		}
	}
}
