package compare

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// maxTries ends a comparison that cannot get ahead of the deletions.
const maxTries = 10

// retryAfterDeletions repeats a comparison if a log's start passes what it is about to read. Retention and DeleteRecords
// go on meanwhile, and Kafka Streams deletes records as soon as it has processed them.
func (p *Pair) retryAfterDeletions(ctx context.Context, compare func() error) error {
	last := starts{-1, -1}
	for range maxTries {
		refusal := compare()
		if errcode.Of(refusal) != errcode.OffsetOutOfRange {
			return refusal
		}
		now, err := p.starts(ctx)
		if err != nil {
			return err
		}
		if now == last {
			return refusal
		}
		last = now
	}
	return errors.New("records are deleted faster than they can be compared; try again while the topic's applications delete less often")
}

type starts struct{ here, there int64 }

func (p *Pair) starts(ctx context.Context) (starts, error) {
	log, err := p.Local.Describe(ctx)
	if err != nil {
		return starts{}, err
	}
	there, _, err := p.Source.Bounds(ctx)
	return starts{log.GetStartOffset(), there}, err
}
