package compare

import (
	"context"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// despiteDeletions repeats a comparison for as long as a log's start passes what it is about to read. Retention and DeleteRecords
// go on meanwhile, and Kafka Streams deletes records as soon as it has processed them.
//
// From the third try on, expected says how far the starts will come during it, judged generously by their last step. A comparison
// that reads a distant log at its very start would otherwise always come too late.
func (p *Pair) despiteDeletions(ctx context.Context, compare func(expected starts) error) error {
	var expected starts
	var last *starts
	for {
		refusal := compare(expected)
		if errcode.Of(refusal) != errcode.OffsetOutOfRange {
			return refusal
		}
		now, err := p.starts(ctx)
		if err != nil {
			return err
		}
		if last != nil {
			if now == *last {
				return refusal
			}
			expected = starts{now.here + 2*(now.here-last.here), now.there + 2*(now.there-last.there)}
		}
		last = &now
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
