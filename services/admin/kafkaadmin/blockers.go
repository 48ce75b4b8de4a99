package kafkaadmin

import (
	"context"
	"errors"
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
	open, err := report.OpenTransactions.Get(ctx, a.client, report.TopicsQuery{Topics: topics, Query: report.Query{Limit: maxBlockers}})
	if errors.Is(err, report.ErrUnsupported) || Unsupported(err) {
		return out, nil
	}
	out.Missing = open.Missing
	old := lists.Filter(open.Rows, func(t report.OpenTransaction) bool { return t.AgeSeconds >= blockingSeconds })
	if len(old) == 0 {
		return out, err
	}
	producers := lists.Distinct(lists.Map(old, func(t report.OpenTransaction) int64 { return t.ProducerID }))
	listed, _ := a.kadm.ListTransactions(ctx, producers, nil) // Without an id, the producer names the transaction.
	ids := map[int64]string{}
	for id, t := range listed {
		ids[t.ProducerID] = id
	}
	out.Rows = lists.Map(old, func(t report.OpenTransaction) Blocker { return Blocker{t, ids[t.ProducerID]} })
	return out, nil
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
