package kafkaadmin

import (
	"math"
	"testing"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func TestTimestampsInTheWrongUnitAreShownAsTheyAre(t *testing.T) {
	for _, want := range []int64{-1, 1772375400000, MaxTimestampMs + 1, 1772375400000_000, 1772375400000_000_000, math.MaxInt64} {
		var f Fetched
		f.response.HighWatermark = 1
		f.response.RecordBatches = recordbatch.MarkerBatch(1, 0, recordbatch.EndTxnMarker{}, want)
		records, _, err := f.Records()
		if err != nil || len(records) != 1 {
			t.Fatalf("got %d records, %v; want one", len(records), err)
		}
		if got := records[0].Timestamp.UnixMilli(); got != want {
			t.Errorf("got timestamp %d, want %d", got, want)
		}
	}
}

func TestWrongBaseOffsetsAreAnError(t *testing.T) {
	for _, c := range []struct {
		offsets []int64
		// records is how many are returned.
		records int
		damaged bool
	}{
		{[]int64{4, 5, 6}, 3, false},
		{[]int64{4, 7, 9}, 3, false},
		{[]int64{4, 261, 6}, 1, true},
		{[]int64{4, 5, 262}, 2, true},
		{[]int64{4, 7, 6}, 1, true},
		{[]int64{4, 5, 2}, 1, true},
		{[]int64{9, 10, 11}, 3, false},
	} {
		f := Fetched{offset: 4}
		f.response.HighWatermark = 10
		for _, offset := range c.offsets {
			batch := recordbatch.MarkerBatch(1, 0, recordbatch.EndTxnMarker{}, 0)
			recordbatch.Header(batch).SetBaseOffset(offset)
			f.response.RecordBatches = append(f.response.RecordBatches, batch...)
		}
		if records, _, err := f.Records(); len(records) != c.records || (err != nil) != c.damaged {
			t.Errorf("batches at %v: got %d records and %v, want %d and an error: %v", c.offsets, len(records), err, c.records, c.damaged)
		}
	}
}

func TestTheFirstTimestampIsThatOfTheFirstRecord(t *testing.T) {
	codecs := recordbatch.NewCodecs()
	for _, c := range []struct {
		offset                     int64
		codec                      recordbatch.Compression
		isTransactional, isDamaged bool
		// want is 0 if the time is unknown.
		want int64
	}{
		{offset: 0, want: 30},
		{offset: 1, want: 10},
		{offset: 2, codec: recordbatch.Zstd, want: 20},
		{offset: 6},
		{isTransactional: true},
		{isDamaged: true},
	} {
		options := recordbatch.NewOptions()
		options.Codec = c.codec
		options.Transactional = c.isTransactional
		builder := recordbatch.NewBuilder(codecs, options)
		builder.AppendAt(0, 30, nil, []byte("a"))
		builder.AppendAt(1, 10, nil, []byte("b"))
		builder.AppendAt(5, 20, nil, []byte("c"))
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		if c.isDamaged {
			batch[len(batch)-2]++
		}
		f := Fetched{offset: c.offset}
		f.response.RecordBatches = batch
		if got, known := f.FirstTimestamp(codecs); known != (c.want != 0) || known && got != c.want {
			t.Errorf("%+v: got %d, known: %v", c, got, known)
		}
	}
}
