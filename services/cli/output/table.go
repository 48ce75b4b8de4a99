package output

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

	"github.com/rivo/uniseg"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// Row holds the values of a table's line; cell formats them. A name that may be a tenant's has a type of package tenantname.
type Row []any

// Table is what a command prints for people.
type Table struct {
	// Header has the titles separated by spaces. Those after a "|" appear only with -o wide.
	Header string
	Rows   []Row
	// vertical turns the columns into lines, for a single item.
	vertical bool
}

// TableOf returns a table with a row for each item.
func TableOf[T any](items []T, header string, cells func(T) Row) Table {
	return Table{Header: header, Rows: Map(items, cells)}
}

// Fields is a table with a line for each column.
func Fields(header string, r Row) Table { return Table{Header: header, Rows: []Row{r}, vertical: true} }

// MaxColumnWidth keeps one long name from pushing every line off the screen. Nothing is cut.
const MaxColumnWidth = 72

// Write prints the table, with tenants' names as people write them.
func (t Table) Write(w io.Writer, wide bool, tenants *tenantname.Tenants) {
	shown := func(value any) string {
		if names, ok := value.(tenantname.Shower); ok {
			return Cell(names.Show(tenants))
		}
		return Cell(value)
	}
	header, extra, _ := strings.Cut(t.Header, "|")
	if wide || t.vertical {
		header += extra
	}
	titles := strings.Fields(header)
	var lines [][]string
	if t.vertical {
		for i, title := range titles {
			lines = append(lines, []string{title, shown(t.Rows[0][i])})
		}
	} else {
		lines = slices.Insert(Map(t.Rows, func(r Row) []string { return Map(r[:len(titles)], shown) }), 0, titles)
	}
	_ = writeAligned(w, lines, MaxColumnWidth)
}

// WriteColumns prints values as they are, with no "-" for empty ones and no limit on a column's width.
func WriteColumns(w io.Writer, rows [][]any) error {
	text := func(value any) string { return fmt.Sprint(value) }
	return writeAligned(w, Map(rows, func(r []any) []string { return Map(r, text) }), math.MaxInt)
}

func writeAligned(w io.Writer, lines [][]string, widest int) error {
	if len(lines) == 0 {
		return nil
	}
	widths := make([]int, len(lines[0])-1)
	for _, line := range lines {
		for i := range widths {
			if n := Width(line[i]); n <= widest {
				widths[i] = max(widths[i], n)
			}
		}
	}
	for _, line := range lines {
		for i, n := range widths {
			line[i] = Pad(line[i], n)
		}
		if _, err := fmt.Fprintln(w, strings.Join(line, "  ")); err != nil {
			return err
		}
	}
	return nil
}

// Pad fills a text with spaces to n columns.
func Pad(text string, n int) string { return string(AppendPadded(nil, text, n)) }

// AppendPadded appends what Pad returns.
func AppendPadded(dst []byte, text string, n int) []byte {
	dst = append(dst, text...)
	for range n - Width(text) {
		dst = append(dst, ' ')
	}
	return dst
}

// Width returns the columns that a text takes on a terminal.
func Width(text string) int {
	if browse.PrintablePrefix([]byte(text)) == len(text) {
		return len(text)
	}
	return uniseg.StringWidth(text)
}

// Cell formats a value safely. What is empty or unknown is "-", so that awk finds its columns.
func Cell(value any) string {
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
		text = strings.Join(Map(v, func(id int32) string { return fmt.Sprint(id) }), ",")
	default:
		if p := reflect.ValueOf(v); p.Kind() != reflect.Pointer {
			text = fmt.Sprint(v)
		} else if !p.IsNil() {
			return Cell(p.Elem().Interface())
		}
	}
	return cmp.Or(browse.Escape(text), "-")
}

// ByteCount is a cell that a table shows with a unit.
type ByteCount int64

func (n ByteCount) String() string { return phrase.SizeCell(int64(n)) }

// Age formats seconds in their two largest units; a negative number is unknown.
func Age[T int64 | float64](seconds T) string {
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

// Since formats the age of a time; nil is unknown.
func Since(t *time.Time) string {
	if t == nil {
		return ""
	}
	return Age(max(0, time.Since(*t).Seconds()))
}

// OrUnknown returns -1 for nil.
func OrUnknown(n *int64) int64 { return *cmp.Or(n, new(int64(-1))) }

// Estimate is empty for the 0 that means unknown.
func Estimate(seconds float64) string {
	if seconds <= 0 {
		return ""
	}
	return Age(max(1, seconds))
}

// PerSecond formats a rate of bytes.
func PerSecond(bytes float64) string {
	if bytes < 0 {
		return ""
	}
	return phrase.SizeCell(bytes) + "/s"
}

// Map is lists.Map, but never returns nil, which JSON would show as null.
func Map[T, U any](items []T, f func(T) U) []U {
	if len(items) == 0 {
		return []U{}
	}
	return lists.Map(items, f)
}

// PartitionList formats sorted partitions as "orders:0,1 prices:2".
func PartitionList(partitions []kafkaadmin.TopicPartition) tenantname.Text {
	var byTopic []string
	for i, p := range partitions {
		if i > 0 && partitions[i-1].Topic == p.Topic {
			byTopic[len(byTopic)-1] += fmt.Sprintf(",%d", p.Partition)
		} else {
			byTopic = append(byTopic, p.Name())
		}
	}
	return tenantname.Join[tenantname.Name](byTopic, " ")
}

// Percent formats a share, where 1 is 100%.
func Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

// LargestFirst sorts by a figure, with the unknown ones last.
func LargestFirst[T any](items []T, figure func(T) *int64) {
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(OrUnknown(figure(b)), OrUnknown(figure(a))) })
}
