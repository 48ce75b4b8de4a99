package browse

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
)

// ScanMerged returns what keep makes of each match, in the order in which Search finds them with OldestFirst. It reads each batch only
// once, so it is for a result that is wanted whole. The order is final only if the scan is complete.
func ScanMerged[T any](ctx context.Context, client *kgo.Client, q Query, keep func(*Record) (T, error)) ([]T, Progress, error) {
	type ranked struct {
		rank rank
		kept T
	}
	var all []ranked
	s := newScan(client, q)
	s.emit = func(r *Record) error {
		kept, err := keep(r)
		if err == nil {
			all = append(all, ranked{rank{s.latestMs[r.Partition], r.Partition}, kept})
		}
		return err
	}
	s.latestMs = map[int32]int64{}
	progress, err := s.run(ctx)
	slices.SortStableFunc(all, func(a, b ranked) int { return a.rank.compare(b.rank) })
	return lists.Map(all, func(r ranked) T { return r.kept }), progress, err
}

// noteTime takes every record, because one that does not match also holds back those behind it.
func (s *scan) noteTime(r *kgo.Record) {
	if latest, ok := s.latestMs[r.Partition]; s.latestMs != nil && (!ok || r.Timestamp.UnixMilli() > latest) {
		s.latestMs[r.Partition] = r.Timestamp.UnixMilli()
	}
}
