package diagnose

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// maxTransactions bounds the old transactions that coordinators are asked about.
const maxTransactions = 1000

func (g *gatherer) gatherTransactions(ctx context.Context) {
	var open []report.OpenTransaction
	if g.reports {
		open = rows(ctx, g, report.OpenTransactions, report.TopicsQuery{Topics: g.scope, Query: report.Query{Limit: maxTransactions}})
	} else if len(g.topics) > 0 {
		open = probe(ctx, g, "producers", g.transactionsFromKafka)
	}
	open = slices.DeleteFunc(open, func(t report.OpenTransaction) bool { return !t.Late && !g.tooLong(t.AgeSeconds) })
	if len(open) > 0 {
		g.transactions = probe(ctx, g, "transactions", func(ctx context.Context) ([]transaction, error) {
			return g.findOwners(ctx, open[:min(len(open), maxTransactions)])
		})
	}
}

// transactionsFromKafka dates transactions by their last record, which findOwners corrects for those that are alive.
func (g *gatherer) transactionsFromKafka(ctx context.Context) (open []report.OpenTransaction, err error) {
	var selections []kafkaadmin.Selection
	if g.narrowed() {
		selections = kafkaadmin.Whole(kafkaadmin.TopicNames(g.topics)...)
	}
	producers, err := g.admin.Producers(ctx, selections...)
	for _, p := range producers {
		if p.TransactionStartOffset != nil && p.LastWrite != nil {
			open = append(open, report.OpenTransaction{
				TopicPartition: topicPartition(p.TopicPartition), ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
				StartOffset: *p.TransactionStartOffset, AgeSeconds: time.Since(*p.LastWrite).Seconds(),
			})
		}
	}
	return open, err
}

func (g *gatherer) findOwners(ctx context.Context, open []report.OpenTransaction) (out []transaction, _ error) {
	ids := lists.Map(open, func(t report.OpenTransaction) int64 { return t.ProducerID })
	selections := lists.Map(open, func(t report.OpenTransaction) kafkaadmin.Selection {
		return kafkaadmin.TopicPartition(t.TopicPartition).Only()
	})
	hanging, findErr := g.admin.FindHanging(ctx, 0, selections...)
	var owners []kafkaadmin.Transaction
	listed, err := kadm.NewClient(g.admin.Client()).ListTransactions(ctx, ids, nil)
	if len(listed) > 0 {
		owners, err = g.admin.Transactions(ctx, listed.TransactionalIDs()...)
	}
	err = errors.Join(findErr, err)
	for _, o := range open {
		t := transaction{OpenTransaction: o, hanging: slices.ContainsFunc(hanging, func(p kafkaadmin.Producer) bool {
			return topicPartition(p.TopicPartition) == o.TopicPartition && *p.TransactionStartOffset == o.StartOffset
		})}
		i := slices.IndexFunc(owners, func(x kafkaadmin.Transaction) bool {
			return x.ProducerID == o.ProducerID && x.Open() && x.Started != nil
		})
		if i >= 0 && !t.hanging {
			t.owner = &owners[i]
			t.AgeSeconds = time.Since(*owners[i].Started).Seconds()
		}
		// The others have ended meanwhile.
		if t.hanging || t.owner != nil && (t.Late || g.tooLong(t.AgeSeconds)) || t.owner == nil && err != nil {
			out = append(out, t)
		}
	}
	return out, err
}
