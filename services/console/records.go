package console

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"html/template"
	"net/http"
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
		p.Line = highlight(line, false)
		p.Body = highlight(body, true)
	} else {
		p.Line = marked(line)
		p.Body = marked(body)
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

func (r *request) scan(q browse.Query, emit func(*browse.Record) error) (browse.Progress, error) {
	return browse.Scan(r.Context(), r.kafka, r.limited(q), emit)
}

// limited adds the console's limits and redaction. Every query whose records are shown must go through it.
func (r *request) limited(q browse.Query) browse.Query {
	q.MaxBytes = cmp.Or(q.MaxBytes, searchByteLimit)
	q.MaxTime = cmp.Or(q.MaxTime, searchTimeLimit)
	q.Patience = searchTimeLimit / 2
	q.Registry = r.registry(q.Topic)
	// Before the filter, which would otherwise reveal values one question at a time.
	if r.console.records != recordsAll {
		q.Redact = func(raw *kgo.Record) {
			raw.Value = nil
			raw.Headers = nil
		}
	}
	return q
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
	if err != nil {
		return nil, err
	}
	if decoding.err != nil {
		return nil, decoding.err
	}
	switch part := r.FormValue("download"); {
	case part == "":
		p.Data["Record"] = newRecord(r.Context(), found, inFull())
		p.Data["Decoding"] = decoding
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
		return nil, badInput("Cannot download %.40q: expected key, value or json.", part)
	}
	p.fileName = fmt.Sprintf("%s-%d-%d.%s", t.Name, found.Partition, found.Offset, r.FormValue("download"))
	return p, nil
}
