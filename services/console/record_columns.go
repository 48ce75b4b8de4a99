package console

import (
	"context"
	"html/template"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/browse"
)

const (
	maxChosenColumns = 20
	// maxSearchedColumns bounds the columns that a filter adds, and those that the text to find adds.
	maxSearchedColumns = 4
	// maxKeptFields bounds the fields on offer, and those that a row keeps in case a later record makes them columns.
	maxKeptFields = 200
	cellBytes     = 120
	// leadCharacters is how much of a cell's text comes before a match, and visibleCharacters about what a cell shows.
	leadCharacters    = 6
	visibleCharacters = 20
)

// columns are the fields that a list of records shows: those in which the text was found, those in the filter, and those that the
// user chose. In this order, what was searched for needs no scrolling.
type columns struct {
	Paths []string
	// Choices are the fields on offer.
	Choices []string
	chosen  []string
	offered map[string]bool
	// find is in lower case; found counts the columns that it has added.
	find  string
	found int
}

func (r *request) chosenColumns(most int) ([]string, error) {
	if n := len(r.Form["column"]); n > most {
		return nil, badInput("%d columns are too many: choose up to %d.", n, most)
	}
	return r.Form["column"], nil
}

func newColumns(chosen []string, filter, find string) *columns {
	c := &columns{chosen: chosen, offered: map[string]bool{}, find: strings.ToLower(find)}
	for _, path := range pathsInFilter(filter) {
		if len(c.Paths) < maxSearchedColumns {
			c.show(path)
		}
	}
	for _, path := range chosen {
		c.show(clip(path, 4*maxPathBytes))
		c.offer(path)
	}
	return c
}

// Chosen reports whether the user asked for a column.
func (c *columns) Chosen(path string) bool { return slices.Contains(c.chosen, path) }

// Span counts the cells of a row. uncommitted is the parameter that adds the transaction's.
func (c *columns) Span(withValue bool, uncommitted string) int {
	const timePartitionOffsetAndKey = 4
	n := timePartitionOffsetAndKey + len(c.Paths)
	if withValue {
		n++
	}
	if uncommitted != "" {
		n++
	}
	return n
}

func (c *columns) show(path string) {
	if !slices.Contains(c.Paths, path) {
		c.Paths = append(c.Paths, path)
	}
}

func (c *columns) offer(path string) {
	if !c.offered[path] && len(c.Choices) < maxKeptFields {
		c.offered[path] = true
		c.Choices = append(c.Choices, path)
	}
}

// recordFields are the cells of a row. They share no memory with the record.
type recordFields struct {
	byPath map[string]field
	// partial means that a path which is missing here may be in the record.
	partial bool
}

// read returns a record's cells. It also offers the record's fields as choices, and adds the columns in which the record has the text
// to find.
func (c *columns) read(ctx context.Context, r *browse.Record) recordFields {
	row := recordFields{byPath: map[string]field{}}
	complete := eachField(ctx, r, func(f field) {
		whole := f.path == "key" || f.path == "value"
		at := -1
		if f.leaf && !whole {
			c.offer(f.path)
		}
		if c.find != "" && f.leaf {
			at = characterIndex(f.text, c.find)
		}
		named := c.find != "" && strings.Contains(strings.ToLower(f.name), c.find)
		shown := slices.Contains(c.Paths, f.path)
		// A field becomes a column if its name or its text has the match. A whole key or value has a column already, and gets another
		// only if the match lies beyond what that one shows.
		if !shown && c.found < maxSearchedColumns && (named || at >= 0 && !whole || at >= visibleCharacters) {
			c.Paths = slices.Insert(c.Paths, c.found, f.path)
			c.found++
			shown = true
		}
		if !shown && len(row.byPath) >= maxKeptFields {
			row.partial = true
			return
		}
		// The cell would end before the match does, so its text begins shortly before the match.
		if at > leadCharacters && at+len(c.find) > visibleCharacters {
			f.text = "…" + skipCharacters(f.text, at-leadCharacters)
			f.plain = true
		}
		row.byPath[f.path] = field{text: strings.Clone(clip(f.text, cellBytes)), plain: f.plain}
	})
	row.partial = row.partial || !complete
	return row
}

// characterIndex counts characters, because lower case can take another number of bytes.
func characterIndex(text, lower string) int {
	before, _, found := strings.Cut(strings.ToLower(text), lower)
	if !found {
		return -1
	}
	return len([]rune(before))
}

func skipCharacters(text string, n int) string {
	for i := range text {
		n--
		if n < 0 {
			return text[i:]
		}
	}
	return ""
}

// Cell shows a field. It is empty if the record lacks it.
func (row recordFields) Cell(path string) template.HTML {
	switch f, ok := row.byPath[path]; {
	case !ok && row.partial:
		return `<span class="tag" title="The record has too many fields to list. Open it.">not read</span>`
	case ok && f.text == "":
		return `<span class="tag">empty</span>`
	case f.plain:
		return marked(f.text)
	default:
		return highlight(f.text, false)
	}
}
