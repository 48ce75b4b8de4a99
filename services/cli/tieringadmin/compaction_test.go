package tieringadmin

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

func TestStatusShowsCompactionOnlyWhereThereIsAny(t *testing.T) {
	stuck := report.RemoteCompaction{
		Enabled: true, DirtyBytes: 3072, OverdueMs: 90_000, KeylessRecords: 7, WaitsFor: report.WaitsForReplica, Detail: "node 2",
	}
	for name, c := range map[string]struct {
		row    report.TierState
		asJSON bool
		want   string
	}{
		"not compacted":         {},
		"not compacted as JSON": {asJSON: true},
		"deleted":               {row: report.TierState{Deleted: true, Compaction: stuck}},
		"clean":                 {row: report.TierState{Compaction: report.RemoteCompaction{Enabled: true}}, want: "t 0 0B - - 0 -"},
		"stuck":                 {row: report.TierState{Compaction: stuck}, want: "t 0 3.0KiB - 1m30s 7 a replica to answer: node 2"},
		"stuck as JSON":         {row: report.TierState{Compaction: stuck}, asJSON: true, want: `"dirty_bytes":3072`},
	} {
		c.row.Topic = "t"
		var out strings.Builder
		err := showStatus(&out, Instances{JSON: c.asJSON}, []tieringclient.PartitionStatus{statusOf(c.row, nil)}, nil)
		got := strings.Join(strings.Fields(out.String()), " ")
		if err != nil || !strings.Contains(got, c.want) || strings.Contains(strings.ToLower(got), "compact") != (c.want != "") {
			t.Errorf("%s: got %v and %s, want %q", name, err, got, c.want)
		}
	}
}

func TestATableIsErasedAsFarAsItsSlowestPartition(t *testing.T) {
	partition := func(number int32, e report.Erasure) tieringclient.PartitionStatus {
		return tieringclient.PartitionStatus{Topic: "t", Partition: number, Compaction: report.RemoteCompaction{Enabled: true, Erasure: e}}
	}
	first := partition(0, report.Erasure{BeforeMs: 9000, Partitions: 2})
	for want, others := range map[string][]tieringclient.PartitionStatus{
		"t 1970-01-01T00:00:05Z delete.retention.ms (partition 1)": {
			partition(1, report.Erasure{BeforeMs: 5999, WaitsFor: report.WaitsForHorizon, Partitions: 2}),
		},
		"t unknown local retention":                   {partition(1, report.Erasure{WaitsFor: report.WaitsForLocalRetention, Partitions: 2})},
		"t unknown all partitions":                    nil,
		"by instances of this release":                {partition(1, report.Erasure{})},
		"undone deletions from before 1970-01-01T00:": {partition(1, report.Erasure{BeforeMs: 9000, ReturnedMs: 1000, Partitions: 2})},
	} {
		var out strings.Builder
		printErasure(&out, append(others, first))
		if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
