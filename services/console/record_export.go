package console

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// maxExportBytes bounds a file. It is built in memory, so that a failure is a page and never a file that looks whole.
const maxExportBytes = 16 << 20

// export is a pair of links.
type export struct{ Title, JSON, CSV string }

// exports offers the offsets that a page has read, and the whole range of its search in the partitions that it has not skipped.
func (r *request) exports(t *kafkaadmin.Topic, q browse.Query, columns []string, shown browse.Page) []export {
	query := r.URL.Query()
	query["column"] = columns
	links := func(title string) export {
		start := topicPath(t.Name) + "/records/export?" + query.Encode()
		return export{title, start + "&format=jsonl", start + "&format=csv"}
	}
	query.Set("cursor", shown.Read.String())
	thisPage := links("Export this page")
	query.Del("cursor")
	if len(shown.Offline) == 0 {
		return []export{thisPage, links("All pages")}
	}
	searched := lists.Pick(t.Partitions, func(p kafkaadmin.Partition) (int32, bool) {
		return p.Partition, (q.Partitions == nil || slices.Contains(q.Partitions, p.Partition)) && !slices.Contains(shown.Offline, p.Partition)
	})
	query.Set("partitions", joinIDs(searched, ","))
	return []export{thisPage, links("All pages, without " + partitionList(shown.Offline))}
}

func exportRecords(r *request) (*page, error) {
	topic := r.PathValue("topic")
	format := r.FormValue("format")
	columns, columnsErr := r.chosenColumns(maxChosenColumns + 2*maxSearchedColumns)
	q, err := r.recordQuery(topic, r.decoding())
	err = errors.Join(err, columnsErr)
	if err != nil {
		return nil, err
	}
	var file bytes.Buffer
	var write func(context.Context, *browse.Record) error
	switch showsValues := r.console.records == recordsAll; {
	case format == "csv":
		write = newSheet(&file, columns, showsValues).write
	case format != "jsonl":
		return nil, badInput("Cannot export as %.40q: expected jsonl or csv.", format)
	case !showsValues: // Each line would be a tombstone.
		return nil, errValuesHidden()
	default:
		write = func(ctx context.Context, found *browse.Record) error {
			_, err := file.Write(append(found.AppendJSON(ctx, file.AvailableBuffer()), '\n'))
			return err
		}
	}
	const advice = "Narrow the range or the filter, or use chancery consume -o json, which has no limit."
	// Records are written in the order in which they are read. Each line notes where it is in the file, and ScanMerged returns the
	// lines in their final order.
	type line struct{ from, to int }
	titleBytes := file.Len()
	lines, progress, err := browse.ScanMerged(r.Context(), r.kafka, r.limited(q), func(found *browse.Record) (line, error) {
		from := file.Len()
		if err := write(r.Context(), found); err != nil || file.Len() <= maxExportBytes {
			return line{from, file.Len()}, err
		}
		return line{}, refuse(http.StatusUnprocessableEntity, "Nothing was exported: the file would be larger than %s. %s", formatBytes(maxExportBytes), advice)
	})
	switch {
	case err != nil:
		return nil, err
	case progress.Inverted:
		return nil, errInverted()
	case len(progress.Rest) > 0:
		return nil, refuse(http.StatusUnprocessableEntity, "Nothing was exported: the search reached its limit of %v or %s with %s to go. %s",
			searchTimeLimit, formatBytes(searchByteLimit), plural(progress.Rest.Offsets(), "offset"), advice)
	case progress.Deleted > 0:
		return nil, refuse(http.StatusConflict, "Nothing was exported: the range has lost %s to deletion in the meantime. Search again.", plural(progress.Deleted, "offset"))
	}
	merged := append(make([]byte, 0, file.Len()), file.Bytes()[:titleBytes]...)
	for _, l := range lines {
		merged = append(merged, file.Bytes()[l.from:l.to]...)
	}
	return &page{fileName: topic + "." + format, file: merged}, nil
}

// sheet writes records as CSV for a spreadsheet.
type sheet struct {
	out        *csv.Writer
	paths      []string
	withValues bool
}

func newSheet(file *bytes.Buffer, paths []string, withValues bool) *sheet {
	file.WriteString("\ufeff") // Without the mark, Excel does not read UTF-8.
	s := &sheet{csv.NewWriter(file), slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return path == "key" || path == "value" }), withValues}
	titles := []string{"topic", "partition", "offset", "timestamp", "transaction", "key"}
	titles = append(titles, lists.Map(s.paths, inert)...)
	if withValues {
		titles = append(titles, "value", "headers")
	}
	_ = s.out.WriteAll([][]string{titles}) // A buffer takes everything.
	return s
}

func (s *sheet) write(ctx context.Context, r *browse.Record) error {
	cells := make([]string, len(s.paths))
	if len(cells) > 0 {
		complete := eachField(ctx, r, func(f field) {
			if i := slices.Index(s.paths, f.path); i >= 0 {
				cells[i] = sheetCell(f.text, f.plain)
			}
		})
		if !complete && slices.Contains(cells, "") {
			return fmt.Errorf("nothing was exported: the record at partition %d, offset %d has more than %d fields; export it without columns", r.Partition, r.Offset, maxFieldsVisited)
		}
	}
	whole := func(d browse.Decoded) string { return sheetCell(plainText(d), !d.Structured()) }
	row := append([]string{
		inert(r.Topic), strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10), r.Timestamp.UTC().Format("2006-01-02T15:04:05.000Z"),
		string(r.Transaction), whole(r.DecodedKey(ctx)),
	}, cells...)
	if s.withValues {
		headers := lists.Map(r.Headers, func(h kgo.RecordHeader) string { return h.Key + "=" + plainText(browse.Decode(h.Value)) })
		row = append(row, whole(r.DecodedValue(ctx)), inert(strings.Join(headers, "\n")))
	}
	if err := s.out.WriteAll([][]string{row}); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// A spreadsheet takes these for numbers, and then drops zeros, shows an exponent, or rounds to 15 digits. A formula's text ends at
// 255 characters.
var (
	numberLike  = regexp.MustCompile(`^-?[\d.]{1,240}([eE]\d{1,9})?$`)
	smallNumber = regexp.MustCompile(`^(0|[1-9]\d{0,10})$`)
	longInteger = regexp.MustCompile(`^-?\d{16,250}$`)
)

// sheetCell returns a value for CSV, changed so that a spreadsheet does not misread it. A number of JSON stays a number, unless it would lose
// digits. What must stay text becomes a constant formula, because a spreadsheet would show an apostrophe.
//
//	007    ="007"       It would be altered as a number, as an id of 19 digits would.
//	=1     '=1          It begins like a formula, as +49 does.
//	a;=1   ="a;"&"=1"   Some spreadsheets start a new cell after a semicolon.
//
// The last form cannot hold a tab or a line end, nor a value that is longer than a formula can be. Such a value gets an apostrophe before
// each beginning of a formula, also within it.
func sheetCell(text string, plain bool) string {
	var compact bytes.Buffer
	isJSON := !plain && json.Compact(&compact, []byte(text)) == nil
	if isJSON {
		text = compact.String()
	}
	switch {
	case longInteger.MatchString(text), !isJSON && numberLike.MatchString(text) && !smallNumber.MatchString(text):
		return `="` + text + `"`
	case isJSON && text[0] == '-':
		return text
	}
	return inert(text)
}

// formulaStart also looks after semicolons, tabs and line ends: a spreadsheet that expects another separator than the comma
// ignores the quotes, and starts a cell there.
var formulaStart = regexp.MustCompile(`(^|[;\t\r\n])([\p{Z}\p{Cf}\x00-\x08\x0b\x0c\x0e-\x1f"]*[=+\-@＝＋－＠])`)

// inert keeps a spreadsheet from taking text for a formula. An apostrophe within the text would change it, so that is the last resort.
func inert(text string) string {
	text = strings.ToValidUTF8(text, "\ufffd")
	isWithin := slices.ContainsFunc(formulaStart.FindAllStringSubmatch(text, 2), func(match []string) bool { return match[1] != "" })
	if isWithin && !strings.ContainsFunc(text, unicode.IsControl) {
		const maxFormulaBytes = 8192
		if formula := constantFormula(text); len(formula) < maxFormulaBytes {
			return formula
		}
	}
	return formulaStart.ReplaceAllString(text, "$1'$2")
}

// constantFormula joins the text from pieces, as in ="a;"&"=1". So each semicolon is followed by an ampersand, which begins no formula.
func constantFormula(text string) string {
	const maxPieceRunes = 120 // Each may count twice toward a piece's 255 characters.
	var pieces []string
	for part := range strings.SplitAfterSeq(text, ";") {
		for piece := range slices.Chunk([]rune(part), maxPieceRunes) {
			pieces = append(pieces, `"`+strings.ReplaceAll(string(piece), `"`, `""`)+`"`)
		}
	}
	return "=" + strings.Join(pieces, "&")
}
