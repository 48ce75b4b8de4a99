package schema

import (
	"fmt"
	"slices"
	"strings"
)

// Difference is one reason why a reader's schema cannot read what was written with a writer's.
type Difference struct {
	// Kind has the name that Confluent's registry gives it, such as TYPE_MISMATCH.
	Kind string `json:"kind"`
	// Path leads to the field. It is empty for the whole schema.
	Path string `json:"path"`
	// Problem says what differs, and Remedy what would be compatible.
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
}

func (d Difference) String() string {
	if d.Path == "" {
		return fmt.Sprintf("%s; %s (%s)", d.Problem, d.Remedy, d.Kind)
	}
	return fmt.Sprintf("%s: %s; %s (%s)", d.Path, d.Problem, d.Remedy, d.Kind)
}

// Incompatibilities returns nothing if the reader can read all that the writer can write. A new schema is backward compatible as
// the reader, and forward compatible as the writer.
func Incompatibilities(reader, writer *Schema) []Difference {
	c := &comparison{known: map[[2]any][]Difference{}}
	switch r := reader.parsed.(type) {
	case *AvroSchema:
		if w, ok := writer.parsed.(*AvroSchema); ok {
			return c.result(avroComparison{c, r, w}.types(r.Root, w.Root))
		}
	case *protoSchema:
		if w, ok := writer.parsed.(*protoSchema); ok {
			return c.result(c.protoFiles(r.file, w.file))
		}
	case *jsonSchema:
		if w, ok := writer.parsed.(*jsonSchema); ok {
			return c.result(c.jsonSchemas(r.root, w.root))
		}
	}
	return changed("SCHEMA_TYPE_CHANGED", "the format", reader.format, writer.format, "keep the format")
}

func differ(kind, remedy, problem string, args ...any) []Difference {
	return []Difference{{Kind: kind, Problem: fmt.Sprintf(problem, args...), Remedy: remedy}}
}

func changed(kind, what string, reader, writer any, remedy string) []Difference {
	return differ(kind, remedy, "%s is %v for the reader and %v for the writer", what, reader, writer)
}

// under puts differences below a field.
func under(name string, found []Difference) []Difference {
	found = slices.Clone(found)
	for i := range found {
		found[i].Path = strings.TrimSuffix(name+"."+found[i].Path, ".")
	}
	return found
}

// The limits of one comparison.
const (
	maxDifferences = 50
	maxSteps       = 500_000
	maxDepth       = 1000
)

// comparison remembers the pairs of types that it has met, since types are shared and recursive.
type comparison struct {
	known map[[2]any][]Difference
	// passed are the pairs that count as compatible, some only if those that are still being compared turn out so.
	passed       [][2]any
	steps, depth int
}

// exhausted counts a step.
func (c *comparison) exhausted() bool {
	c.steps++
	if c.depth > maxDepth {
		c.steps += maxSteps
	}
	return c.steps > maxSteps
}

func (c *comparison) once(reader, writer any, compare func() []Difference) []Difference {
	pair := [2]any{reader, writer}
	from := len(c.passed)
	if found, ok := c.known[pair]; ok || c.exhausted() {
		return found
	}
	c.known[pair] = nil
	c.passed = append(c.passed, pair)
	c.depth++
	found := compare()
	c.depth--
	if len(found) > 0 {
		for _, doubtful := range c.passed[from:] {
			delete(c.known, doubtful)
		}
		found = slices.Clip(found[:min(len(found), maxDifferences)])
		c.known[pair] = found
		c.passed = c.passed[:from]
	}
	return found
}

func (c *comparison) result(found []Difference) (distinct []Difference) {
	if c.steps > maxSteps {
		return differ("TOO_COMPLEX", "simplify them, or set the level NONE", "the schemas have too many nested or alternative types to compare")
	}
	for _, d := range found {
		if len(distinct) < maxDifferences && !slices.Contains(distinct, d) {
			distinct = append(distinct, d)
		}
	}
	return distinct
}
