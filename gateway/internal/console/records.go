package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// One request of a search stops at the first of these limits, and offers to continue.
const (
	searchRecordLimit = 100
	searchByteLimit   = 256 << 20
	searchTimeLimit   = 10 * time.Second
)

// detail is how much of a record a page shows.
type detail struct{ valueBytes, headers, headerBytes int }

func inList() detail { return detail{1500, 10, 120} }
func inFull() detail { return detail{128 << 10, 200, 1 << 10} }

// payload is a key or a value, ready to be shown.
type payload struct {
	Format     browse.Format
	SchemaID   int32
	SchemaGUID string
	Err        error
	Bytes      int
	Line, Body template.HTML
	Clipped    bool
	// Dump has the offsets, digits and text of bytes that are shown as hex.
	Dump string
}

func newPayload(d browse.Decoded, raw []byte, maxBytes int) payload {
	const lineBytes = 200
	p := payload{Format: d.Format, SchemaID: d.SchemaID, SchemaGUID: d.SchemaGUID, Err: d.Err, Bytes: len(raw), Clipped: len(d.Text) > maxBytes}
	if line, body := clip(d.Text, lineBytes), clip(d.Text, maxBytes); d.Structured() {
		p.Line, p.Body = highlight(line, false), highlight(body, true)
	} else {
		p.Line, p.Body = marked(line), marked(body)
		if trimSpace(line) == "" {
			p.Line = markedName(line)
		}
	}
	if d.Format == browse.Hex {
		p.Dump = hex.Dump(raw[:min(len(raw), maxBytes/2)])
	}
	return p
}

// record shares no memory with the fetch response.
type record struct {
	Partition   int32
	Offset      int64
	Time        time.Time
	Path        string
	Key, Value  payload
	Headers     []header
	MoreHeaders int
	Transaction browse.Outcome
	Fields      recordFields
}

type header struct {
	Name  template.HTML
	Value payload
}

func recordPath(r *kgo.Record) string {
	return fmt.Sprintf("%s/records/%d/%d", topicPath(r.Topic), r.Partition, r.Offset)
}

func newRecord(ctx context.Context, r *browse.Record, d detail) record {
	out := record{
		Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp, Path: recordPath(r.Record),
		Key: newPayload(r.DecodedKey(ctx), r.Key, d.valueBytes), Value: newPayload(r.DecodedValue(ctx), r.Value, d.valueBytes),
		MoreHeaders: max(0, len(r.Headers)-d.headers), Transaction: r.Transaction,
	}
	for _, h := range r.Headers[:len(r.Headers)-out.MoreHeaders] {
		out.Headers = append(out.Headers, header{marked(clip(h.Key, d.headerBytes)), newPayload(browse.Decode(h.Value), h.Value, d.headerBytes)})
	}
	return out
}

// scan is the console's only way to records.
func (r *request) scan(q browse.Query, emit func(*browse.Record) error) (browse.Progress, error) {
	q.MaxBytes, q.MaxTime, q.Patience = searchByteLimit, cmp.Or(q.MaxTime, searchTimeLimit), searchTimeLimit/2
	q.Registry = r.registry()
	// Before the filter, which would otherwise reveal values one question at a time.
	if r.console.records != recordsAll {
		q.Redact = func(raw *kgo.Record) { raw.Value, raw.Headers = nil, nil }
	}
	return browse.Scan(r.Context(), r.kafka, q, emit)
}

func (r *request) recordQuery(topic string, decoding decoding) (browse.Query, error) {
	q := browse.Query{Topic: topic, Uncommitted: r.FormValue("uncommitted") != "", Decoders: decoding.Decoders}
	var errs [5]error
	q.From, errs[0] = kafkaadmin.ParsePosition(r.FormValue("from"), r.now.UTC())
	q.To, errs[1] = kafkaadmin.ParsePosition(r.FormValue("to"), r.now.UTC())
	q.Resume, errs[2] = browse.ParseCursor(r.FormValue("cursor"))
	q.Filter, errs[3] = browse.NewFilter(r.FormValue("filter"), r.FormValue("q"))
	if ids := r.FormValue("partitions"); ids != "" {
		q.Partitions, errs[4] = kafkaadmin.ParseIDs(ids)
	}
	return q, errors.Join(decoding.err, errors.Join(errs[:]...))
}

// searchRecords searches forward. With nothing to search for, it pages backward from the newest records.
func searchRecords(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	newest := cmp.Or(r.FormValue("q"), r.FormValue("filter"), r.FormValue("from"), r.FormValue("to")) == ""
	p.Data["Newest"], p.Data["FilterFields"], p.Data["Forms"] = newest, browse.FilterFields, kafkaadmin.PositionForms
	decoding := r.decoding()
	chosen, columnsErr := r.chosenColumns(maxChosenColumns)
	columns := newColumns(chosen, r.FormValue("filter"), r.FormValue("q"))
	q, err := r.recordQuery(t.Name, decoding)
	q.MaxRecords, p.Problem, p.Data["Decoding"], p.Data["Columns"] = searchRecordLimit, errors.Join(err, columnsErr), decoding, columns
	if q.Partitions == nil && t.Offline > 0 && t.Offline < t.PartitionCount {
		p.Data["Offline"] = t.Offline
		for _, partition := range t.Partitions {
			if partition.Leader >= 0 {
				q.Partitions = append(q.Partitions, partition.Partition)
			}
		}
	}
	valid := p.Problem == nil
	if valid && newest {
		q.Resume, p.Problem = r.newestWindow(t, q, p.Data)
		q.MaxRecords, valid = 4*searchRecordLimit, len(q.Resume) > 0
	}
	if !valid {
		return p, nil
	}
	var rows []record
	var whole browse.Cursor
	q.OnProgress = func(begun browse.Progress) error {
		if whole == nil {
			whole = slices.Clone(begun.Rest)
		}
		return nil
	}
	progress, err := r.scan(q, func(found *browse.Record) error {
		row := newRecord(r.Context(), found, inList())
		row.Fields = columns.read(r.Context(), found)
		rows = append(rows, row)
		return nil
	})
	p.Data["Exports"] = r.exports(t.Name, columns.Paths, whole.Before(progress.Rest))
	if deniedOn(err) != "" {
		return nil, err
	}
	// Within one partition the log's order matters more than the producers' clocks.
	if slices.ContainsFunc(rows, func(row record) bool { return row.Partition != rows[0].Partition }) {
		slices.SortStableFunc(rows, func(a, b record) int { return a.Time.Compare(b.Time) })
	}
	if newest {
		slices.Reverse(rows)
	} else {
		p.Data["Unstable"] = progress.Unstable
	}
	p.Data["Rows"], p.Data["Progress"], p.Problem = rows, progress, cmp.Or(p.Problem, err)
	return p, nil
}

// newestWindow returns the offsets to show, and puts the earlier ones into data. An offline partition is left out, with an error.
func (r *request) newestWindow(t *kafkaadmin.Topic, q browse.Query, data fields) (browse.Cursor, error) {
	spans, err := browse.ParseCursor(r.FormValue("within"))
	if err == nil && spans == nil {
		spans, data["Unstable"], err = r.readableSpans(t, q)
	}
	window, older := splitNewest(spans, searchRecordLimit)
	data["Within"], data["Older"] = spans.String(), older.String()
	if q.Resume != nil {
		return q.Resume, err
	}
	return window, err
}

func (r *request) readableSpans(t *kafkaadmin.Topic, q browse.Query) (spans browse.Cursor, unstable int64, err error) {
	partitions, err := kafkaadmin.Selection{Topic: t.Name, Partitions: q.Partitions}.Of(t.Partitions)
	if err != nil {
		return nil, 0, err
	}
	written, err := r.admin.Bounds(r.Context(), partitions, kafkaadmin.ReadUncommitted)
	readable := written
	if !q.Uncommitted {
		readable, err = r.admin.Bounds(r.Context(), partitions, kafkaadmin.ReadCommitted)
	}
	for _, p := range partitions {
		start, end := readable.Start[p.TopicPartition], readable.End[p.TopicPartition]
		unstable += max(0, written.End[p.TopicPartition]-end)
		if start < end {
			spans = append(spans, browse.Span{Partition: p.Partition, Next: start, End: end})
		}
	}
	return spans, unstable, err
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

// recordInPath reads the record that the path names.
func (r *request) recordInPath(decoders browse.Decoders) (*browse.Record, error) {
	tp, offset, err := r.location()
	if err != nil {
		return nil, err
	}
	var found *browse.Record
	q := browse.Query{
		Topic: tp.Topic, Partitions: []int32{tp.Partition}, From: kafkaadmin.AtOffset(offset), To: kafkaadmin.AtOffset(offset + 1),
		Uncommitted: true, Decoders: decoders,
	}
	progress, err := r.scan(q, func(only *browse.Record) error {
		found = only
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case found == nil && len(progress.Rest) > 0:
		return nil, context.DeadlineExceeded
	case found == nil:
		return nil, refuse(http.StatusNotFound, "%s has no record at offset %d. It was deleted, is not written yet, or is a transaction marker.", tp.Name(), offset)
	}
	return found, nil
}

func errValuesHidden() error {
	return refuse(http.StatusForbidden, "This console does not show the values of records (console.records).")
}

func showRecord(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	decoding := r.decoding()
	found, err := r.recordInPath(decoding.Decoders)
	if err = cmp.Or(err, decoding.err); err != nil {
		return nil, err
	}
	switch part := r.FormValue("download"); {
	case part == "":
		p.Data["Record"], p.Data["Decoding"] = newRecord(r.Context(), found, inFull()), decoding
		return p, nil
	case part == "key":
		p.file = found.Key
	case r.console.records != recordsAll:
		return nil, errValuesHidden()
	case part == "value":
		p.file = found.Value
	case part == "json":
		p.file = append(found.AppendJSON(r.Context(), nil), '\n')
	default:
		return nil, badInput("Cannot download %.40q: want key, value or json.", part)
	}
	p.fileName = fmt.Sprintf("%s-%d-%d.%s", t.Name, found.Partition, found.Offset, r.FormValue("download"))
	return p, nil
}
