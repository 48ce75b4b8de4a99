package compare

import (
	"context"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// despiteDeletions repeats a comparison for as long as a log's start passes what it is about to read. Retention and DeleteRecords
// go on meanwhile, and Kafka Streams deletes records as soon as it has processed them.
func (p *Pair) despiteDeletions(ctx context.Context, compare func() error) error {
	for last := (starts{-1, -1}); ; {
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
