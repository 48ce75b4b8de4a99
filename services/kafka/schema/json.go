package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// MaxJSONValues bounds the memory for checking a record of JSON, whose value is built whole.
const MaxJSONValues = 250_000

const jsonRoot = "registry:///schema"

type jsonSchema struct{ root *jsonschema.Schema }

func (s *Schema) parseJSON(source Source) error {
	tree, err := unmarshalSchema(source.Text)
	if err != nil {
		return err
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
	s.parsed = &jsonSchema{root}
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
	if bytes.Count(payload, []byte(","))+bytes.Count(payload, []byte("["))+bytes.Count(payload, []byte("{")) > MaxJSONValues {
		return misfit("the record has more than %d values", MaxJSONValues)
	}
	value, err := Unmarshal(string(payload))
	if err != nil {
		return err
	}
	if err = j.root.Validate(value); err == nil {
		return nil
	}
	if failure, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		failure = deepestCause(failure)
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
