package confluent

import "chancery.example/chancery.git/services/schema"

func versions(format schema.Format, name string, texts ...string) history {
	h := history{Name: name}
	for _, text := range texts {
		h.Versions = append(h.Versions, schema.Source{Format: format, Text: text})
	}
	return h
}

// corners are what people write and the generator does not, valid or not.
func corners() []history {
	field := func(name, attributes string) history {
		return versions(schema.Avro, name, `{"type":"record","name":"R","fields":[{"name":"f",`+attributes+`}]}`)
	}
	json := func(name string, texts ...string) history { return versions(schema.JSON, name, texts...) }
	proto := func(name, text string) history { return versions(schema.Protobuf, name, `syntax = "proto3";`+text) }
	const draft4 = `{"$schema":"http://json-schema.org/draft-04/schema#",`
	const closed2020 = `{"$schema":"https://json-schema.org/draft/2020-12/schema","type":"object","unevaluatedProperties":false,`
	return []history{
		field("comments", "// one\n"+`"type":"int",/* " */"doc":"http://a /* b */"`),
		field("an open comment", `"type":"int" /*`),
		field("an order in capitals", `"type":"int","order":"DESCENDING"`),
		field("a default that does not fit", `"type":"int","default":"x"`),
		field("a default of the second branch", `"type":["null","int"],"default":1`),
		field("a default that is not a number", `"type":"double","default":"NaN"`),
		field("a number in quotes", `"type":"double","default":"1.50"`),
		field("a whole number for a double", `"type":"double","default":1`),
		field("the largest long", `"type":"long","default":9223372036854775807`),
		field("attributes of other types", `"type":{"type":"string","size":3,"items":"int","symbols":["A"],"namespace":"n"}`),
		field("a map with items", `"type":{"type":"map","values":"int","items":"int","fields":[]}`),
		field("a doc that is no text", `"type":"int","doc":["a"]`),
		field("a name in an object", `"type":["null",{"type":"R","note":1}]`),
		field("an empty doc", `"type":"int","doc":""`),
		field("a field's own name as its alias", `"type":"int","aliases":["f","g"]`),
		field("an error", `"type":{"type":"error","name":"E","fields":[]}`),
		field("an unknown type", `"type":"Missing"`),
		field("a repeated branch", `"type":["int","int"]`),
		field("a type before its definition", `"type":"E"},{"name":"g","type":{"type":"enum","name":"E","symbols":["A"]}`),

		json("a repeated id", `{"properties":{"a":{"$id":"/p","type":"string"},"b":{"$id":"/p","type":"string"}}}`),
		json("a repeated anchor", `{"properties":{"a":{"$id":"#p"},"b":{"$id":"#p"}}}`),
		json("a property called $schema", `{"$schema":"urn:example:own","properties":{"$schema":{"type":"string"}}}`,
			`{"$schema":"urn:example:own","properties":{"$schema":{"type":"integer"}}}`),
		json("no draft's number", `{"$schema":"http://json-schema.org/schema#","type":"number","minimum":1,"exclusiveMinimum":true}`),
		json("repeated names and values", draft4+`"required":["a","a"],"properties":{"a":{"enum":[1,1]}}}`),
		json("nothing required", draft4+`"type":"object","required":[]}`),
		json("a required string", `{"type":"string","required":true}`),
		json("a required object", `{"type":"object","required":true}`),
		json("one example", `{"type":"string","examples":"a"}`),
		json("an unused, invalid definition", `{"type":"string","definitions":{"a":{"type":"text"}}}`),
		json("a used, invalid definition", `{"$ref":"#/definitions/a","definitions":{"a":{"type":"text"}}}`),
		json("definitions as $defs", `{"properties":{"a":{"$ref":"#/$defs/a"}},"definitions":{"a":{"type":"string"}}}`),
		json("a missing definition", `{"$ref":"#/definitions/a"}`),
		json("an invalid pattern", `{"type":"string","pattern":"("}`),
		json("a length in quotes", `{"type":"string","maxLength":"1"}`),
		json("a look-ahead", `{"type":"object","patternProperties":{"^(?!id$)":{"type":"string"}},"additionalProperties":false}`,
			`{"type":"object","properties":{"id":{"type":"integer"}},"patternProperties":{"^(?!id$)":{"type":"string"}},"additionalProperties":false}`),
		json("a constant and an enum", `{"const":"a"}`, `{"enum":["a"]}`),
		json("a decimal of Connect", `{"type":"string","connect.type":"bytes"}`, `{"type":"number","connect.type":"bytes"}`),
		json("unevaluated properties", closed2020+`"properties":{"a":{}}}`, closed2020+`"properties":{"a":{},"b":{"type":"string"}}}`),

		proto("CR line endings", "\rmessage A {}\r// the second\rmessage B {}\r"),
		proto("mixed line endings", "\r\nmessage A {}\n// the second\rmessage B {}\n"),
		proto("one JSON name twice", `message M { int32 line_1 = 1; int32 line1 = 2; }`),
		proto("similar values of an enum", `message M {} enum E { E_A = 0; A = 1; }`),
		proto("an alias without its option", `message M {} enum E { A = 0; B = 0; }`),
		proto("a repeated import", `import "google/type/date.proto"; import "google/type/date.proto"; message M { google.type.Date d = 1; }`),
		proto("tags and docs", `message M { option (confluent.message_meta).doc = "d"; string s = 1 [(confluent.field_meta).tags = "PII"]; }`),
		proto("a type without its import", `message M { google.protobuf.Timestamp t = 1; }`),
		proto("an unknown option", `message M { int32 n = 1 [(own) = 1]; }`),
		proto("an unknown import", `import "own.proto"; message M {}`),
		proto("an unknown message", `message M { N n = 1; }`),
		proto("a repeated number", `message M { int32 a = 1; int32 b = 1; }`),
		proto("an open message", `message M {`),
	}
}
