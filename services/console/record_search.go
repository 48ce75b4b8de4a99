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
	p.Data["Newest"], p.Data["FilterFields"], p.Data["Forms"] = browsing, browse.FilterFields, kafkaadmin.PositionForms
	decoding := r.decoding()
	chosen, columnsErr := r.chosenColumns(maxChosenColumns)
	columns := newColumns(chosen, r.FormValue("filter"), r.FormValue("q"))
	q, err := r.recordQuery(t.Name, decoding)
	q.MaxRecords, p.Problem, p.Data["Decoding"], p.Data["Columns"] = searchRecordLimit, errors.Join(err, columnsErr), decoding, columns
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
		p.Data["Within"], p.Data["Older"], found.Unstable, p.Problem = spans.String(), found.older.String(), unstable, problem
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
	p.Data["Exports"], p.Data["Left"] = r.exports(t.Name, columns.Paths, found.read), found.Rest.Offsets()+found.older.Offsets()
	p.Data["Rows"], p.Data["Progress"], p.Data["Unstable"], p.Problem = rows, found.Progress, found.Unstable, cmp.Or(p.Problem, err)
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
	q.MaxRecords, q.MaxBytes = 4*searchRecordLimit, searchByteLimit
	deadline := time.Now().Add(searchTimeLimit)
	found, err = r.collect(q, columns)
	found.older, fill = older, fill && err == nil && len(found.Rest) == 0
	last := found
	for n, growth := 2*searchRecordLimit, 2; fill && n >= searchRecordLimit && len(found.rows) < searchRecordLimit; n *= growth {
		q.Resume, older = splitNewest(found.older, n)
		if q.MaxTime, q.MaxBytes = time.Until(deadline), q.MaxBytes-last.Bytes; len(q.Resume) == 0 || q.MaxTime <= 0 || q.MaxBytes <= 0 {
			break
		}
		switch last, err = r.collect(q, columns); {
		case err != nil && time.Now().Before(deadline):
			return found, err
		case err != nil || len(last.Rest) > 0:
			n, growth, err = n/4, 1, nil
		default:
			found.prepend(last, older)
		}
	}
	return found, err
}

// prepend adds the results of the stretch just before those that were read.
func (f *results) prepend(before results, older browse.Cursor) {
	f.rows, f.older = append(before.rows, f.rows...), older
	f.Scanned, f.Matched = f.Scanned+before.Scanned, f.Matched+before.Matched
	f.Bytes, f.Deleted = f.Bytes+before.Bytes, f.Deleted+before.Deleted
	f.FilterFailures, f.FilterError = f.FilterFailures+before.FilterFailures, cmp.Or(f.FilterError, before.FilterError)
	for _, s := range before.read {
		if i := slices.IndexFunc(f.read, func(read browse.Span) bool { return read.Partition == s.Partition }); i >= 0 {
			f.read[i].Next = s.Next
		}
	}
}

// searchedSpans returns the offsets that a backward search has before it. An offline partition is left out, with an error.
func (r *request) searchedSpans(t *kafkaadmin.Topic, q browse.Query) (spans browse.Cursor, unstable int64, err error) {
	if spans, err = browse.ParseCursor(r.FormValue("within")); spans != nil || err != nil {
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
		if s.End = cut; s.Next < cut {
			older = append(older, s)
		}
	}
	return newest, older
}
