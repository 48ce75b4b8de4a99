package console

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// results are what a page of a search has found.
type results struct {
	browse.Progress
	rows []record
	// read are the offsets that it has been through. older are those that a backward search has not come to.
	read, older browse.Cursor
}

// searchRecords searches forward, or backward from the newest records. With nothing to search for, it pages backward.
func searchRecords(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	browsing := cmp.Or(r.FormValue("q"), r.FormValue("filter"), r.FormValue("from"), r.FormValue("to")) == ""
	backward := browsing || r.FormValue("newest") != ""
	p.Data["Newest"] = browsing
	p.Data["FilterFields"] = browse.FilterFields
	p.Data["Forms"] = kafkaadmin.PositionForms
	decoding := r.decoding()
	chosen, columnsErr := r.chosenColumns(maxChosenColumns)
	columns := newColumns(chosen, r.FormValue("filter"), r.FormValue("q"))
	q, err := r.recordQuery(t.Name, decoding)
	q.MaxRecords = searchRecordLimit
	p.Problem = errors.Join(err, columnsErr)
	p.Data["Decoding"] = decoding
	p.Data["Columns"] = columns
	if q.Partitions == nil && t.Offline > 0 && t.Offline < t.PartitionCount {
		p.Data["Offline"] = t.Offline
		q.Partitions = lists.Pick(t.Partitions, func(p kafkaadmin.Partition) (int32, bool) { return p.Partition, p.Leader >= 0 })
	}
	if p.Problem != nil {
		return p, nil //nolint:nilerr // The page shows it under the form.
	}
	var found results
	if backward {
		spans, unstable, problem := r.searchedSpans(t, q)
		found, err = r.collectBackward(q, spans, columns, !browsing)
		p.Data["Within"] = spans.String()
		p.Data["Older"] = found.older.String()
		found.Unstable = unstable
		p.Problem = problem
	} else {
		found, err = r.collect(q, columns)
	}
	if deniedOn(err) != "" {
		return nil, err
	}
	rows := found.rows
	// Within one partition the log's order matters more than the producers' clocks.
	if slices.ContainsFunc(rows, func(row record) bool { return row.Partition != rows[0].Partition }) {
		slices.SortStableFunc(rows, func(a, b record) int { return a.Time.Compare(b.Time) })
	}
	if backward {
		slices.Reverse(rows)
	}
	p.Data["Exports"] = r.exports(t.Name, columns.Paths, found.read)
	p.Data["Left"] = found.Rest.Offsets() + found.older.Offsets()
	p.Data["Rows"] = rows
	p.Data["Progress"] = found.Progress
	p.Data["Unstable"] = found.Unstable
	if p.Problem == nil {
		p.Problem = err
	}
	return p, nil
}

func (r *request) collect(q browse.Query, columns *columns) (found results, err error) {
	var whole browse.Cursor
	q.OnProgress = func(begun browse.Progress) error {
		if whole == nil {
			whole = slices.Clone(begun.Rest)
		}
		return nil
	}
	found.Progress, err = r.scan(q, func(match *browse.Record) error {
		row := newRecord(r.Context(), match, inList())
		row.Fields = columns.read(r.Context(), match)
		found.rows = append(found.rows, row)
		return nil
	})
	found.read = whole.Before(found.Rest)
	return found, err
}

// collectBackward reads the ends of the spans. To fill the page, it goes on with ever longer stretches before them. A log can only
// be read forward, so a stretch counts only if it was read to its end.
func (r *request) collectBackward(q browse.Query, spans browse.Cursor, columns *columns, fill bool) (found results, err error) {
	window, older := splitNewest(spans, searchRecordLimit)
	if q.Resume == nil {
		q.Resume = window
	}
	if len(q.Resume) == 0 {
		return found, nil
	}
	q.MaxRecords = 4 * searchRecordLimit
	q.MaxBytes = searchByteLimit
	deadline := time.Now().Add(searchTimeLimit)
	found, err = r.collect(q, columns)
	found.older = older
	fill = fill && err == nil && len(found.Rest) == 0
	last := found
	for n, growth := 2*searchRecordLimit, 2; fill && n >= searchRecordLimit && len(found.rows) < searchRecordLimit; n *= growth {
		q.Resume, older = splitNewest(found.older, n)
		q.MaxTime = time.Until(deadline)
		q.MaxBytes = q.MaxBytes - last.Bytes
		if len(q.Resume) == 0 || q.MaxTime <= 0 || q.MaxBytes <= 0 {
			break
		}
		last, err = r.collect(q, columns)
		switch {
		case err != nil && time.Now().Before(deadline):
			return found, err
		case err != nil || len(last.Rest) > 0:
			n = n / 4
			growth = 1
			err = nil
		default:
			found.prepend(last, older)
		}
	}
	return found, err
}

// prepend adds the results of the stretch just before those that were read.
func (f *results) prepend(before results, older browse.Cursor) {
	f.rows = append(before.rows, f.rows...)
	f.older = older
	f.Scanned = f.Scanned + before.Scanned
	f.Matched = f.Matched + before.Matched
	f.Bytes = f.Bytes + before.Bytes
	f.Deleted = f.Deleted + before.Deleted
	f.FilterFailures = f.FilterFailures + before.FilterFailures
	if f.FilterError == nil {
		f.FilterError = before.FilterError
	}
	for _, s := range before.read {
		if i := slices.IndexFunc(f.read, func(read browse.Span) bool { return read.Partition == s.Partition }); i >= 0 {
			f.read[i].Next = s.Next
		}
	}
}

// searchedSpans returns the offsets that a backward search has before it. An offline partition is left out, with an error.
func (r *request) searchedSpans(t *kafkaadmin.Topic, q browse.Query) (spans browse.Cursor, unstable int64, err error) {
	spans, err = browse.ParseCursor(r.FormValue("within"))
	if spans != nil || err != nil {
		return spans, 0, err
	}
	partitions, err := kafkaadmin.Selection{Topic: t.Name, Partitions: q.Partitions}.Of(t.Partitions)
	if err != nil {
		return nil, 0, err
	}
	stretches, err := r.admin.Stretches(r.Context(), partitions, q.From, q.To, q.Isolation())
	spans = lists.Pick(stretches, func(s kafkaadmin.Stretch) (browse.Span, bool) {
		return browse.Span{Partition: s.Partition, Next: s.From, End: s.To}, s.From < s.To
	})
	return spans, lists.Sum(stretches, func(s kafkaadmin.Stretch) int64 { return s.Unstable }), err
}

// splitNewest takes about n offsets from the ends of the spans, and at least a record and its transaction marker from each.
func splitNewest(spans browse.Cursor, n int) (newest, older browse.Cursor) {
	for _, s := range spans {
		cut := max(s.Next, s.End-int64(max(2, n/len(spans))))
		newest = append(newest, browse.Span{Partition: s.Partition, Next: cut, End: s.End})
		s.End = cut
		if s.Next < cut {
			older = append(older, s)
		}
	}
	return newest, older
}
