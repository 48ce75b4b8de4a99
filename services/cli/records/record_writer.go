package records

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/rivo/uniseg"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// The values of -o that only consume has.
const (
	formatValue = "value"
	formatRaw   = "raw"
)

// Writer prints records as they arrive, also from several scans at once.
type Writer struct {
	mu                sync.Mutex
	out               *bufio.Writer
	written           int64
	withOutcome       bool
	withTopic         bool
	format, delimiter string
	terminal, decodes bool
	line              []byte
	// widths of a table's columns only grow, since later records are not known yet.
	widths []int
	// checksKeys is set if the user chose their decoder. Otherwise a number can look like the id of a schema.
	checksKeys bool
	// undecoded is the first failure to apply a schema or a chosen decoder.
	undecoded error
}

func recordWriter(s *session.Session, decodes bool) *Writer {
	out := s.Cmd.OutOrStdout()
	return &Writer{out: bufio.NewWriterSize(out, 64<<10), format: s.Format, delimiter: "\n", terminal: output.IsTerminal(out), decodes: decodes}
}

// NewJSONWriter returns a writer of the lines that 'consume -o json' prints, with the records' bytes undecoded.
func NewJSONWriter(out io.Writer) *Writer {
	return &Writer{out: bufio.NewWriter(out), format: output.FormatJSON}
}

// Written returns the number of records so far.
func (w *Writer) Written() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written
}

// Flush writes out what is buffered.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.out.Flush()
}

// reached reports whether a limit on the records, if there is one, is used up.
func (w *Writer) reached(limit int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return limit > 0 && w.written >= limit
}

// writeAll returns once the records have left the buffer.
func (w *Writer) writeAll(ctx context.Context, fetches kgo.Fetches, q browse.Query) error {
	for r := range fetches.RecordsAll() {
		if err := w.Write(ctx, browse.NewRecord(r, q.Registry).With(q.Decoders), 0); err != nil {
			return err
		}
	}
	return w.Flush()
}

// Write returns errEnough when it has printed the last record of a limit, and for those after it.
func (w *Writer) Write(ctx context.Context, r *browse.Record, limit int64) (err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.written++
	if limit > 0 && w.written > limit {
		return errEnough
	}
	line := w.line[:0]
	switch w.format {
	case output.FormatJSON:
		line = append(r.AppendJSON(ctx, line), '\n')
	case output.FormatYAML:
		line, err = output.AppendYAML(append(line, "---\n"...), r.AppendJSON(ctx, nil))
	case output.FormatName:
		line = fmt.Appendf(line, "%s:%d@%d\n", r.Topic, r.Partition, r.Offset)
	case formatValue:
		line = append(append(line, oneLine(r.DecodedValue(ctx))...), w.delimiter...)
	case formatRaw:
		value := r.Value
		if w.terminal {
			value = []byte(browse.Escape(string(value)))
		}
		line = append(append(line, value...), w.delimiter...)
	default:
		line = w.appendRow(ctx, line, r)
	}
	if w.decodes && w.undecoded == nil && w.format != formatRaw {
		if failure := r.DecodedValue(ctx).Err; failure != nil {
			w.undecoded = fmt.Errorf("not all values could be decoded; the first is at %s:%d@%d: %w", r.Topic, r.Partition, r.Offset, failure)
		} else if w.checksKeys && r.DecodedKey(ctx).Err != nil {
			w.undecoded = fmt.Errorf("not all keys could be decoded; the first is at %s:%d@%d: %w", r.Topic, r.Partition, r.Offset, r.DecodedKey(ctx).Err)
		}
	}
	w.line = line
	_, writeErr := w.out.Write(line)
	if err == nil {
		err = writeErr
	}
	if err == nil && w.written == limit {
		return errEnough
	}
	return err
}

func (w *Writer) appendRow(ctx context.Context, line []byte, r *browse.Record) []byte {
	header := "PARTITION OFFSET TIME KEY VALUE"
	cells := []string{strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10), r.Timestamp.Format("2006-01-02T15:04:05.000"), cmp.Or(oneLine(r.DecodedKey(ctx)), `""`)}
	if w.format == output.FormatWide {
		header = "PARTITION OFFSET TIME KEY SIZE FORMAT HEADERS VALUE"
		headers := output.Map(r.Headers, func(h kgo.RecordHeader) string { return h.Key + "=" + oneLine(browse.Decode(h.Value)) })
		cells = append(cells, phrase.SizeCell(int64(r.Size())), string(r.DecodedValue(ctx).Format), output.Cell(headers))
	}
	if w.withOutcome {
		header = strings.Replace(header, "VALUE", "TRANSACTION VALUE", 1)
		cells = append(cells, cmp.Or(string(r.Transaction), "-"))
	}
	if w.withTopic {
		header = "TOPIC " + header
		cells = append([]string{r.Topic}, cells...)
	}
	rows := [][]string{append(cells, cmp.Or(oneLine(r.DecodedValue(ctx)), `""`))}
	if w.widths == nil {
		rows = [][]string{strings.Fields(header), rows[0]}
		w.widths = output.Map(rows[0], func(title string) int { return max(len(title), 8) })
	}
	for i, c := range cells {
		if n := uniseg.StringWidth(c); n <= output.MaxColumnWidth {
			w.widths[i] = max(w.widths[i], n)
		}
	}
	for _, row := range rows {
		for i := range cells {
			line = append(append(line, output.Pad(row[i], w.widths[i])...), "  "...)
		}
		line = append(append(line, row[len(cells)]...), '\n')
	}
	return line
}

// oneLine is safe for a terminal, and keeps JSON valid.
func oneLine(d browse.Decoded) string {
	var compact bytes.Buffer
	switch {
	case d.Format == browse.Null:
		return "null"
	case d.Format == browse.Hex:
		return "0x" + d.Text
	case d.Structured() && json.Compact(&compact, []byte(d.Text)) == nil:
		return string(browse.AppendSafeJSON(nil, compact.Bytes()))
	}
	return browse.Escape(d.Text)
}

// unescapeFlag reads the characters that are hard to type in a shell.
func unescapeFlag(text string) string {
	return strings.NewReplacer(`\t`, "\t", `\n`, "\n", `\r`, "\r", `\0`, "\x00", `\\`, `\`).Replace(text)
}

func isFile(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
