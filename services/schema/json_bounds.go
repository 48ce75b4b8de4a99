package schema

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// These bound the library for JSON Schema, which cannot be interrupted.
const (
	// maxJSONValues bounds the memory for a record, whose value is built whole. The compiler's time grows with the square of subschemas.
	maxJSONValues, maxSubschemas = 250_000, 20_000
	// The library makes exact fractions of numbers, and panics where that fails.
	maxNumberBytes, maxExponentDigits = 1000, 3
	// A record gets minJSONSteps and some for each byte. Each levelsPerStep levels make a step count once more: errors copy their path.
	minJSONSteps, jsonStepsPerByte, levelsPerStep = 500_000, 4, 16
)

var errTooManySteps = errors.New("its check takes too many steps: give each branch of a recursive union a property with a constant string")

// measureJSON counts a text's values, those that can be schemas, and its levels. It refuses a number that is too long to compute with.
func measureJSON(text []byte) (values, schemas, levels int, _ error) {
	for i, depth, quoted := 0, 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == ',':
			values++
		case c == '{' || c == '[':
			depth++
			values++
			schemas++
			levels = max(levels, depth)
		case c == '}' || c == ']':
			depth--
		case c == 't' || c == 'f':
			schemas++
		case '0' <= c && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))]
			exponent := bytes.TrimLeft(bytes.TrimLeft(number, "0123456789."), "eE+-0")
			i += len(number) - 1
			if len(number) > maxNumberBytes || len(exponent) > maxExponentDigits {
				return 0, 0, 0, fmt.Errorf("a number has more than %d characters, or %d digits in its exponent", maxNumberBytes, maxExponentDigits)
			}
		}
	}
	return values, schemas, levels, nil
}

// reachableFrom returns a schema and all that it leads to, each once.
func reachableFrom(root *jsonschema.Schema) []*jsonschema.Schema {
	found := []*jsonschema.Schema{root}
	seen := map[*jsonschema.Schema]bool{root: true}
	for i := 0; i < len(found); i++ {
		for _, inner := range subschemas(found[i]) {
			if inner != nil && !seen[inner] {
				seen[inner] = true
				found = append(found, inner)
			}
		}
	}
	return found
}

// subschemas returns what each keyword holds, with nil for some that are absent.
func subschemas(s *jsonschema.Schema) []*jsonschema.Schema {
	inner := slices.Concat(s.AllOf, s.AnyOf, s.OneOf, s.PrefixItems)
	inner = append(inner, s.Ref, s.RecursiveRef, s.Not, s.If, s.Then, s.Else, s.PropertyNames, s.UnevaluatedProperties,
		s.Contains, s.Items2020, s.UnevaluatedItems, s.ContentSchema)
	if s.DynamicRef != nil {
		inner = append(inner, s.DynamicRef.Ref)
	}
	inner = slices.AppendSeq(inner, maps.Values(s.Properties))
	inner = slices.AppendSeq(inner, maps.Values(s.PatternProperties))
	inner = slices.AppendSeq(inner, maps.Values(s.DependentSchemas))
	for _, keyword := range slices.AppendSeq([]any{s.Items, s.AdditionalItems, s.AdditionalProperties}, maps.Values(s.Dependencies)) {
		switch held := keyword.(type) {
		case *jsonschema.Schema:
			inner = append(inner, held)
		case []*jsonschema.Schema:
			inner = append(inner, held...)
		}
	}
	return inner
}

func hasReference(s *jsonschema.Schema) bool {
	return s.Ref != nil || s.RecursiveRef != nil || s.DynamicRef != nil
}

// guardedSchema checks one record at a time, because the library cannot tell its hooks whose steps they count.
type guardedSchema struct {
	root *jsonschema.Schema
	// steps are what the current check has left.
	steps int
}

// guard is for a schema with references. The library follows each branch of a union to the end, even one that has failed, so the time
// can double with each level of a record. A format is checked first, and so can count the steps and end a branch by its constants.
func guard(root *jsonschema.Schema, reachable []*jsonschema.Schema) *guardedSchema {
	g := &guardedSchema{root: root}
	for _, s := range reachable {
		if s.Format == nil {
			s.Format = &jsonschema.Format{Validate: func(value any) error { return g.step(s, value) }}
		}
	}
	return g
}

// validate checks the value of a record that has so many bytes and levels, and returns the steps that it took.
func (g *guardedSchema) validate(value any, bytes, levels int) (steps int, _ error) {
	limit := (minJSONSteps + jsonStepsPerByte*bytes) / (1 + levels/levelsPerStep)
	g.steps = limit
	err := g.root.Validate(value)
	if g.steps < 0 {
		return limit, errTooManySteps
	}
	return limit - g.steps, err
}

func (g *guardedSchema) step(s *jsonschema.Schema, value any) error {
	g.steps--
	if g.steps < 0 {
		return errTooManySteps
	}
	object, _ := value.(map[string]any)
	for name, member := range object {
		if _, isText := member.(string); isText && s.Properties[name] != nil {
			if p := s.Properties[name]; p.Const != nil && *p.Const != member || p.Enum != nil && !slices.Contains(p.Enum.Values, member) {
				return misfit("%.100q is not among the values that the schema allows", member).Below(name)
			}
		}
	}
	return nil
}
