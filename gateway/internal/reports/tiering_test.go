package reports

import (
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
)

func TestATenantSeesWhatCompactionWaitsForWithoutTheDetail(t *testing.T) {
	want := report.RemoteCompaction{Enabled: true, DirtyBytes: 5, WaitsFor: report.WaitsForRetry}
	row := report.TierState{Compaction: want}
	row.Compaction.Detail = "get s3://bucket/key: denied"
	row.Compaction.KeptVersions = "delete s3://bucket/key: denied"
	for _, text := range tierFailures(&row) {
		Viewer{Tenant: "_t000000-"}.redact(text)
	}
	if row.Compaction != want {
		t.Errorf("got %+v, want %+v", row.Compaction, want)
	}
}
