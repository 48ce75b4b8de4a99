package kafkaadmin

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/kafka/report"
)

// SharedTopics returns those of the client's topics that belong to others. Brokers that cannot share topics have none.
func (a *Admin) SharedTopics(ctx context.Context) ([]string, error) {
	shared, err := report.SharedTopics.Get(ctx, a.Client(), report.Query{})
	if errors.Is(err, report.ErrUnsupported) || Unsupported(err) {
		return nil, nil
	}
	return shared.Rows, err
}
