package kafkaadmin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const (
	// blockingSeconds leaves out the transactions that a busy producer has open at any moment.
	blockingSeconds = 1
	maxBlockers     = 5
)

// Blocker is an open transaction behind which read_committed consumers wait.
type Blocker struct {
	report.OpenTransaction
	// ID is its transactional id. It is empty if no coordinator tells the user.
	ID string
}

// Blockers returns the oldest of them in some topics, as far as the user may read those. Apache Kafka reports none.
func (a *Admin) Blockers(ctx context.Context, topics ...string) (out report.Result[Blocker], _ error) {
	if len(topics) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	out, err := a.OpenTransactions(ctx, maxBlockers, topics...)
	if lacksReport(err) {
		return report.Result[Blocker]{}, nil
	}
	out.Rows = lists.Filter(out.Rows, func(b Blocker) bool { return b.AgeSeconds >= blockingSeconds })
	return out, err
}

// OpenTransactions returns the oldest open transaction of each partition, of some topics or of all, the oldest first. A leader knows
// only since when a transaction has been the oldest of its partition, so the id and the age come from its coordinator, if that tells.
func (a *Admin) OpenTransactions(ctx context.Context, limit int, topics ...string) (report.Result[Blocker], error) {
	open, err := report.OpenTransactions.Get(ctx, a.client, report.TopicsQuery{Topics: topics, Query: report.Query{Limit: limit}})
	out := report.Result[Blocker]{Gaps: open.Gaps, Omitted: open.Omitted}
	if len(open.Rows) == 0 {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	producers := lists.Distinct(lists.Map(open.Rows, func(t report.OpenTransaction) int64 { return t.ProducerID }))
	described, _ := a.transactionsOf(ctx, producers) // Without an id, the producer names the transaction.
	owners := lists.Index(described, func(t Transaction) (int64, Transaction) { return t.ProducerID, t })
	out.Rows = lists.Map(open.Rows, func(t report.OpenTransaction) Blocker {
		owner := owners[t.ProducerID]
		if owner.Open() && owner.Started != nil {
			t.AgeSeconds = max(t.AgeSeconds, time.Since(*owner.Started).Seconds())
		}
		return Blocker{t, owner.ID}
	})
	slices.SortStableFunc(out.Rows, func(a, b Blocker) int { return cmp.Compare(b.AgeSeconds, a.AgeSeconds) })
	return out, err
}

// BlockedTopics returns the topics in which an open transaction hides records from the group.
func (g *Group) BlockedTopics() []string {
	return lists.Distinct(lists.Pick(g.Offsets, func(o GroupOffset) (string, bool) { return o.Topic, o.Blocked > 0 }))
}

// Show says what the transaction holds back.
func (b Blocker) Show(tenants *tenantname.Tenants) string {
	owner := tenantname.Textf("producer %d", b.ProducerID)
	if b.ID != "" {
		owner = tenantname.Textf("%.200q", tenantname.Name(b.ID))
	}
	age := time.Duration(b.AgeSeconds) * time.Second
	return tenantname.Textf("The transaction of %s has been open in %s from offset %d for %s, and hides %s from read_committed consumers.",
		owner, TopicPartition(b.TopicPartition).Shown(), b.StartOffset, age, phrase.Count(b.Blocked, "offset")).Show(tenants)
}
