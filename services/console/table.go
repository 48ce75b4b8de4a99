package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/extensions/tenantname"
)

// pageRows is what a browser lays out without a noticeable delay.
const pageRows = 200

// table is one page of a list, as selected by the parameters q, sort and page.
type table[T any] struct {
	Rows               []T
	First, Last, Total int
	Previous, Next     string

	sort    string
	request *request
}

// orders are the comparisons of sortable columns. A minus before the name, in the sort parameter, reverses one.
type orders[T any] map[string]func(a, b T) int

func by[T any, K cmp.Ordered](key func(T) K) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(key(a), key(b)) }
}

// byShownName is by for a name that may be a tenant's.
func byShownName[T any](r *request, storedName func(T) string) func(a, b T) int {
	return by(func(row T) string { return r.shown(storedName(row)) })
}

// search returns the parameter q.
func (r *request) search() string { return clip(r.FormValue("q"), 500) }

// matching keeps the rows whose text has all words of the parameter q. A stored name at its start matches in both spellings.
func matching[T any](r *request, rows []T, text func(T) string) []T {
	words := strings.Fields(strings.ToLower(r.search()))
	if len(words) == 0 {
		return rows
	}
	return slices.DeleteFunc(slices.Clone(rows), func(row T) bool {
		have := strings.ToLower(r.spellings(tenantname.Name(text(row))))
		return slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(have, word) })
	})
}

func paginate[T any](r *request, rows []T, columns orders[T]) *table[T] {
	t := &table[T]{Total: len(rows), sort: r.FormValue("sort"), request: r}
	if name, descending := strings.CutPrefix(t.sort, "-"); columns[name] != nil {
		compare := columns[name]
		slices.SortStableFunc(rows, func(a, b T) int {
			if descending {
				return compare(b, a)
			}
			return compare(a, b)
		})
	}
	n, _ := strconv.Atoi(r.FormValue("page"))
	n = max(1, min(n, (len(rows)+pageRows-1)/pageRows))
	t.First = (n-1)*pageRows + 1
	t.Last = min(n*pageRows, len(rows))
	t.Rows = rows[t.First-1 : t.Last]
	if n > 1 {
		t.Previous = r.with("page", n-1)
	}
	if t.Last < len(rows) {
		t.Next = r.with("page", n+1)
	}
	return t
}

// Column describes a sortable heading. Numeric columns have a minus in sort, and so begin with the largest.
func (t *table[T]) Column(title, sort string) fields {
	name, numeric := strings.CutPrefix(sort, "-")
	var state string
	switch t.sort {
	case name:
		state = "ascending"
		sort = "-" + name
	case "-" + name:
		state = "descending"
		sort = name
	}
	return fields{"Title": title, "Numeric": numeric, "State": state, "URL": t.request.with("sort", sort, "page", "")}
}
