package cli

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"golang.org/x/text/width"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// row holds the values of a table's line; cell formats them. A name that may be a tenant's has a type of package tenantname.
type row []any

type table struct {
	// header has the titles separated by spaces. Those after a "|" appear only with -o wide.
	header string
	rows   []row
	// vertical turns the columns into lines, for a single item.
	vertical bool
}

func tableOf[T any](items []T, header string, cells func(T) row) table {
	return table{header: header, rows: mapped(items, cells)}
}

// fields is a table with a line for each column.
func fields(header string, r row) table { return table{header: header, rows: []row{r}, vertical: true} }

// maxColumnWidth keeps one long name from pushing every line off the screen. Nothing is cut.
const maxColumnWidth = 72

func (t table) write(w io.Writer, wide bool, tenants *tenantname.Tenants) {
	shown := func(value any) string {
		if names, ok := value.(tenantname.Shower); ok {
			return cell(names.Show(tenants))
		}
		return cell(value)
	}
	header, extra, _ := strings.Cut(t.header, "|")
	if wide || t.vertical {
		header += extra
	}
	titles := strings.Fields(header)
	var lines [][]string
	if t.vertical {
		for i, title := range titles {
			lines = append(lines, []string{title, shown(t.rows[0][i])})
		}
	} else {
		lines = slices.Insert(mapped(t.rows, func(r row) []string { return mapped(r[:len(titles)], shown) }), 0, titles)
	}
	_ = writeAligned(w, lines, maxColumnWidth)
}

// WriteColumns prints values as they are, with no "-" for empty ones and no limit on a column's width.
func WriteColumns(w io.Writer, rows [][]any) error {
	text := func(value any) string { return fmt.Sprint(value) }
	return writeAligned(w, mapped(rows, func(r []any) []string { return mapped(r, text) }), math.MaxInt)
}

func writeAligned(w io.Writer, lines [][]string, widest int) error {
	if len(lines) == 0 {
		return nil
	}
	widths := make([]int, len(lines[0])-1)
	for _, line := range lines {
		for i := range widths {
			if n := displayWidth(line[i]); n <= widest {
				widths[i] = max(widths[i], n)
			}
		}
	}
	for _, line := range lines {
		for i, n := range widths {
			line[i] = pad(line[i], n)
		}
		if _, err := fmt.Fprintln(w, strings.Join(line, "  ")); err != nil {
			return err
		}
	}
	return nil
}

func pad(text string, n int) string { return text + strings.Repeat(" ", max(0, n-displayWidth(text))) }

func displayWidth(text string) (n int) {
	for _, r := range text {
		if r <= unicode.MaxASCII {
			n++
		} else if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
			n += 2
		} else if !unicode.In(r, unicode.Mn, unicode.Cf) {
			n++
		}
	}
	return n
}

// cell formats a value safely. What is empty or unknown is "-", so that awk finds its columns.
func cell(value any) string {
	var text string
	switch v := value.(type) {
	case nil:
	case bool:
		text = "no"
		if v {
			text = "yes"
		}
	case float64:
		text = strconv.FormatFloat(math.Round(v*100)/100, 'f', -1, 64)
	case time.Time:
		text = v.Local().Format(time.RFC3339)
	case []string:
		text = strings.Join(v, ",")
	case []int32:
		text = strings.Join(mapped(v, func(id int32) string { return fmt.Sprint(id) }), ",")
	default:
		if p := reflect.ValueOf(v); p.Kind() != reflect.Pointer {
			text = fmt.Sprint(v)
		} else if !p.IsNil() {
			return cell(p.Elem().Interface())
		}
	}
	return cmp.Or(browse.Escape(text), "-")
}

// size formats bytes; a negative number is unknown.
func size[T int64 | float64](bytes T) string {
	if bytes < 0 {
		return ""
	}
	return strings.ReplaceAll(humanize.IBytes(uint64(bytes)), " ", "")
}

// ByteCount is a cell that a table shows with a unit.
type ByteCount int64

func (n ByteCount) String() string { return size(int64(n)) }

// age formats seconds in their two largest units; a negative number is unknown.
func age[T int64 | float64](seconds T) string {
	const minute, hour, day = 60, 3600, 86400
	switch n := int64(seconds); {
	case seconds < 0:
		return ""
	case n < minute:
		return fmt.Sprintf("%ds", n)
	case n < hour:
		return fmt.Sprintf("%dm%ds", n/minute, n%minute)
	case n < day:
		return fmt.Sprintf("%dh%dm", n/hour, n%hour/minute)
	default:
		return fmt.Sprintf("%dd%dh", n/day, n%day/hour)
	}
}

func since(t *time.Time) string {
	if t == nil {
		return ""
	}
	return age(max(0, time.Since(*t).Seconds()))
}

// orUnknown returns -1 for nil.
func orUnknown(n *int64) int64 { return *cmp.Or(n, new(int64(-1))) }

// count returns "1 topic" or "2 topics".
func count[T int | int64](n T, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprint(n, " ", what)
}
