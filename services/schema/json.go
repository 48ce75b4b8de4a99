package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

const jsonRoot = "registry:///schema"

type jsonSchema struct {
	root *jsonschema.Schema
	// title is the text's. Up to draft 7, root has nothing that stands beside a $ref.
	title string
	// guarded is nil for a schema without references, whose checks need no count of their steps.
	guarded *guardedCopies
}

func (s *Schema) parseJSON(source Source) error {
	tree, err := unmarshalSchema(source.Text)
	if err != nil {
		return err
	}
	texts := source.Text + each(source.Imports, func(i Import) string { return " " + i.Text })
	_, schemas, _, err := measureJSON([]byte(texts))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	if schemas > maxSubschemas {
		return fmt.Errorf("%w: it has more than %d objects, arrays and booleans", ErrLimit, maxSubschemas)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(source.Text)); err != nil {
		return err
	}
	s.text = compact.String()
	s.normalized = marshal(tree)
	s.key = marshal(respellNumbers(tree, byValue))

	// A schema that is valid by the specification means what that says. Only the others are relaxed.
	compile := func() (*jsonschema.Schema, error) { return compileJSON(source, unmarshalSchema) }
	root, err := compile()
	if err != nil {
		compile = func() (*jsonschema.Schema, error) { return compileJSON(source, newRelaxer(texts).read) }
		root, err = compile()
	}
	if err != nil {
		return err
	}
	j := &jsonSchema{root: root}
	keywords, _ := tree.(map[string]any)
	j.title, _ = keywords["title"].(string)
	if first := adapt(root); first != nil {
		j.guarded = newGuardedCopies(first, compile, compileSteps(schemas, len(texts)))
	}
	s.parsed = j
	return nil
}

func compileJSON(source Source, read func(text string) (any, error)) (*jsonschema.Schema, error) {
	tree, err := read(source.Text)
	if err != nil {
		return nil, err
	}
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft7) // as in Confluent's registry
	compiler.UseLoader(referenceLoader{source.Imports, read})
	compiler.UseRegexpEngine(compilePattern)
	if err := compiler.AddResource(jsonRoot, tree); err != nil {
		return nil, err
	}
	return compiler.Compile(jsonRoot)
}

// adapt makes a compiled schema ready for checks. It returns nil if the schema has no references, and so needs no guard.
func adapt(root *jsonschema.Schema) (guarded *guardedSchema) {
	reachable := reachableFrom(root)
	if slices.ContainsFunc(reachable, hasReference) {
		guarded = guard(root, reachable)
	}
	for _, inner := range reachable {
		settlePatternProperties(inner)
	}
	return guarded
}

// referenceLoader serves a schema's references, and nothing from files or the network.
type referenceLoader struct {
	imports []Import
	read    func(text string) (any, error)
}

// Load takes the longest name that ends the address, because a relative $ref arrives joined to the $id of its schema.
func (l referenceLoader) Load(address string) (any, error) {
	if plain, err := url.PathUnescape(address); err == nil {
		address = plain
	}
	var found Import
	for _, i := range l.imports {
		if (address == i.Name || strings.HasSuffix(address, "/"+strings.TrimLeft(i.Name, "./"))) && len(i.Name) > len(found.Name) {
			found = i
		}
	}
	if found.Name == "" {
		return nil, errors.New("it is not among the schema's references")
	}
	return l.read(found.Text)
}

func (j *jsonSchema) recordName([]byte) (string, error) {
	if j.title == "" {
		return "", errors.New("the JSON Schema has no title")
	}
	return j.title, nil
}

func (j *jsonSchema) check(payload []byte) error {
	values, _, levels, err := measureJSON(payload)
	if err != nil {
		return err
	}
	if values > maxJSONValues {
		return misfit("the record has more than %d values", maxJSONValues)
	}
	value, err := Unmarshal(string(payload))
	if err != nil {
		return err
	}
	if j.guarded != nil {
		err = j.guarded.validate(value, len(payload), levels)
	} else {
		err = j.root.Validate(value)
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
		cause = deepestCause(cause)
		if i == 0 || len(cause.InstanceLocation) > len(deepest.InstanceLocation) {
			deepest = cause
		}
	}
	return deepest
}
