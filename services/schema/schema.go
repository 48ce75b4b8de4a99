// Package schema parses Avro, Protobuf and JSON Schema as a registry with Confluent's API does, compares schemas, and checks records
// against them. No schema makes it read a file or open a connection.
package schema

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Format is a schema's language.
type Format string

// The formats, as the API spells them.
const (
	Avro     Format = "AVRO"
	Protobuf Format = "PROTOBUF"
	JSON     Format = "JSON"
)

// The limits of Parse.
const (
	MaxBytes      = 1 << 20
	MaxTotalBytes = 4 << 20 // with all imports
	MaxImports    = 200
	// MaxNesting bounds the brackets of a .proto file and the depth of a record. Java's Protobuf has the same limit.
	MaxNesting = 100
	// MaxJSONNesting bounds the brackets of Avro and JSON Schema, which need up to four for each level of a record.
	MaxJSONNesting = 4 * MaxNesting
)

// TenantsPath and a tenant's name or prefix are where the built-in registry serves that tenant's API to the operator.
const TenantsPath = "/tenants/"

// SharedPath and a reader's name for a shared topic are where the built-in registry serves that topic's schemas to the reader.
const SharedPath = "/shared/"

// Each error of Parse wraps one of these.
var (
	ErrInvalid = errors.New("invalid schema")
	ErrLimit   = errors.New("the schema is past a limit")
)

// Source is a schema's text with all that it depends on.
type Source struct {
	// Format is Avro if it is empty.
	Format Format
	// Text can be a file descriptor in base64 for Protobuf.
	Text string
	// Imports are the references and theirs, each after those that it depends on.
	Imports []Import
	// Stored is for a schema that a registry has accepted before. Older registries took Avro with invalid names and defaults.
	Stored bool
}

// Import is a referenced schema, under the name of the reference.
type Import struct{ Name, Text string }

// Schema is a parsed schema. It is safe for concurrent use.
type Schema struct {
	format             Format
	text, normalized   string
	key, normalizedKey string
	imports            []Import
	parsed             parsed
}

// parsed is what each format does in its own way.
type parsed interface {
	recordName(payload []byte) (string, error)
	check(payload []byte) error
}

// Parse checks the limits before anything else, so that a refusal is quick.
func Parse(source Source) (s *Schema, err error) {
	s = &Schema{format: cmp.Or(source.Format, Avro), imports: source.Imports}
	if err := checkLimits(source); err != nil {
		return nil, err
	}
	switch {
	case strings.TrimSpace(source.Text) == "":
		err = errors.New("it is empty")
	case s.format == Avro:
		err = s.parseAvro(source)
	case s.format == Protobuf:
		err = s.parseProtobuf(source)
	case s.format == JSON:
		err = s.parseJSON(source)
	default:
		err = fmt.Errorf("unknown format %q: expected AVRO, PROTOBUF or JSON", s.format)
	}
	switch {
	case errors.Is(err, ErrLimit):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	case len(s.text) > MaxBytes: // What is stored must parse again.
		return nil, fmt.Errorf("%w: it has %d bytes once it is formatted, expected at most %d", ErrLimit, len(s.text), MaxBytes)
	}
	return s, nil
}

func checkLimits(source Source) error {
	total := len(source.Text)
	for _, i := range source.Imports {
		total += len(i.Text)
	}
	switch {
	case len(source.Text) > MaxBytes:
		return fmt.Errorf("%w: it has %d bytes, expected at most %d", ErrLimit, len(source.Text), MaxBytes)
	case len(source.Imports) > MaxImports:
		return fmt.Errorf("%w: it depends on %d schemas, expected at most %d", ErrLimit, len(source.Imports), MaxImports)
	case total > MaxTotalBytes:
		return fmt.Errorf("%w: it has %d bytes with its references, expected at most %d", ErrLimit, total, MaxTotalBytes)
	}
	return nil
}

// Format returns the schema's language.
func (s *Schema) Format() Format { return s.format }

// Text is what a registry stores and returns: the schema without its layout and comments. Protobuf is always .proto text.
func (s *Schema) Text() string { return s.text }

// Normalized is Text with everything sorted whose order means nothing.
func (s *Schema) Normalized() string { return s.normalized }

// Key is equal for two texts that tools make of the same schema. It covers neither the format nor the imports.
func (s *Schema) Key() string { return s.key }

// Meaning is a short digest that is equal for one schema in two registries. It covers the format and the imports, whose layout may differ.
func (s *Schema) Meaning() string {
	parts := []string{string(s.format), s.key}
	for _, i := range s.imports {
		parts = append(parts, i.Name+" "+strings.Join(strings.Fields(i.Text), ""))
	}
	slices.Sort(parts[2:])
	return fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// NormalizedKey is like Key, but also equal for texts that differ only in what normalizing sorts.
func (s *Schema) NormalizedKey() string { return cmp.Or(s.normalizedKey, s.key) }

// RecordName is the name that the subject name strategies use: the full name of the Avro type, the JSON Schema's title, or the full
// name of the Protobuf message that the payload selects.
func (s *Schema) RecordName(payload []byte) (string, error) { return s.parsed.recordName(payload) }

// RecordNames returns each name that RecordName can have.
func (s *Schema) RecordNames() []string {
	if s.format == Protobuf {
		return messageNames(s.Protobuf())
	}
	name, err := s.RecordName(nil)
	if err != nil {
		return nil
	}
	return []string{name}
}

// Check says why a payload, as Unframe returns it, is not a value of the schema.
func (s *Schema) Check(payload []byte) error { return s.parsed.check(payload) }

// FieldError says where a value does not fit its schema.
type FieldError struct {
	Path   []string
	Reason string
}

func (e *FieldError) Error() string {
	if len(e.Path) == 0 {
		return e.Reason
	}
	return fmt.Sprintf("field %s: %s", strings.Join(e.Path, "."), e.Reason)
}

// Below puts an error under a field or an index.
func (e *FieldError) Below(name string) *FieldError {
	e.Path = append([]string{name}, e.Path...)
	return e
}

func misfit(format string, args ...any) *FieldError {
	return &FieldError{Reason: fmt.Sprintf(format, args...)}
}

// bracket matches comments and strings too, so that the brackets in them do not count.
var bracket = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?(?:\*/|$)|"(?:[^"\\\n]|\\.)*"?|'(?:[^'\\\n]|\\.)*'?|[{}<>\[\]]`)

// checkNesting comes before any parser: they recurse without a limit, and a stack overflow ends the process.
func checkNesting(text string, limit int) error {
	if strings.Count(text, "{")+strings.Count(text, "[")+strings.Count(text, "<") <= limit {
		return nil
	}
	for depth := 0; depth <= limit; {
		at := bracket.FindStringIndex(text) // One at a time, so that a refusal does not wait for the rest of the file.
		if at == nil {
			return nil
		}
		switch text[at[0]:at[1]] {
		case "{", "<", "[":
			depth++
		case "}", ">", "]":
			depth = max(0, depth-1)
		}
		text = text[at[1]:]
	}
	return fmt.Errorf("%w: brackets are nested more than %d deep", ErrLimit, limit)
}

func unmarshalSchema(text string) (any, error) {
	if err := checkNesting(text, MaxJSONNesting); err != nil {
		return nil, err
	}
	tree, err := Unmarshal(text)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:max(0, syntax.Offset-1)]
		line := 1 + strings.Count(before, "\n")
		column := 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:])
		return nil, fmt.Errorf("line %d, column %d: %w", line, column, err)
	}
	return tree, err
}

// marshal writes what Unmarshal read, with sorted keys.
func marshal(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // It came from JSON.
	return strings.TrimSuffix(text.String(), "\n")
}
