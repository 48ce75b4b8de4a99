// Package browse reads, decodes and filters records for people: the command line and the console. It must never join a group,
// commit an offset, or run a filter that can do more than look at one record.
package browse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
)

// Query selects records of a topic.
type Query struct {
	Topic string
	// Partitions defaults to all.
	Partitions []int32
	// From defaults to the start. To is exclusive and defaults to the end as it is when the scan begins.
	From, To kafkaadmin.Position
	// Resume continues an earlier scan, in place of Partitions, From and To.
	Resume Cursor
	// Follow waits for new records and new partitions, in place of To.
	Follow bool
	// Uncommitted includes the records of open and aborted transactions, and sets their Transaction.
	Uncommitted bool
	// TableBytes, if set, selects only the latest record of each key, and is the memory that those may take. It does not go with
	// Follow or Resume.
	TableBytes int64
	// Filter and Registry may be nil.
	Filter   *Filter
	Registry *Registry
	Decoders Decoders
	// Redact, if set, may change each record before the filter sees it.
	Redact func(*kgo.Record)
	// Prepare, if set, lets Scan fetch one round ahead and filter records on all cores. There it may be called with a match, to decode
	// what emit will need. It does not go with Redact.
	Prepare func(context.Context, *Record)

	// A scan stops without an error at the first limit that it reaches; zero means none.
	MaxRecords int64
	MaxBytes   int64
	MaxTime    time.Duration
	// Patience is how long a partition may keep failing; the default is 30 s.
	Patience time.Duration
	// OnProgress is called before each round of fetches. An error ends the scan.
	OnProgress func(Progress) error
}

// Isolation returns the level at which the query reads.
func (q Query) Isolation() kafkaadmin.Isolation {
	if q.Uncommitted {
		return kafkaadmin.ReadUncommitted
	}
	return kafkaadmin.ReadCommitted
}

// Progress is how far a scan has come.
type Progress struct {
	// Scanned and Matched count records, Bytes their uncompressed size.
	Scanned, Matched, Bytes int64
	// Deleted counts the offsets that retention removed before the scan reached them.
	Deleted int64
	// Unstable counts the offsets left out because they are behind an open transaction.
	Unstable int64
	// Inverted means that the range is empty because From is after To.
	Inverted bool `json:"-"`
	// Keyless counts the records that a table leaves out for lack of a key.
	Keyless int64
	// FilterFailures counts the records that the filter could not evaluate, such as those without a field that it names.
	FilterFailures int64
	FilterError    error
	// Rest is what is left to read; it is empty after a complete scan.
	Rest Cursor
}

const (
	// partitionsPerRound and partitionMaxBytes bound the memory of a scan.
	partitionsPerRound = 1024
	partitionMaxBytes  = 1 << 20
	fetchWait          = 500 * time.Millisecond
	followWait         = 100 * time.Millisecond
	retryPause         = 200 * time.Millisecond
	metadataMaxAge     = 10 * time.Second
)

var errLimit = errors.New("limit reached")

type scan struct {
	Query
	Progress
	admin      *kafkaadmin.Admin
	emit       func(*Record) error
	partitions []kafkaadmin.Partition // by id
	refreshed  time.Time
	// stuckSince has the time since which each partition's fetches have failed, or have returned nothing though records are due.
	stuckSince map[int32]time.Time
	// begun has the partitions in which the scan has reached From.
	begun map[int32]bool
	// aligned has the partitions whose next offset is known to be the end of a batch, because an earlier fetch has ended there. The first
	// offset of a scan may be in the middle of one.
	aligned map[int32]bool
	// busy is set if the last round advanced.
	busy bool
	// table is nil unless the query has TableBytes.
	table *keyTable
	// latestMs has the latest time that each partition has had. It is nil unless the scan is merged.
	latestMs map[int32]int64
	// ahead is the fetch for the next round, if that has begun. guessedWrong is set once such a fetch was of no use.
	ahead        *prefetch
	guessedWrong bool
}

// Scan calls emit for each record that matches, in offset order within each partition. A record shares memory with its whole
// fetch response. If emit fails, Rest starts at that record.
func Scan(ctx context.Context, client *kgo.Client, q Query, emit func(*Record) error) (Progress, error) {
	s := newScan(client, q)
	s.emit = emit
	if q.TableBytes > 0 {
		return s.runForTable(ctx)
	}
	return s.run(ctx)
}

func newScan(client *kgo.Client, q Query) *scan {
	s := &scan{Query: q, admin: kafkaadmin.New(client), stuckSince: map[int32]time.Time{}, begun: map[int32]bool{}, aligned: map[int32]bool{}}
	s.Patience = cmp.Or(q.Patience, 30*time.Second)
	return s
}

func (s *scan) withTimeLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.MaxTime > 0 {
		return context.WithTimeoutCause(ctx, s.MaxTime, errLimit)
	}
	return context.WithCancel(ctx)
}

func (s *scan) run(ctx context.Context) (Progress, error) {
	ctx, cancel := s.withTimeLimit(ctx)
	defer cancel()
	err := s.plan(ctx)
	if err != nil {
		return Progress{}, err
	}
	for s.dropFinished(); err == nil && len(s.Rest) > 0; s.dropFinished() {
		err = s.round(ctx)
	}
	if errors.Is(err, errLimit) {
		err = nil
	}
	return s.Progress, err
}

func (s *scan) dropFinished() { s.Rest = unfinished(s.Rest) }

func unfinished(rest Cursor) Cursor {
	return slices.DeleteFunc(rest, func(span Span) bool { return span.Next >= span.End })
}

// plan fills Rest with the offsets to read.
func (s *scan) plan(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	selected, err := s.selected(ctx)
	if err != nil || len(s.Resume) > 0 {
		s.Rest = slices.Clone(s.Resume)
		return err
	}
	stretches, err := s.stretches(ctx, selected)
	for _, stretch := range stretches {
		span := Span{stretch.Partition, stretch.From, stretch.To}
		if s.Follow {
			span.End = math.MaxInt64
		}
		s.Rest = append(s.Rest, span)
	}
	return err
}

// selected looks up the topic, and returns the partitions to read.
func (s *scan) selected(ctx context.Context) (_ []kafkaadmin.Partition, err error) {
	s.partitions, err = s.admin.Partitions(ctx, kafkaadmin.Selection{Topic: s.Topic})
	if err != nil {
		return nil, err
	}
	s.refreshed = time.Now()
	ids := s.Partitions
	if len(s.Resume) > 0 {
		ids = lists.Map(s.Resume, func(span Span) int32 { return span.Partition })
	}
	return kafkaadmin.Selection{Topic: s.Topic, Partitions: ids}.Of(s.partitions)
}

// stretches resolves From and To.
func (s *scan) stretches(ctx context.Context, partitions []kafkaadmin.Partition) ([]kafkaadmin.Stretch, error) {
	stretches, err := s.admin.Stretches(ctx, partitions, s.From, s.To, s.Isolation())
	if !s.Follow {
		s.Unstable = lists.Sum(stretches, func(stretch kafkaadmin.Stretch) int64 { return stretch.Unstable })
		s.Inverted = err == nil && kafkaadmin.Inverted(s.From, s.To, stretches)
	}
	return stretches, err
}

// refresh looks up the leaders again if they may be stale, and adds new partitions to a scan that follows the whole topic. It fails only if
// the topic was deleted: the next fetch reports any other trouble.
func (s *scan) refresh(ctx context.Context) error {
	if time.Since(s.refreshed) <= metadataMaxAge {
		return nil
	}
	s.refreshed = time.Now()
	partitions, err := s.admin.Partitions(ctx, kafkaadmin.Selection{Topic: s.Topic})
	isRecreated := len(partitions) > 0 && partitions[0].TopicID != s.partitions[0].TopicID
	if errors.Is(err, kerr.UnknownTopicOrPartition) || isRecreated {
		return fmt.Errorf("topic %q was deleted while it was being read", s.Topic)
	}
	if len(partitions) >= len(s.partitions) {
		for _, p := range partitions[len(s.partitions):] {
			if s.Follow && len(s.Partitions) == 0 {
				s.Rest = append(s.Rest, Span{p.Partition, 0, math.MaxInt64})
			}
		}
		s.partitions = partitions
	}
	return nil
}

// round fetches once from the first partitions of Rest, and emits the matches.
func (s *scan) round(ctx context.Context) error {
	if err := s.limit(ctx); err != nil {
		return err
	}
	if s.OnProgress != nil {
		if err := s.OnProgress(s.Progress); err != nil {
			return err
		}
	}
	fetched, err := s.fetch(ctx)
	if err != nil {
		return err
	}
	s.prefetch(ctx, fetched)
	spans := map[int32]*Span{}
	advanced := map[int32]int{} // It has 1 for a partition that has advanced, which sorts that partition behind the others.
	for i := range fetched {
		spans[s.Rest[i].Partition] = &s.Rest[i]
	}
	failed := false
	for _, f := range fetched {
		span := spans[f.Partition]
		before := span.Next
		if err := s.consume(ctx, &f, span); err != nil {
			return err
		}
		if span.Next > before {
			advanced[f.Partition] = 1
		}
		failed = failed || f.Err != nil
	}
	s.Rest = rotated(s.Rest, len(fetched), advanced)
	s.busy = len(advanced) > 0
	if s.busy && !failed {
		clear(s.stuckSince)
	}
	if failed {
		s.refreshed = time.Time{} // A leader may have changed, so the next round looks them up.
	}
	if !s.busy && (failed || !s.Follow) {
		_ = lifecycle.Sleep(ctx, retryPause) // the next round notices a cancellation
	}
	return nil
}

// rotated orders the spans for the next round. Partitions that were not among those asked, or did not fit into the response, go first.
func rotated(rest Cursor, asked int, advanced map[int32]int) Cursor {
	rest = slices.Concat(rest[asked:], rest[:asked])
	slices.SortStableFunc(rest, func(a, b Span) int { return advanced[a.Partition] - advanced[b.Partition] })
	return rest
}

// fetch asks for the first spans of Rest.
func (s *scan) fetch(ctx context.Context) ([]kafkaadmin.Fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Patience+fetchWait)
	defer cancel()
	if err := s.refresh(ctx); err != nil {
		return nil, err
	}
	if fetched := s.prefetched(); fetched != nil {
		return fetched, nil
	}
	return s.request(s.Rest)(ctx), nil
}

// request returns what fetches the first spans. That reads nothing that the scan changes.
func (s *scan) request(rest Cursor) func(context.Context) []kafkaadmin.Fetched {
	var ask []kafkaadmin.Partition
	from := kafkaadmin.Offsets{}
	for _, span := range rest[:min(len(rest), partitionsPerRound)] {
		p := s.partitions[span.Partition]
		ask = append(ask, p)
		from[p.TopicPartition] = span.Next
	}
	o := kafkaadmin.FetchOptions{Isolation: s.Isolation(), PartitionMaxBytes: partitionMaxBytes, MaxWait: fetchWait}
	if s.Follow { // A round ends only when all nodes have answered, so a node without new records must not hold it up for long.
		o.MaxWait = followWait
		if s.busy {
			o.MaxWait = 0
		}
	}
	return func(ctx context.Context) []kafkaadmin.Fetched { return s.admin.Fetch(ctx, ask, from, o) }
}

func (s *scan) limit(ctx context.Context) error {
	enoughRecords := s.MaxRecords > 0 && s.Matched >= s.MaxRecords
	enoughBytes := s.MaxBytes > 0 && s.Bytes >= s.MaxBytes
	if enoughRecords || enoughBytes {
		return errLimit
	}
	return context.Cause(ctx)
}

// consume goes through the fetched records of one partition, and advances its span.
func (s *scan) consume(ctx context.Context, f *kafkaadmin.Fetched, span *Span) error {
	if err := s.limit(ctx); err != nil {
		return err
	}
	if errors.Is(f.Err, kerr.OffsetOutOfRange) {
		return s.skipDeleted(ctx, f, span)
	}
	records, next, damaged := f.Records()
	// Only a scan that follows expects empty fetches. Any other has a span that ends within the log.
	isEmpty := damaged == nil && next == span.Next
	if f.Err != nil || (isEmpty && !s.Follow) {
		return s.stuck(f, span)
	}
	if err := s.checkAligned(f, span.Next); err != nil {
		return err
	}
	delete(s.stuckSince, f.Partition)
	s.aligned[f.Partition] = s.aligned[f.Partition] || next > span.Next
	if err := s.readOnPastGap(f, span, next); err != nil {
		return err
	}
	judge := s.judge(f, records)
	for r := range s.prepared(ctx, s.inRange(records, span.End)) {
		span.Next = r.Offset
		if err := s.offer(ctx, r, judge); err != nil {
			return err
		}
	}
	span.Next = next
	return damaged
}

// inRange returns the records that the query asks for, without transaction markers. They all come before the offset end.
func (s *scan) inRange(records []*kgo.Record, end int64) []*kgo.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return r.Offset >= end || r.Attrs.IsControl() || s.isBeforeFrom(r) })
}

// checkAligned fails if batches overlap: the previous fetch ended with a batch up to from-1, and this one has a batch that begins before
// from.
func (s *scan) checkAligned(f *kafkaadmin.Fetched, from int64) error {
	if s.aligned[f.Partition] && f.Straddles() {
		return fmt.Errorf("partition %q: the log is damaged: two batches have offset %d", f.Name(), from-1)
	}
	return nil
}

// judge returns what finds out whether the transactions of the fetched records are committed, aborted or open. A scan of committed records
// needs none, and gets nil.
func (s *scan) judge(f *kafkaadmin.Fetched, records []*kgo.Record) *outcomes {
	if !s.Uncommitted {
		return nil
	}
	return newOutcomes(s.admin.Client(), s.partitions[f.Partition], records)
}

// isBeforeFrom reports whether a record comes before From. That can happen in a scan that follows: if From is an offset or a time that the
// log has not reached yet, the scan starts at the log's end and skips records. Timestamps can be out of order, so once one record has reached
// the time, all later ones of its partition count.
func (s *scan) isBeforeFrom(r *kgo.Record) bool {
	from, byTime := s.From.Time()
	if !byTime || !s.Follow || len(s.Resume) > 0 {
		return s.From.After(r.Offset)
	}
	s.begun[r.Partition] = s.begun[r.Partition] || !r.Timestamp.Before(from)
	return !s.begun[r.Partition]
}

// offer emits a record if it matches. In a table, the record first removes the earlier row of its key, whether or not it matches.
func (s *scan) offer(ctx context.Context, r *Record, judge *outcomes) error {
	if err := s.limit(ctx); err != nil {
		return err
	}
	s.noteTime(r.Record)
	if s.table != nil && !s.table.supersede(r.Record) {
		s.Scanned++
		s.Bytes += int64(r.Size())
		return nil
	}
	match, err := s.examine(ctx, r, judge)
	if !match || err != nil {
		return err
	}
	if err := s.emit(r); err != nil {
		return err
	}
	s.Matched++
	return nil
}

// examine applies the filter to a record, and counts it.
func (s *scan) examine(ctx context.Context, r *Record, judge *outcomes) (bool, error) {
	size := r.Size()
	if s.Redact != nil {
		s.Redact(r.Record)
	}
	match, failure := s.verdictOn(ctx, r)
	if match {
		r.Transaction = judge.of(ctx, r.Record)
	}
	if ctx.Err() != nil { // the result may be that of an interrupted filter
		return false, context.Cause(ctx)
	}
	if errors.Is(failure, ErrRegistry) {
		return false, fmt.Errorf("the filter cannot be applied to %s:%d@%d: %w", r.Topic, r.Partition, r.Offset, failure)
	}
	if failure != nil {
		s.FilterFailures++
		s.FilterError = failure
	}
	s.Scanned++
	s.Bytes += int64(size)
	return match, nil
}

// stuck notes that a partition's fetch has brought nothing. It returns an error if a retry cannot help, or after Patience. Empty fetches are
// tolerated for longer while other partitions advance, since those may have filled the responses.
func (s *scan) stuck(f *kafkaadmin.Fetched, span *Span) error {
	if f.Err != nil && !isTransient(f.Err) {
		return f.Err
	}
	since, ok := s.stuckSince[f.Partition]
	if !ok {
		s.stuckSince[f.Partition] = time.Now()
	} else if time.Since(since) > s.Patience && (f.Err != nil || !s.busy) {
		if f.Err != nil {
			return f.Err
		}
		return fmt.Errorf("partition %q: no records at offset %d for %v, though it ends at %d: a quota may hold them back, or the "+
			"object store if they are tiered", f.Name(), span.Next, s.Patience, span.End)
	}
	return nil
}

// isTransient reports whether an error may go away by itself. Any error that is not a broker's refusal may, such as a lost connection.
func isTransient(err error) bool {
	code, refused := errors.AsType[*kerr.Error](err)
	return !refused || code.Retriable || errors.Is(err, kerr.FencedLeaderEpoch)
}

// skipDeleted handles OFFSET_OUT_OF_RANGE. If the log's start has passed the span's next offset, the scan goes on from that start. Otherwise
// it fails.
func (s *scan) skipDeleted(ctx context.Context, f *kafkaadmin.Fetched, span *Span) error {
	bounds, err := s.admin.Bounds(ctx, s.partitions[f.Partition:f.Partition+1], s.Isolation())
	start := min(bounds.Start[f.TopicPartition], span.End)
	if start <= span.Next {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		if err != nil {
			return err
		}
		return fmt.Errorf("offset %d: %w", span.Next, f.Err)
	}
	s.Deleted += start - span.Next
	span.Next = start
	s.aligned[f.Partition] = false
	return nil
}
