package browse

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// Arrivals are the newest matches since an earlier look at a topic. Rest is the gap between the two, for which the page had no room.
type Arrivals struct {
	Page
	// Seen is for the next look. Its spans are empty, and stand where this one has ended.
	Seen Cursor
	// Truncated are the partitions that now end before what had been seen of them.
	Truncated []int32
}

// Arrived is a Search, newest first, of what has been written since a look that returned seen. It ignores To and Resume, and From
// counts only for the first look. An offline partition keeps its place, so its records come when it is back.
func Arrived(ctx context.Context, client *kgo.Client, q Query, seen Cursor) (Arrivals, error) {
	q.To = kafkaadmin.Position{}
	q.Resume = nil
	if len(seen) > 0 {
		q.From = kafkaadmin.Position{}
	}
	s := &search{scan: newScan(client, q)}
	ctx, cancel := s.withTimeLimit(ctx)
	defer cancel()
	spans, err := s.plan(ctx)
	if err != nil {
		return Arrivals{}, err
	}
	var a Arrivals
	before := lists.Index(seen, func(span Span) (int32, int64) { return span.Partition, span.End })
	for i, span := range spans {
		end, wasSeen := before[span.Partition]
		if end > span.End {
			a.Truncated = append(a.Truncated, span.Partition)
		}
		if wasSeen {
			s.Deleted += max(0, span.Next-end)
			spans[i].Next = max(span.Next, min(end, span.End))
		}
	}
	plannedOffline := len(s.offline)
	a.Page, err = s.run(ctx, spans, NewestFirst)
	for _, span := range spans {
		// What is left of a partition that went offline during the look is part of the gap.
		if slices.Contains(s.offline[plannedOffline:], span.Partition) {
			read, wasRead := lists.Find(a.Read, func(read Span) bool { return read.Partition == span.Partition })
			left := span
			if wasRead {
				left.End = read.Next
			}
			a.Rest = append(a.Rest, left)
		}
		a.Seen = append(a.Seen, Span{span.Partition, span.End, span.End})
	}
	a.Seen = append(a.Seen, lists.Filter(seen, func(span Span) bool { return slices.Contains(s.offline[:plannedOffline], span.Partition) })...)
	return a, err
}
