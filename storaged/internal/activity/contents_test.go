package activity

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func TestDigestsAreOfWhatACommittedReaderGets(t *testing.T) {
	var data []byte
	add := func(offset int64, batch []byte) {
		recordbatch.Header(batch).SetBaseOffset(offset)
		data = append(data, batch...)
	}
	for i, end := range []recordbatch.ControlType{recordbatch.Commit, recordbatch.Abort, recordbatch.Commit} {
		o := recordbatch.NewOptions()
		o.ProducerID = 7
		o.ProducerEpoch = 0
		o.BaseSequence = 0
		o.Transactional = true
		b := recordbatch.NewBuilder(nil, o)
		b.Append(1, []byte("key"), []byte{})
		b.Append(1, []byte("key"), nil)
		batch, _ := b.Build() // only codecs fail, and there is none
		add(int64(3*i), batch)
		add(int64(3*i+2), recordbatch.MarkerBatch(7, 0, recordbatch.EndTxnMarker{Type: end}, 1))
	}
	row := report.ReplicaContents{NextOffset: 1}
	err := addDigests(&row, data, []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 3}}, recordbatch.NewCodecs())
	var offsets, tombstones []int64
	for b := range slices.Chunk(row.Digests, report.DigestBytes) {
		d := report.DigestOf(b)
		offsets = append(offsets, d.Offset)
		if d.Value == [8]byte{} {
			tombstones = append(tombstones, d.Offset)
		}
	}
	if err != nil || row.NextOffset != 9 || !slices.Equal(offsets, []int64{1, 6, 7}) || !slices.Equal(tombstones, []int64{1, 7}) {
		t.Errorf("got %v with the tombstones %v up to %d, and %v; want [1 6 7] with [1 7] up to 9",
			offsets, tombstones, row.NextOffset, err)
	}
}
