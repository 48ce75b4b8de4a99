package activity

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// lateAfterChecks is how many of its checks for timeouts a coordinator may take to abort a transaction.
const lateAfterChecks = 6

// blockage is a last stable offset that stands still below the high watermark. Record timestamps cannot date it, because stream
// processors write old ones. Followers track it too, so that its age survives a change of leader.
type blockage struct {
	offset int64
	since  time.Time
}

func (m *Monitor) sampleBlockages(all []*replica.Replica, now time.Time) {
	next := map[*replica.Replica]blockage{}
	for _, r := range all {
		if v := r.View(); v.LastStable < v.HighWatermark {
			b, ok := m.blocked[r]
			// Retention pushes the last stable offset along without ending the transaction.
			if !ok || b.offset != v.LastStable && v.LastStable > v.LogStart {
				b = blockage{v.LastStable, now}
			}
			next[r] = b
		}
	}
	m.blocked = next
}

func (m *Monitor) openTransactions(_ context.Context, q report.TopicsQuery) report.Result[report.OpenTransaction] {
	return report.Result[report.OpenTransaction]{Rows: m.transactions(q, false)}
}

func (m *Monitor) transactions(q report.TopicsQuery, onlyLate bool) (rows []report.OpenTransaction) {
	m.mu.Lock()
	m.sampleBlockages(m.replicas.All(), time.Now())
	blocked := m.blocked // It is replaced, never changed.
	m.mu.Unlock()
	config := m.replicas.Config()
	selects := q.Selects(q.Topics)
	limit := configdef.TransactionMaxTimeoutMs.Duration(config) + lateAfterChecks*configdef.TransactionAbortTimedOutTransactionCleanupIntervalMs.Duration(config)
	for r, b := range blocked {
		v := r.View()
		late := time.Since(b.since) > limit
		if !v.Leads() || v.Failed || !selects(r.Topic()) || onlyLate && !late {
			continue
		}
		row := report.OpenTransaction{
			TopicPartition: nameOf(r), StartOffset: v.LastStable + 1, Blocked: v.HighWatermark - v.LastStable, AgeSeconds: secondsSince(b.since), Late: late,
		}
		for _, p := range r.Producers() {
			if p.TxnStart >= 0 && p.TxnStart < row.StartOffset {
				row.ProducerID = p.ID
				row.ProducerEpoch = p.Epoch
				row.StartOffset = p.TxnStart
			}
		}
		// Otherwise the transaction has ended, and its marker is being replicated.
		if row.StartOffset <= v.LastStable {
			rows = append(rows, row)
		}
	}
	return rows
}
