package storaged

import (
	"cmp"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/topictraffic"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// maxLogSeries is how many replicas have series of their own, unless metrics.per.replica.enable is set.
const maxLogSeries = 10_000

// logFigures are the values of one replica's series.
type logFigures struct {
	topic             string
	partition         int32
	bytes, start, end int64
}

func (s *Server) collectLogs(to *telemetry.Scrape) {
	if !configdef.MetricsPerReplicaEnable.Of(s.static) {
		return
	}
	var logs []logFigures
	for _, r := range s.replicas.All() {
		if l := r.Log(); l != nil {
			v := r.View()
			logs = append(logs, logFigures{r.Topic(), r.Key().Partition, l.Size(), v.LogStart, v.LogEnd})
		}
	}
	limit := maxLogSeries
	if configdef.MetricsPerReplicaEnable.IsSet(s.static) {
		limit = len(logs)
	}
	collectLargestLogs(to, logs, limit)
}

// collectLargestLogs sums the sizes of the logs beyond a limit, so that the sum over a node stays right.
func collectLargestLogs(to *telemetry.Scrape, logs []logFigures, limit int) {
	size := func(topic, partition string, bytes int64) {
		to.Gauge("chancery_storage_log_size_bytes", "Size of a replica's segments.", bytes, "topic", topic, "partition", partition)
	}
	if len(logs) > limit {
		slices.SortFunc(logs, func(a, b logFigures) int {
			return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
		})
		var rest int64
		for _, l := range logs[limit:] {
			rest += l.bytes
		}
		size(topictraffic.Others, "", rest)
		logs = logs[:limit]
	}
	for _, l := range logs {
		partition := strconv.Itoa(int(l.partition))
		size(l.topic, partition, l.bytes)
		to.Gauge("chancery_storage_log_end_offset", "Offset of a replica's next record.", l.end, "topic", l.topic, "partition", partition)
		to.Gauge("chancery_storage_log_start_offset", "Offset of a replica's first record.", l.start, "topic", l.topic, "partition", partition)
	}
}
