package browse

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
)

// A table is a topic read as the latest record of each key, which is what compaction would leave of it. This file builds one in memory
// while a scan reads the whole range, and then emits its rows.

// A table is whole or is not shown, because a part would pass old values off as the latest.
var (
	ErrTableTooLarge   = errors.New("the latest records take more memory than the limit")
	ErrTableUnfinished = errors.New("the scan has reached its limit of time or bytes before the end of the topic")
	ErrTableOvertaken  = errors.New("the topic is written and compacted faster than it is read")
)

// What a row and each of its headers take beside their bytes.
const (
	rowOverheadBytes    = 256
	headerOverheadBytes = 48
)

// maxExtensions is how often a scan may find gaps even among the records that were written since it last extended its range.
const maxExtensions = 4

// rowKey includes the partition, as compaction does.
type rowKey struct {
	key       string
	partition int32
}

// keyTable has the latest record of each key, if that matches the filter. So a filter saves memory, and never finds an older value.
type keyTable struct {
	rows                     map[rowKey]*kgo.Record
	bytes, maxBytes, keyless int64
	extensions               map[int32]extension
}

// extension is the last of count stretches that a scan has added to a partition's range. Each begins at the end of the one before.
type extension struct {
	end   int64
	count int
}

func rowBytes(r *kgo.Record) int64 {
	return int64(NewRecord(r, nil).Size() + len(r.Key) + rowOverheadBytes + headerOverheadBytes*len(r.Headers))
}

// supersede removes the row of a record's key, and reports whether the record can be a row itself.
func (t *keyTable) supersede(r *kgo.Record) bool {
	if r.Key == nil {
		t.keyless++
		return false
	}
	key := rowKey{string(r.Key), r.Partition}
	if old := t.rows[key]; old != nil {
		t.bytes -= rowBytes(old)
		delete(t.rows, key)
	}
	return r.Value != nil
}

func (t *keyTable) add(r *Record) error {
	t.bytes += rowBytes(r.Record)
	if t.bytes > t.maxBytes {
		return fmt.Errorf("%w of %s", ErrTableTooLarge, phrase.Size(t.maxBytes))
	}
	t.rows[rowKey{string(r.Key), r.Partition}] = detached(r.Record)
	return nil
}

// readOnPastGap moves the end of a table's span after a fetch that lacked some offsets. Compaction may have removed those since the scan
// began, in favor of records beyond its end, and their keys would be missing. Such records are below the fetch's last stable offset.
// Only a gap moves the end, so a reader that is slower than the producers finishes in the part that is not yet compacted. If the cleaner
// keeps overtaking it, it would never get there, and fails. next is the offset after the fetch.
func (s *scan) readOnPastGap(f *kafkaadmin.Fetched, span *Span, next int64) error {
	end := kafkaadmin.BeforeEnd(0)
	if s.table == nil || cmp.Or(s.To, end) != end || !f.HasGaps() {
		return nil
	}
	last, isExtended := s.table.extensions[f.Partition]
	if !isExtended {
		last.end = span.End
	}
	span.End = max(span.End, f.StableOffset())
	if next > last.end && next < span.End {
		last = extension{end: span.End, count: last.count + 1}
	}
	s.table.extensions[f.Partition] = last
	if last.count > maxExtensions {
		return fmt.Errorf("%w: raise its min.compaction.lag.ms, or the reader's quota", ErrTableOvertaken)
	}
	return nil
}

// runForTable reads the whole range, and then emits the rows in the order of their keys' bytes. MaxRecords and Matched count rows.
func (s *scan) runForTable(ctx context.Context) (Progress, error) {
	emit := s.emit
	maxRows := s.MaxRecords
	s.table = &keyTable{rows: map[rowKey]*kgo.Record{}, maxBytes: s.TableBytes, extensions: map[int32]extension{}}
	s.emit = s.table.add
	s.MaxRecords = 0
	p, err := s.run(ctx)
	if err != nil {
		return p, err
	}
	if len(p.Rest) > 0 {
		return p, ErrTableUnfinished
	}
	rows := slices.SortedFunc(maps.Values(s.table.rows), func(a, b *kgo.Record) int {
		return cmp.Or(bytes.Compare(a.Key, b.Key), cmp.Compare(a.Partition, b.Partition))
	})
	p.Matched = int64(len(rows))
	p.Keyless = s.table.keyless
	if maxRows > 0 {
		rows = rows[:min(maxRows, p.Matched)]
	}
	for _, row := range rows {
		if err := emit(NewRecord(row, s.Registry).With(s.Decoders)); err != nil {
			return p, err
		}
	}
	return p, nil
}
