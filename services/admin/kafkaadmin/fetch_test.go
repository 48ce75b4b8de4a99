package kafkaadmin

import (
	"math"
	"testing"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func TestTimestampsInTheWrongUnitAreShownAsTheyAre(t *testing.T) {
	for _, want := range []int64{-1, 1772375400000, MaxTimestampMs + 1, 1772375400000_000, 1772375400000_000_000, math.MaxInt64} {
		var f Fetched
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
