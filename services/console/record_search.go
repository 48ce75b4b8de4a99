package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// searchRecords searches forward, or backward from the newest records. With nothing to search for, it pages backward.
func searchRecords(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	// A relative time such as -10m is replaced by the moment that it means. So the search's pages, its export and its address have one range,
	// also later and for whoever gets the address.
	from := kafkaadmin.FixedPosition(r.FormValue("from"), r.now)
	to := kafkaadmin.EndOfMoment(from, kafkaadmin.FixedPosition(r.FormValue("to"), r.now), r.now.UTC())
	if from != r.FormValue("from") || to != r.FormValue("to") {
		return &page{redirect: r.with("from", from, "to", to)}, nil
	}
	browsing := cmp.Or(r.FormValue("q"), r.FormValue("filter"), from, to) == ""
	following := r.FormValue("follow") != ""
	p.Data["Newest"] = browsing
	p.Data["FilterFields"] = browse.FilterFields
	p.Data["Forms"] = kafkaadmin.PositionForms
	decoding := r.decoding()
	chosen, columnsErr := r.chosenColumns(maxChosenColumns)
	find := r.FormValue("q")
	if following {
		find = "" // The rows of all updates share one table, so its columns cannot depend on what they find.
	}
	columns := newColumns(chosen, r.FormValue("filter"), find)
	q, err := r.recordQuery(t.Name, decoding)
	q.MaxRecords = searchRecordLimit
	p.Problem = errors.Join(err, columnsErr)
	p.Data["Decoding"] = decoding
	p.Data["Columns"] = columns
	if p.Problem != nil {
		return p, nil //nolint:nilerr // The page shows it under the form.
	}
	order := browse.OldestFirst
	if browsing || r.FormValue("newest") != "" {
		order = browse.NewestFirst
	}
	var found browse.Page
	if following {
		found, err = r.follow(t, q, p)
	} else {
		found, err = browse.Search(r.Context(), r.kafka, r.limited(q), order)
	}
	if deniedOn(err) != "" {
		return nil, err
	}
	p.Problem = err
	if found.Inverted {
		p.Problem = errInverted()
	}
	p.Data["Found"] = found
	if p.Problem == nil && !following && len(found.Rest) == 0 {
		p.Data["Late"] = r.lateSearch(t, q)
	}
	p.Data["Rows"] = lists.Map(found.Records, func(match *browse.Record) record {
		row := newRecord(r.Context(), match, inList())
		row.Fields = columns.read(r.Context(), match)
		return row
	})
	p.Data["Offline"] = partitionList(found.Offline)
	p.Data["Unmerged"] = partitionList(found.Unmerged)
	p.Data["Exports"] = r.exports(t, q, columns.Paths, found)
	return p, nil
}

// lateSearch returns the address of a search for all records in a range of times, or "" if this one cannot have missed any. A range ends
// at the first record from To on, because to read further takes as long as the log is. But a later record may have an earlier time.
func (r *request) lateSearch(t *kafkaadmin.Topic, q browse.Query) string {
	to, endsAtTime := q.To.Time()
	if !endsAtTime {
		return ""
	}
	partitions, _ := kafkaadmin.Selection{Topic: t.Name, Partitions: q.Partitions}.Of(t.Partitions) // The search has checked them.
	ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
	defer cancel()
	rest, err := r.admin.Stretches(ctx, partitions, q.To, kafkaadmin.Position{}, q.Isolation())
	if err == nil && !slices.ContainsFunc(rest, func(s kafkaadmin.Stretch) bool { return s.To-s.From > 1 }) { // The first is not before To.
		return ""
	}
	compared := func(operator string, at time.Time) string {
		return fmt.Sprintf("record.timestamp %s timestamp(%q)", operator, at.UTC().Format(time.RFC3339Nano))
	}
	conditions := []string{compared("<", to)}
	if from, beginsAtTime := q.From.Time(); beginsAtTime {
		conditions = slices.Insert(conditions, 0, compared(">=", from))
	}
	if filter := strings.TrimSpace(r.FormValue("filter")); filter != "" {
		conditions = append(conditions, "("+filter+")")
	}
	return r.with("filter", strings.Join(conditions, " && "), "to", "", "cursor", "")
}

func errInverted() error {
	return badInput("From is after To, so the range is empty. From is the earlier end, also with Newest first.")
}

// partitionList is "partition 3" or "partitions 1, 3", and empty for none.
func partitionList(ids []int32) string {
	const shown = 50
	switch {
	case len(ids) == 0:
		return ""
	case len(ids) == 1:
		return "partition " + joinIDs(ids, "")
	case len(ids) > shown:
		return fmt.Sprintf("partitions %s and %d more", joinIDs(ids[:shown], ", "), len(ids)-shown)
	}
	return "partitions " + joinIDs(ids, ", ")
}

func joinIDs(ids []int32, separator string) string {
	return strings.Join(lists.Map(slices.Sorted(slices.Values(ids)), func(id int32) string { return fmt.Sprint(id) }), separator)
}
