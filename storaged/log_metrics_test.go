package storaged

import (
	"testing"

	"chancery.example/chancery.git/services/base/telemetry"
)

func TestSeriesOfLogsAreBounded(t *testing.T) {
	const replicas = 100_000
	logs := make([]logFigures, replicas)
	for i := range logs {
		logs[i] = logFigures{topic: "wide", partition: int32(i), bytes: 2, end: 1}
	}
	logs[replicas-1].bytes = 1002
	logs[replicas-1].start = 7
	var scrape telemetry.Scrape
	collectLargestLogs(&scrape, logs, maxLogSeries)
	for name, want := range map[string]float64{"size_bytes": 2*replicas + 1000, "end_offset": maxLogSeries, "start_offset": 7} {
		if got, _ := scrape.Sum("chancery_storage_log_" + name); got != want {
			t.Errorf("sum of %s: got %v, want %v", name, got, want)
		}
	}
}
