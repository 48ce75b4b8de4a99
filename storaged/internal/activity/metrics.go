package activity

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
)

const maxLateSeries = 100

// Collect reports the metrics about topics, followers and late transactions.
func (m *Monitor) Collect(to *telemetry.Scrape) {
	m.collectTopics(to)
	for id, total := range m.waitTotals() {
		follower := strconv.Itoa(int(id))
		to.Counter("chancery_storage_follower_ack_waits_total", "Appends with acks=all that a follower was the last to confirm.",
			total.appends, "follower", follower)
		to.FloatCounter("chancery_storage_follower_ack_wait_seconds_total", "Time that appends waited for the follower that confirmed them last.",
			float64(total.microseconds)/1e6, "follower", follower)
	}
	for _, w := range m.slowReplicas(context.Background(), report.Query{}).Rows {
		to.FloatGauge("chancery_storage_follower_ack_pending_seconds", "Age of the oldest append that is waiting for a follower.",
			w.PendingMs/1000, "follower", strconv.Itoa(int(w.Follower)))
		to.Gauge("chancery_storage_follower_slow", "1 while a follower is much slower than another, and than its distance explains.",
			telemetry.OneIf(w.SlowSeconds > 0), "follower", strconv.Itoa(int(w.Follower)))
	}
	to.Gauge("chancery_storage_stalled_replicas", "Replicas outside the ISR that have made no progress for a minute.", m.StalledReplicas())
	to.Gauge("chancery_storage_recovering_leaders", "Leaders that wait for the remote tier after an unclean election, and serve nothing.",
		int64(len(m.replicas.RecoveringLeaders())))
	to.Gauge("chancery_storage_unconfirmed_replicas", "Replicas that have kept segments for a minute, because the store does not confirm them.",
		int64(len(m.replicas.UnconfirmedReplicas())))
	late := m.transactions(report.TopicsQuery{}, true)
	to.Gauge("chancery_storage_partitions_with_late_transactions_count", "Partitions led here with a transaction open beyond transaction.max.timeout.ms.",
		int64(len(late)))
	slices.SortFunc(late, func(a, b report.OpenTransaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, t := range late[:min(len(late), maxLateSeries)] {
		to.FloatGauge("chancery_storage_late_transaction_age_seconds", "Age of a late transaction, for at most 100 partitions.", t.AgeSeconds,
			"topic", t.Topic, "partition", strconv.Itoa(int(t.Partition)), "producer_id", strconv.FormatInt(t.ProducerID, 10))
	}
}
