package records

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"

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
	cells             []string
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

// prepare decodes what Write will print of a record. It takes no lock, so that many records can be prepared at a time.
func (w *Writer) prepare(ctx context.Context, r *browse.Record) {
	switch isEncoded := w.format == output.FormatJSON || w.format == output.FormatYAML; {
	case w.format == formatRaw, w.format == output.FormatName, isEncoded && !r.Decodes():
	case w.format == formatValue:
		r.DecodedValue(ctx)
	default:
		r.DecodedKey(ctx)
		r.DecodedValue(ctx)
	}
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
		line = append(r.DecodedValue(ctx).AppendLine(line), w.delimiter...)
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
	cells := w.cells[:0]
	if w.withTopic {
		cells = append(cells, r.Topic)
	}
	cells = append(cells, strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10), r.Timestamp.Format("2006-01-02T15:04:05.000"),
		cmp.Or(oneLine(r.DecodedKey(ctx)), `""`))
	if w.format == output.FormatWide {
		headers := output.Map(r.Headers, func(h kgo.RecordHeader) string { return h.Key + "=" + oneLine(browse.Decode(h.Value)) })
		cells = append(cells, phrase.SizeCell(int64(r.Size())), string(r.DecodedValue(ctx).Format), output.Cell(headers))
	}
	if w.withOutcome {
		cells = append(cells, cmp.Or(string(r.Transaction), "-"))
	}
	w.cells = cells
	var titles []string
	if w.widths == nil {
		titles = w.titles()
		w.widths = output.Map(titles, func(title string) int { return max(len(title), 8) })
	}
	for i, c := range cells {
		if n := output.Width(c); n <= output.MaxColumnWidth {
			w.widths[i] = max(w.widths[i], n)
		}
	}
	if titles != nil {
		line = append(w.appendCells(line, titles), "VALUE\n"...)
	}
	line = w.appendCells(line, cells)
	valueStart := len(line)
	line = r.DecodedValue(ctx).AppendLine(line)
	if len(line) == valueStart {
		line = append(line, `""`...)
	}
	return append(line, '\n')
}

// titles are those of the columns before the value.
func (w *Writer) titles() (titles []string) {
	if w.withTopic {
		titles = append(titles, "TOPIC")
	}
	titles = append(titles, "PARTITION", "OFFSET", "TIME", "KEY")
	if w.format == output.FormatWide {
		titles = append(titles, "SIZE", "FORMAT", "HEADERS")
	}
	if w.withOutcome {
		titles = append(titles, "TRANSACTION")
	}
	return titles
}

func (w *Writer) appendCells(line []byte, cells []string) []byte {
	for i, c := range cells {
		line = append(output.AppendPadded(line, c, w.widths[i]), "  "...)
	}
	return line
}

func oneLine(d browse.Decoded) string { return string(d.AppendLine(make([]byte, 0, 64))) }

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
