package schema

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

const jsonRoot = "registry:///schema"

type jsonSchema struct {
	root *jsonschema.Schema
	// A guarded schema checks one record at a time, because the library cannot tell its hooks whose steps they count.
	guarded bool
	mu      sync.Mutex
	steps   int
}

func (s *Schema) parseJSON(source Source) error {
	tree, err := unmarshalSchema(source.Text)
	if err != nil {
		return err
	}
	texts := source.Text + each(source.Imports, func(i Import) string { return " " + i.Text })
	if _, schemas, _, err := measureJSON([]byte(texts)); err != nil || schemas > maxSubschemas {
		return fmt.Errorf("%w: %w", ErrLimit, cmp.Or(err, fmt.Errorf("it has more than %d objects, arrays and booleans", maxSubschemas)))
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(source.Text)); err != nil {
		return err
	}
	s.text, s.normalized = compact.String(), marshal(tree)
	s.key = s.normalized
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft7) // as in Confluent's registry
	compiler.UseLoader(referenceLoader(source.Imports))
	compiler.UseRegexpEngine(compilePattern)
	if err := compiler.AddResource(jsonRoot, tree); err != nil {
		return err
	}
	root, err := compiler.Compile(jsonRoot)
	j := &jsonSchema{root: root}
	j.guard()
	s.parsed = j
	return err
}

// referenceLoader serves a schema's references, and nothing from files or the network.
type referenceLoader []Import

// Load takes the longest name that ends the address, because a relative $ref arrives joined to the $id of its schema.
func (l referenceLoader) Load(address string) (any, error) {
	if plain, err := url.PathUnescape(address); err == nil {
		address = plain
	}
	var found Import
	for _, i := range l {
		if (address == i.Name || strings.HasSuffix(address, "/"+strings.TrimLeft(i.Name, "./"))) && len(i.Name) > len(found.Name) {
			found = i
		}
	}
	if found.Name == "" {
		return nil, errors.New("it is not among the schema's references")
	}
	return unmarshalSchema(found.Text)
}

// foreignSyntax is what Java's and JavaScript's patterns have and Go's lack: looking around, references back, and some escapes.
var foreignSyntax = regexp.MustCompile(`\(\?<?[=!>]|\\[1-9uchkpZ]|[*+?]\+|\{\d*,?\d{4}`)

// uncheckedPattern matches everything.
type uncheckedPattern string

func (p uncheckedPattern) String() string        { return string(p) }
func (uncheckedPattern) MatchString(string) bool { return true }

func compilePattern(pattern string) (jsonschema.Regexp, error) {
	compiled, err := regexp.Compile(pattern)
	if err != nil && foreignSyntax.MatchString(pattern) {
		return uncheckedPattern(pattern), nil
	}
	return compiled, err
}

func (j *jsonSchema) recordName([]byte) (string, error) {
	if j.root.Title == "" {
		return "", errors.New("the JSON Schema has no title")
	}
	return j.root.Title, nil
}

func (j *jsonSchema) check(payload []byte) error {
	values, _, levels, err := measureJSON(payload)
	if err != nil || values > maxJSONValues {
		return cmp.Or[error](err, misfit("the record has more than %d values", maxJSONValues))
	}
	value, err := Unmarshal(string(payload))
	if err != nil {
		return err
	}
	if j.guarded {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.steps = (minJSONSteps + jsonStepsPerByte*len(payload)) / (1 + levels/levelsPerStep)
	}
	if err = j.root.Validate(value); j.steps < 0 {
		return errTooManySteps
	}
	if failure, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		failure = deepestCause(failure)
		if format, ok := failure.ErrorKind.(*kind.Format); ok {
			if inner, ok := errors.AsType[*FieldError](format.Err); ok {
				return &FieldError{append(failure.InstanceLocation, inner.Path...), inner.Reason}
			}
		}
		return &FieldError{failure.InstanceLocation, failure.ErrorKind.LocalizedString(message.NewPrinter(language.English))}
	}
	return err
}

// deepestCause picks, among alternatives that all failed, the one that the value fits furthest.
func deepestCause(e *jsonschema.ValidationError) *jsonschema.ValidationError {
	deepest := e
	for i, cause := range e.Causes {
		if cause = deepestCause(cause); i == 0 || len(cause.InstanceLocation) > len(deepest.InstanceLocation) {
			deepest = cause
		}
	}
	return deepest
}
