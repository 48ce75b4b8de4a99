package schema

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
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
			values, schemas, levels = values+1, schemas+1, max(levels, depth)
		case c == '}' || c == ']':
			depth--
		case c == 't' || c == 'f':
			schemas++
		case '0' <= c && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))]
			exponent := bytes.TrimLeft(bytes.TrimLeft(number, "0123456789."), "eE+-0")
			if i += len(number) - 1; len(number) > maxNumberBytes || len(exponent) > maxExponentDigits {
				return 0, 0, 0, fmt.Errorf("a number has more than %d characters, or %d digits in its exponent", maxNumberBytes, maxExponentDigits)
			}
		}
	}
	return values, schemas, levels, nil
}

// collect adds the schemas that a value leads to. The library has no list of the many keywords that hold some.
func collect(v reflect.Value, found map[*jsonschema.Schema]bool) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		collect(v.Elem(), found)
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			collect(item, found)
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[jsonschema.Schema]() {
			s, _ := v.Addr().Interface().(*jsonschema.Schema)
			if found[s] {
				return
			}
			found[s] = true
		}
		for field, value := range v.Fields() {
			if field.IsExported() {
				collect(value, found)
			}
		}
	}
}

// guard is for a schema with references. The library follows each branch of a union to the end, even one that has failed, so the time
// can double with each level of a record. A format is checked first, and so can count the steps and end a branch by its constants.
func (j *jsonSchema) guard() {
	found := map[*jsonschema.Schema]bool{}
	collect(reflect.ValueOf(j.root), found)
	for s := range found {
		j.guarded = j.guarded || s.Ref != nil || s.RecursiveRef != nil || s.DynamicRef != nil
	}
	for s := range found {
		if j.guarded && s.Format == nil {
			s.Format = &jsonschema.Format{Validate: func(value any) error { return j.step(s, value) }}
		}
	}
}

func (j *jsonSchema) step(s *jsonschema.Schema, value any) error {
	if j.steps--; j.steps < 0 {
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
