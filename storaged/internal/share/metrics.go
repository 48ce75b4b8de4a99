package share

import (
	"sync/atomic"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

type metrics struct {
	acquired, lockTimeouts, abandoned                                            atomic.Int64
	acknowledged                                                                 [sharewindow.Renew + 1]atomic.Int64
	failedAcknowledgements, failedWrites, waitingFetches                         atomic.Int64
	deadLetters, uncopiedDeadLetters, droppedDeadLetters, failedDeadLetterWrites atomic.Int64
	writeTime, acquireTime                                                       *telemetry.Histogram
}

// Collect reports the manager's metrics.
func (m *Manager) Collect(to *telemetry.Scrape) {
	c := &m.metrics
	to.Counter("chancery_share_acquired_records_total", "Deliveries of records to share consumers.", c.acquired.Load())
	for t, name := range [...]string{"gap", "accept", "release", "reject", "renew"} {
		to.Counter("chancery_share_acknowledged_records_total", "Acknowledged records.", c.acknowledged[t].Load(), "type", name)
	}
	to.Counter("chancery_share_failed_acknowledgements_total", "Partitions whose acknowledgements failed.", c.failedAcknowledgements.Load())
	to.Counter("chancery_share_lock_timeouts_total", "Records whose lock expired.", c.lockTimeouts.Load())
	to.Counter("chancery_share_abandoned_records_total", "Records released because their session or gateway ended.", c.abandoned.Load())
	to.Counter("chancery_share_dead_letters_total", "Records written to dead-letter topics.", c.deadLetters.Load())
	to.Counter("chancery_share_uncopied_dead_letters_total", "Dead letters whose key and value could not be copied.", c.uncopiedDeadLetters.Load())
	to.Counter("chancery_share_dropped_dead_letters_total", "Records archived without a dead letter, because its topic refused even the headers.",
		c.droppedDeadLetters.Load())
	to.Counter("chancery_share_failed_dead_letter_writes_total", "Failed attempts to write dead letters.", c.failedDeadLetterWrites.Load())
	to.Counter("chancery_share_failed_state_writes_total", "Failed writes to the share coordinator.", c.failedWrites.Load())
	to.Histogram("chancery_share_state_write_seconds", "Duration of writes to the share coordinator.", c.writeTime)
	to.Histogram("chancery_share_acquire_seconds", "Time to acquire the records of a fetch, without waiting for them.", c.acquireTime)
	to.Gauge("chancery_share_waiting_fetches", "Share fetches that wait for records.", c.waitingFetches.Load())
	to.Gauge("chancery_share_chunk_bytes", "Memory of records read from the remote tier or for dead letters.", m.chunkBytes.Load())

	type totals struct{ partitions, locks, deadLetters, backlog int64 }
	groups := map[string]totals{}
	for _, p := range m.all() {
		p.mu.Lock()
		if p.window != nil {
			s := p.window.Summary()
			t := groups[p.group.id]
			groups[p.group.id] = totals{t.partitions + 1, t.locks + s.Locks, t.deadLetters + s.DeadLetters, t.backlog + max(0, p.endOffset()-s.EndOffset)}
		}
		p.mu.Unlock()
	}
	for id, t := range groups {
		to.Gauge("chancery_share_partitions", "Share-partitions loaded on this node.", t.partitions, "group", id)
		to.Gauge("chancery_share_in_flight_records", "Records that count against share.partition.max.record.locks.", t.locks, "group", id)
		to.Gauge("chancery_share_pending_dead_letters", "Records that wait to be written to the dead-letter topic.", t.deadLetters, "group", id)
		to.Gauge("chancery_share_undelivered_records", "Offsets of loaded share-partitions that were never delivered.", t.backlog, "group", id)
	}
}
