package status

import (
	"strconv"
	"testing"

	"chancery.example/chancery.git/tiering/internal/keeper"
)

func TestSeriesOfPartitionsAreBounded(t *testing.T) {
	const partitions = 100_000
	all := make([]partitionLag, partitions)
	for i := range all {
		all[i] = partitionLag{"wide", strconv.Itoa(i), keeper.Lag{SizeBytes: 1}}
	}
	all[partitions-1].lag.CopyBytes = 1
	got := boundLags(all)
	if len(got) != maxPartitionSeries+1 || got[0].partition != "99999" {
		t.Fatalf("got %d rows that begin with %+v, want %d that begin with the one that lags", len(got), got[0], maxPartitionSeries+1)
	}
	if rest := got[maxPartitionSeries].lag.SizeBytes; rest != partitions-maxPartitionSeries {
		t.Errorf("got %d bytes for the others, want %d", rest, partitions-maxPartitionSeries)
	}
}
