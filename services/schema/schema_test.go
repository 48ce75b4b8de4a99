package schema

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func parse(t testing.TB, format Format, text string) *Schema {
	t.Helper()
	s, err := Parse(Source{Format: format, Text: text})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func record(fields string) string { return `{"type":"record","name":"a.R","fields":[` + fields + `]}` }
func proto3(fields string) string {
	return `syntax = "proto3"; package a; message M { ` + fields + ` }`
}

var changes = []struct {
	format               Format
	writer, reader, want string
}{
	{Avro, record(`{"name":"n","type":"int"}`), record(`{"name":"m","aliases":["n"],"type":["null","long"]}`), ""},
	{Avro, record(`{"name":"n","type":"long"}`), record(`{"name":"n","type":"int"},{"name":"s","type":"string"}`),
		"n TYPE_MISMATCH;s READER_FIELD_MISSING_DEFAULT_VALUE;"},
	{Avro, record(`{"name":"r","type":["null","R"]}`), record(`{"name":"r","type":["R"]}`), "r MISSING_UNION_BRANCH;"},
	{Protobuf, proto3(`int32 n = 1;`), proto3(`int64 m = 1; map<string, M> s = 2;`), ""},
	{Protobuf, proto3(`int32 n = 1; message N {}`), proto3(`string n = 1;`), "M.n FIELD_SCALAR_KIND_CHANGED;M.N MESSAGE_REMOVED;"},
	{Protobuf, proto3(`int32 n = 1; int32 m = 2;`), proto3(`oneof o { int32 n = 1; int32 m = 2; }`), "M.o MULTIPLE_FIELDS_MOVED_TO_ONEOF;"},
	{JSON, `{"type":"object"}`, `{"properties":{"n":{"type":"string"}}}`, "n PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL;"},
	{JSON, `{"type":"object"}`, `{"type":"object","anyOf":[{"required":["a"]},{"required":["b"]}]}`, "a REQUIRED_ATTRIBUTE_ADDED;"},
	{JSON, `{"anyOf":[{"required":["a"]}]}`, `{"$schema":"urn:example:own","anyOf":[{"required":["b"]},{"required":["a"]}]}`, ""},
	{JSON, `{"additionalProperties":false}`, `{"properties":{"n":{"$ref":"#"}}}`, ""},
	{JSON, `{"type":["string","null"]}`, `{"oneOf":[{"type":"null"},{"type":"string","maxLength":3}]}`, " MAX_LENGTH_ADDED;"},
}

func TestIncompatibilities(t *testing.T) {
	for _, c := range changes {
		var got string
		for _, d := range Incompatibilities(parse(t, c.format, c.reader), parse(t, c.format, c.writer)) {
			got += d.Path + " " + d.Kind + ";"
		}
		if got != c.want {
			t.Errorf("%s reads %s: got %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
}

func TestAnImportedMessageMayMoveIfItKeepsItsFields(t *testing.T) {
	using := func(pkg, field string) *Schema {
		imported := Import{"n.proto", `syntax = "proto3"; package ` + pkg + `; message N { ` + field + ` }`}
		s, err := Parse(Source{Format: Protobuf, Text: proto3(pkg+`.N n = 1;`) + ` import "n.proto";`, Imports: []Import{imported}})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for field, want := range map[string]int{"int64 n = 1;": 0, "string n = 1;": 1} {
		if got := Incompatibilities(using("new", field), using("old", "int32 n = 1;")); len(got) != want {
			t.Errorf("with %s: got %v, want %d differences", field, got, want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for source, want := range map[*Source]error{
		{Text: strings.Repeat("[", 1000)}:                           ErrLimit,
		{Text: strings.Repeat(" ", MaxBytes+1)}:                     ErrLimit,
		{Text: `"int"`, Imports: make([]Import, MaxImports+1)}:      ErrLimit,
		{Format: Protobuf, Text: strings.Repeat("message A{", 200)}: ErrLimit,
		{Format: Protobuf, Text: `import "schema.go";`}:             ErrInvalid,
		{Format: JSON, Text: `{"$ref":"file:///no/such.json"}`}:     ErrInvalid,
		{Text: record(`{"name":"n","type":"int","default":"x"}`)}:   ErrInvalid,
	} {
		if _, err := Parse(*source); !errors.Is(err, want) {
			t.Errorf("%.50s: got %v, want %v", source.Text, err, want)
		}
	}
}

func TestBuiltinProtosCompile(t *testing.T) {
	var text string
	for name := range builtinProtoTexts() {
		text += `import "` + name + `";`
	}
	parse(t, Protobuf, text)
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		format              Format
		text, payload, want string
	}{
		{Avro, record(`{"name":"s","type":"string"}`), "\x02a", "<nil>"},
		{Avro, record(`{"name":"s","type":"string"}`), "\x04a", "field s: the record ends"},
		{Avro, `{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\x0f\x00", "too many empty parts"},
		{Protobuf, proto3(`repeated int32 n = 1;`), "\x00\x0a\x02\x01\x02", "<nil>"},
		{Protobuf, proto3(`string s = 1;`), "\x00\x08\x01", "field s: it has wire type 0"},
		{Protobuf, proto3(``), "\x02\x02", "does not have"},
		{JSON, `{"properties":{"n":{"type":"integer"}}}`, `{"n":"x"}`, "field n: got string"},
	} {
		if got := fmt.Sprint(parse(t, c.format, c.text).Check([]byte(c.payload))); !strings.Contains(got, c.want) {
			t.Errorf("%s %q: got %s, want %s", c.text, c.payload, got, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range changes {
		f.Add(string(c.format), c.reader, []byte{0, 2})
	}
	f.Fuzz(func(t *testing.T, format, text string, payload []byte) {
		s, err := Parse(Source{Format: Format(format), Text: text})
		if err != nil {
			return
		}
		_ = s.Check(payload)
		for _, stored := range []string{s.Text(), s.Serialized()} {
			if again := parse(t, s.Format(), stored); again.Key() != s.Key() || len(Incompatibilities(again, s)) > 0 {
				t.Errorf("%s became %s", s.Key(), again.Key())
			}
		}
	})
}

func TestTheCheckOfJSONIsBounded(t *testing.T) {
	const operands = `"left":{"$ref":"#"},"right":{"$ref":"#"}`
	tagged := func(op string) string {
		return `{"type":"object","properties":{"op":{"const":"` + op + `"},` + operands + `}}`
	}
	named := func(op string) string {
		return `{"type":"object","required":["` + op + `"],"properties":{` + operands + `}}`
	}
	union := func(branch func(string) string) string {
		return `{"oneOf":[{"type":"number"},` + branch("a") + "," + branch("b") + "," + branch("c") + "]}"
	}
	nested := func(depth int, member, leaf string) string {
		return strings.Repeat(`{`+member+`,"left":`, depth) + leaf + strings.Repeat("}", depth)
	}
	for _, c := range []struct{ text, payload, want string }{
		{`{"type":"string"}`, `"\"` + strings.Repeat("1e99999,", maxJSONValues+1) + `"`, "<nil>"},
		{`{}`, "[" + strings.Repeat("1,", maxJSONValues) + "1]", "more than 250000 values"},
		{union(tagged), nested(100, `"op":"c"`, "1"), "<nil>"},
		{union(tagged), nested(2, `"op":"c"`, "true"), "field left.left: got boolean"},
		{`{"properties":{"op":{"const":"a"},"next":{"$ref":"#"}}}`, `{"next":{"op":"b"}}`, "field next.op: \"b\" is not"},
		{union(named), nested(5, `"c":0`, "1"), "<nil>"},
		{union(named), nested(100, `"c":0`, "1"), "steps"},
		{`{"minimum":0}`, `1.5E+0308`, "<nil>"},
		{`{"minimum":0}`, `1e9999999`, "exponent"},
	} {
		if got := fmt.Sprint(parse(t, JSON, c.text).Check([]byte(c.payload))); !strings.Contains(got, c.want) {
			t.Errorf("%.60s, %.60s: got %.200s, want %s", c.text, c.payload, got, c.want)
		}
	}
}

func TestCostlyJSONSchemasAreRefused(t *testing.T) {
	for _, text := range []string{`{"allOf":[` + strings.Repeat("{},true,", 10_000) + "{}]}", `{"multipleOf":1e9999999}`} {
		if _, err := Parse(Source{Format: JSON, Text: text}); !errors.Is(err, ErrLimit) {
			t.Errorf("%.50s: got %v, want %v", text, err, ErrLimit)
		}
	}
}

func TestAvroThatJavaTakes(t *testing.T) {
	const inner = `{"type":"record","name":"R0","fields":[{"name":"n","type":"int","default":1}]}`
	doubling := inner
	for i := range 50 {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s,"default":{}},{"name":"b","type":"R%d","default":{}}]}`,
			i+1, doubling, i)
	}
	for _, source := range []Source{
		{Text: `{"type":"record","name":"R","namespace":null,"fields":[]}`},
		{Text: `{"type":"record","name":"R","fields":[{"name":"r","type":"R0","default":{}}]}`, Imports: []Import{{"R0", inner}}},
		{Text: doubling},
	} {
		if _, err := Parse(source); err != nil {
			t.Errorf("%.80s: %v", source.Text, err)
		}
	}
	if _, err := Parse(Source{Text: record(`{"name":"r","default":{},"type":` + strings.Replace(inner, `,"default":1`, "", 1) + "}")}); err == nil {
		t.Error("a default that lacks a field was accepted")
	}
}

func TestAGroupStaysAGroup(t *testing.T) {
	s := parse(t, Protobuf, `syntax = "proto2"; message M { repeated group G = 1 [deprecated = true] { optional int32 n = 2; }
		oneof o { group H = 3 {} } extensions 9; } extend M { optional group E = 9 {} }`)
	for _, stored := range []string{s.Text(), s.Normalized(), s.Serialized()} {
		if err := parse(t, Protobuf, stored).Check([]byte("\x00\x0b\x10\x01\x0c\x1b\x1c")); err != nil {
			t.Errorf("%s: %v", stored, err)
		}
	}
}

func TestAnErrorHasItsPosition(t *testing.T) {
	for source, want := range map[*Source]string{
		{Text: "/* a\n b */ {\"type\" 1}"}:                                                    "line 2, column 15",
		{Format: JSON, Text: `{"$schema":"urn:example:own","properties":{"a":{"type":"x"}}}`}: "/properties/a/type",
		{Format: Protobuf, Text: "syntax = \"proto3\";\rmessage M { N n = 1; }"}:              "default:2:13",
		{Format: Protobuf, Text: `import "a";`, Imports: []Import{{"a", `import "a";`}}}:      `a:1:8: the imports of "a" form a cycle`,
	} {
		if _, err := Parse(*source); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", source.Text, err, want)
		}
	}
}

func TestLookAheadsInPatternProperties(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		applies       bool
	}{
		{`^(?!id$).*`, "id", false}, {`^(?!id$).*`, "idea", true},
		{`^(?=a|b)(?![)a]).x`, "bx", true}, {`^(?=a|b)(?![)a]).x`, "ax", false}, {`^(?=a|b)(?![)a]).x`, "cx", false},
		{`a(?!b)`, "ab", false}, {`^(?!a)b|c`, "a", false},
	} {
		s := parse(t, JSON, `{"patternProperties":{"`+c.pattern+`":{"type":"string"}}}`)
		if err := s.Check([]byte(`{"` + c.name + `":1}`)); (err != nil) != c.applies {
			t.Errorf("%s with a number as %s: got %v, want refused=%t", c.pattern, c.name, err, c.applies)
		}
	}
}
