package load

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/topictraffic"
	"chancery.example/chancery.git/services/extensions/report"
)

// windowSlots are the intervals of report.RateWindow, and the current one.
const windowSlots = int(report.RateWindow/report.SampleInterval) + 1

// remoteTraffic is what consumers have fetched from the remote tier. Storage nodes never see those bytes, and tiering instances
// cannot tell them from reads for repairs, for measuring lag, or for a fetch that never returns for them.
type remoteTraffic struct {
	// intervals has the current one last.
	intervals []remoteInterval
	counters  topictraffic.Counters
}

type remoteInterval struct {
	began  time.Time
	topics map[string]int64
	// partitions is nil before the last windowSlots.
	partitions map[report.TopicPartition]int64
}

func (t *remoteTraffic) begin(now time.Time) {
	t.intervals = append(t.intervals, remoteInterval{now, map[string]int64{}, map[report.TopicPartition]int64{}})
}

func (t *remoteTraffic) endInterval(now time.Time, image metadata.Reader) {
	t.begin(now)
	t.intervals = t.intervals[max(0, len(t.intervals)-historySlots-1):]
	if expired := len(t.intervals) - windowSlots - 1; expired >= 0 {
		t.intervals[expired].partitions = nil
	}
	t.counters.EndInterval(func(topic string) bool { return image.TopicByName(topic) != nil })
}

// DeliveredFromTier counts records from the remote tier that go to a consumer.
func (m *Monitor) DeliveredFromTier(topic *metadata.Topic, partition int32, bytes int) {
	if m == nil || bytes == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	current := m.remote.intervals[len(m.remote.intervals)-1]
	current.topics[topic.Name] += int64(bytes)
	current.partitions[report.TopicPartition{Topic: topic.Name, Partition: partition}] += int64(bytes)
	m.remote.counters.Add(topic.Name, topictraffic.Traffic{BytesOut: int64(bytes)})
}

func (m *Monitor) hotPartitions(_ context.Context, q report.TopicsQuery) (out report.Result[report.PartitionLoad]) {
	sums := map[report.TopicPartition]int64{}
	m.mu.Lock()
	window := m.remote.intervals[max(0, len(m.remote.intervals)-windowSlots):]
	seconds := max(time.Since(window[0].began), Tick).Seconds()
	for _, interval := range window {
		for p, bytes := range interval.partitions {
			sums[p] += bytes
		}
	}
	m.mu.Unlock()
	selects := q.Selects(q.Topics)
	image := m.deps.Image()
	for p, bytes := range sums {
		topic := image.TopicByName(p.Topic)
		if topic == nil || int(p.Partition) >= len(topic.Partitions) || !selects(p.Topic) {
			continue
		}
		out.Rows = append(out.Rows, report.PartitionLoad{
			TopicPartition: p,
			Leader:         topic.Partitions[p.Partition].Leader,
			Rates:          report.Rates{BytesOutPerSecond: float64(bytes) / seconds},
		})
	}
	return out
}

func (m *Monitor) throughput(_ context.Context, q report.ThroughputQuery) (out report.Result[report.Sample]) {
	selects := q.Selects(q.Topics)
	m.mu.Lock()
	intervals := slices.Clone(m.remote.intervals) // The topics of those that have ended no longer change.
	m.mu.Unlock()
	for i, next := range intervals[1:] {
		var sum int64
		for topic, bytes := range intervals[i].topics {
			if selects(topic) {
				sum += bytes
			}
		}
		if sum > 0 {
			seconds := max(next.began.Sub(intervals[i].began), Tick).Seconds()
			out.Rows = append(out.Rows, report.Sample{Time: sampleTime(next.began), Rates: report.Rates{BytesOutPerSecond: float64(sum) / seconds}})
		}
	}
	return out
}
