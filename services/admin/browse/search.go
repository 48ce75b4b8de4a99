package browse

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// Page is a part of a search. Its Rest has only partitions that can be read.
type Page struct {
	Progress
	// Records share no memory with a fetch response.
	Records []*Record
	// Read are the offsets that the page has been through.
	Read Cursor
	// Offline are the partitions that were skipped, on this page or an earlier one, because they had no leader.
	Offline []int32
	// Unmerged are the partitions that had not answered when the page ended. They are in Rest, and may have earlier records.
	Unmerged []int32
}

// Next is the Resume of the next page, or nil after the last. It has an empty span for each skipped partition, so that later pages
// name it too.
func (p Page) Next() Cursor {
	if len(p.Rest) == 0 {
		return nil
	}
	return slices.Concat(p.Rest, lists.Map(p.Offline, func(id int32) Span { return Span{Partition: id} }))
}

// Search returns the first MaxRecords matches, which must be set. It always takes the partition whose next record is the oldest, or
// the newest, so each keeps its order of offsets. With an error, the page has what was found before it.
func Search(ctx context.Context, client *kgo.Client, q Query, order Order) (Page, error) {
	s := &search{scan: newScan(client, q)}
	ctx, cancel := s.withTimeLimit(ctx)
	defer cancel()
	spans, err := s.plan(ctx)
	if err != nil {
		return Page{}, err
	}
	return s.run(ctx, spans, order)
}

// search does the IO of a merge.
type search struct {
	*scan
	merge   *merge
	offline []int32
	codecs  *recordbatch.Codecs
}

// plan returns the offsets to search in each partition: those that the last page has left, or else the query's range.
func (s *search) plan(ctx context.Context) (Cursor, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	selected, err := s.selected(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.Resume) > 0 {
		s.offline = lists.Pick(s.Resume, func(span Span) (int32, bool) { return span.Partition, span.Next == span.End })
		return s.Resume, nil
	}
	stretches, err := s.stretches(ctx, s.online(selected))
	return lists.Map(stretches, func(st kafkaadmin.Stretch) Span { return Span{st.Partition, st.From, st.To} }), err
}

// online notes the others as skipped.
func (s *search) online(partitions []kafkaadmin.Partition) []kafkaadmin.Partition {
	s.offline = lists.Pick(partitions, func(p kafkaadmin.Partition) (int32, bool) { return p.Partition, p.Leader < 0 })
	return lists.Filter(partitions, func(p kafkaadmin.Partition) bool { return p.Leader >= 0 })
}

func (s *search) run(ctx context.Context, spans Cursor, order Order) (Page, error) {
	s.merge = newMerge(lists.Filter(spans, func(span Span) bool { return span.Next < span.End }), order, int(s.MaxRecords))
	s.codecs = recordbatch.NewCodecs()
	all := slices.Clone(s.merge.sources)
	var err error
	for round := s.merge.wanted(); err == nil && len(round) > 0; round = s.merge.wanted() {
		err = s.round(ctx, round)
	}
	if errors.Is(err, errLimit) {
		err = nil
	}
	page := Page{Progress: s.Progress, Offline: slices.Sorted(slices.Values(s.offline))}
	page.Records, page.Unmerged = s.merge.finish()
	page.Matched = int64(len(page.Records))
	page.Rest = lists.Pick(s.merge.sources, func(from *source) (Span, bool) { return from.Span, !from.isFinished() })
	page.Read = lists.Pick(all, func(from *source) (Span, bool) {
		passed := s.merge.passed(from)
		return passed, passed.Next < passed.End
	})
	return page, err
}

// limit lets a search go past MaxBytes until it has seen each partition, because the order depends on all of them.
func (s *search) limit(ctx context.Context) error {
	if s.MaxBytes > 0 && s.Bytes >= s.MaxBytes && !s.merge.hasUnread() {
		return errLimit
	}
	return context.Cause(ctx)
}

// round fetches the windows, and passes the answers to the merge. It pauses afterward if no partition has got anywhere.
func (s *search) round(ctx context.Context, round []window) error {
	if err := s.limit(ctx); err != nil {
		return err
	}
	fetched, err := s.fetch(ctx, round)
	if err != nil {
		return err
	}
	s.busy = false
	for _, w := range round {
		if err := s.limit(ctx); err != nil {
			return err
		}
		if err := s.consume(ctx, fetched[w.Partition], w); err != nil {
			return err
		}
	}
	if !s.busy {
		_ = lifecycle.Sleep(ctx, retryPause) // the next round notices a cancellation
	}
	return nil
}

func (s *search) fetch(ctx context.Context, round []window) (map[int32]*kafkaadmin.Fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience+fetchWait)
	defer cancel()
	if err := s.refresh(ctx); err != nil {
		return nil, err
	}
	var ask []kafkaadmin.Partition
	from := kafkaadmin.Offsets{}
	o := kafkaadmin.FetchOptions{Isolation: s.Isolation(), MaxBytesOf: map[kafkaadmin.TopicPartition]int32{}, MaxWait: fetchWait}
	for _, w := range round {
		p := s.partitions[w.Partition]
		ask = append(ask, p)
		from[p.TopicPartition] = w.from
		o.MaxBytesOf[p.TopicPartition] = int32(w.maxBytes)
	}
	return lists.Index(s.admin.Fetch(ctx, ask, from, o), func(f kafkaadmin.Fetched) (int32, *kafkaadmin.Fetched) { return f.Partition, &f }), nil
}

// postpone reports whether a partition's answer can be left to a later page without decoding it, because its first record is too late
// for a page that is already full. In a topic with many partitions, that is so for most.
func (s *search) postpone(f *kafkaadmin.Fetched, from *source) bool {
	if s.merge.order == NewestFirst || !s.merge.isFull() {
		return false
	}
	if !s.merge.admits(from.rank) {
		return true
	}
	timeMs, known := f.FirstTimestamp(s.codecs)
	return known && s.merge.postpone(from, timeMs)
}

// consume passes one partition's answer to the merge, with the query's filter. It skips a partition without a leader, and offsets that
// retention has deleted. Damage in a log is an error only after the records before it were taken, and only if it lies within the range.
func (s *search) consume(ctx context.Context, f *kafkaadmin.Fetched, w window) error {
	switch {
	case s.partitions[w.Partition].Leader < 0:
		s.offline = append(s.offline, w.Partition)
		s.merge.leaveOut(w.source)
		s.busy = true
		return nil
	case errors.Is(f.Err, kerr.OffsetOutOfRange):
		s.busy = true
		return s.skipDeleted(ctx, f, &w.Span)
	case f.Err != nil:
		s.refreshed = time.Time{}
		return s.stuck(f, &w.Span)
	}
	a := answer{from: w.from}
	if s.merge.order == NewestFirst {
		a.from = f.Rewind()
	} else if err := s.checkAligned(f, w.from); err != nil {
		return err
	}
	if s.postpone(f, w.source) {
		s.busy = true
		return nil
	}
	var damaged error
	a.records, a.next, damaged = f.Records()
	if a.next <= w.from {
		if damaged != nil {
			return damaged
		}
		return s.stuck(f, &w.Span)
	}
	if a.next >= w.End {
		damaged = nil
	}
	delete(s.stuckSince, w.Partition)
	s.aligned[w.Partition] = true
	s.busy = true
	a.bytes, a.batchBytes = f.Sizes()
	judge := s.judge(f, a.records)
	err := s.merge.take(w.source, a, func(raw *kgo.Record) (*Record, error) {
		r := NewRecord(raw, s.Registry).With(s.Decoders)
		match, err := s.examine(ctx, r, judge)
		if !match || err != nil {
			return nil, err
		}
		kept := NewRecord(detached(raw), s.Registry).With(s.Decoders)
		kept.Transaction = r.Transaction
		return kept, nil
	})
	if err != nil {
		return err
	}
	return damaged
}
