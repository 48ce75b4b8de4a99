package browse

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// This file fetches the next round of a scan while the current one is emitted. The batches' headers tell where that round will begin.
// The response is used only if the scan then asks for exactly that, so a wrong guess costs a fetch and changes nothing.

type prefetch struct {
	rest    Cursor
	fetched chan []kafkaadmin.Fetched
}

// prefetch begins the fetch that follows a round. It does so only for a scan that will read all of its range, and until a guess is wrong.
func (s *scan) prefetch(ctx context.Context, fetched []kafkaadmin.Fetched) {
	isLimited := s.MaxRecords > 0 || s.MaxBytes > 0
	if s.Prepare == nil || s.Follow || isLimited || s.table != nil || s.guessedWrong {
		return
	}
	next := map[int32]int64{}
	for _, f := range fetched {
		if f.Err != nil {
			return
		}
		next[f.Partition] = f.BatchesEnd()
	}
	rest := slices.Clone(s.Rest)
	advanced := map[int32]int{}
	for i := range fetched {
		if span := &rest[i]; next[span.Partition] > span.Next {
			span.Next = next[span.Partition]
			advanced[span.Partition] = 1
		}
	}
	rest = unfinished(rotated(rest, len(fetched), advanced))
	if len(advanced) == 0 || len(rest) == 0 {
		return
	}
	request := s.request(rest)
	ahead := &prefetch{rest, make(chan []kafkaadmin.Fetched, 1)}
	s.ahead = ahead
	go func() {
		ctx, cancel := context.WithTimeout(ctx, s.Patience+fetchWait)
		defer cancel()
		ahead.fetched <- request(ctx)
	}()
}

// prefetched returns the response for Rest, or nil if it has not been asked for.
func (s *scan) prefetched() []kafkaadmin.Fetched {
	ahead := s.ahead
	if ahead == nil {
		return nil
	}
	s.ahead = nil
	s.guessedWrong = !slices.Equal(ahead.rest, s.Rest)
	if s.guessedWrong {
		return nil
	}
	return <-ahead.fetched
}
