package kafkaadmin

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// SharedTopics returns those of the client's topics that belong to others. Brokers that cannot share topics have none.
func (a *Admin) SharedTopics(ctx context.Context) ([]string, error) {
	shared, err := report.SharedTopics.Get(ctx, a.Client(), report.Query{})
	if errors.Is(err, report.ErrUnsupported) || Unsupported(err) {
		return nil, nil
	}
	return shared.Rows, err
}

// shareCounts returns how many other tenants may read each topic, as far as the cluster tells.
func (a *Admin) shareCounts(ctx context.Context) map[string]int64 {
	counts, _ := report.ShareCounts.Get(ctx, a.Client(), report.Query{})
	return lists.Index(counts.Rows, func(c report.ShareCount) (string, int64) { return c.Topic, int64(c.Readers) })
}
