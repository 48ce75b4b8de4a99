package confluent

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"chancery.example/chancery.git/services/schema"
)

// history is the versions of one schema. Each is compared with the one before it.
type history struct {
	Name     string
	Versions []schema.Source
}

// generator remembers its choice at each place of a schema, so that the next version can differ in just one.
type generator struct {
	random  *rand.Rand
	choices map[string]int
	visited []string
}

func (g *generator) pick(place string, options ...string) string {
	if _, chosen := g.choices[place]; !chosen {
		g.choices[place] = g.random.IntN(len(options))
	}
	g.visited = append(g.visited, place)
	return options[g.choices[place]]
}

// expand picks a template. In it, @ stands for a name of its own, and each % for an inner type.
func (g *generator) expand(place string, leaves, branches []string) string {
	const deepestPlace = len("Fa00")
	options := leaves
	if len(place) < deepestPlace && g.pick(place+" nests", "no", "yes") == "yes" {
		options = branches
	}
	text := strings.ReplaceAll(g.pick(place+options[0], options...), "@", place)
	for i := range strings.Count(text, "%") {
		text = strings.Replace(text, "%", g.expand(fmt.Sprint(place, i), leaves, branches), 1)
	}
	return text
}

func (g *generator) avro() string {
	leaves := []string{
		`"int"`, `"long"`, `{"type":"double"}`, `"string"`, `"bytes"`, `["null","int"]`, `["null","long","string"]`, `["null","shop.Root"]`,
		`{"type":"long","logicalType":"timestamp-millis","doc":"when"}`, `{"scale":2,"type":"bytes","logicalType":"decimal","precision":9}`,
		`{"type":"enum","name":"@","symbols":["A","B"]}`, `{"type":"enum","name":"shop.@","symbols":["A"],"default":"A","aliases":[]}`,
		`{"type":"fixed","name":"@","size":4,"aliases":["shop.Z@","Y@"]}`, `{"type":"string","name":"text","weight":1.50}`,
	}
	branches := []string{
		`{"type":"array","items":%}`, `{"type":"array","name":"List","items":%}`, `{"type":"map","values":%}`,
		`{"type":"record","name":"@","fields":[{"name":"x","type":%}]}`,
		`{"type":"record","name":"@","namespace":"other","fields":[{"name":"y","aliases":["z","x"],"type":%,"order":"ascending"}]}`,
		`["null",{"type":"record","name":"@","fields":[{"name":"x","type":%},{"name":"y","type":%}]}]`,
	}
	more := g.pick("more", ``, `,{"name":"c","type":"double"}`, `,{"name":"c","type":"double","default":0.20}`,
		`,{"name":"c","type":"double","default":2e-1} /* a comment */`, `,{"name":"c","type":"float","default":1e10}`)
	return fmt.Sprintf(`{"type":"record",%s,"fields":[{"name":"a","type":%s},{"type":%s,"name":"b"}%s]}`,
		g.pick("name", `"name":"shop.Root"`, `"namespace":"shop","name":"Root"`),
		g.expand("Fa", leaves, branches), g.expand("Fb", leaves, branches), more)
}

func (g *generator) jsonSchema() string {
	leaves := []string{
		`{}`, `{"type":"string"}`, `{"type":"string","maxLength":5}`, `{"type":"string","pattern":"^a"}`, `{"type":["string","null"]}`,
		`{"type":"integer"}`, `{"type":"number"}`, `{"type":"number","minimum":0.50}`, `{"type":"integer","default":1}`,
		`{"enum":["a"]}`, `{"enum":["a","b"]}`, `{"type":"string","enum":["a","b"]}`, `{"$ref":"#/definitions/id"}`,
	}
	branches := []string{
		`{"type":"array","items":%}`, `{"type":"array","items":%,"minItems":1}`, `{"oneOf":[{"type":"boolean"},%]}`,
		`{"type":"object","properties":{"x":%}}`, `{"type":"object","properties":{"x":%},"required":["x"]}`,
		`{"type":"object","properties":{"x":%,"y":%},"additionalProperties":false}`, `{"type":"object","additionalProperties":%}`,
		`{"type":"object","patternProperties":{"^(?!y)":%},"additionalProperties":false}`,
	}
	dialect := g.pick("dialect", ``, `"$schema":"http://json-schema.org/draft-04/schema#",`, `"$schema":"urn:example:house-rules",`,
		`"$schema":"https://json-schema.org/draft/2020-12/schema",`)
	return fmt.Sprintf(`{%s"type":"object","properties":{"b":%s,"a":%s%s}%s,"definitions":{"id":{"type":"integer"}}}`, dialect,
		g.expand("Fb", leaves, branches), g.expand("Fa", leaves, branches), g.pick("more", ``, `,"c":{"type":"string"}`),
		g.pick("model", ``, `,"additionalProperties":false`, `,"required":["a"]`))
}

func (g *generator) protobuf() string {
	return fmt.Sprintf(`syntax = "proto3"; package shop; enum Size { NONE = 0; %s } %s`,
		g.pick("enum", "S = 1; L = 2;", "L = 2; S = 1;", "S = 1; reserved 9, 2 to 4;"), g.message("M"))
}

func (g *generator) message(name string) string {
	var members []string
	for _, number := range strings.Fields(g.pick(name+" numbers", "1 2", "2 1", "3 1 2")) {
		member := g.pick(name+number, "int32 f# = #;", "int64 f# = #;", "string f# = #;", "optional bytes f# = #;", "repeated int32 f# = #;",
			"Size f# = #;", ".shop.M f# = #;", "repeated M f# = #;", "map<string, int32> f# = #;", "map<int32, M> f# = #;",
			"oneof o# { string g# = 1#; int32 f# = #; }", "reserved #;", `string f# = # [json_name = "j#", deprecated = true];`,
			`int32 f# = # [(confluent.field_meta) = { params: [ { key: "connect.type", value: "int16" } ] }];`)
		members = append(members, strings.ReplaceAll(member, "#", number))
	}
	if name == "M" {
		members = append(members, g.pick("map", "", "map<string, string> notes = 7;", `repeated NotesEntry notes = 7;
			message NotesEntry { option map_entry = true; string key = 1; string value = 2; }`))
		for _, inner := range strings.Fields(g.pick("nested", "", "A", "A B", "B A")) {
			members = append(members, g.message(inner))
		}
	}
	return fmt.Sprintf("message %s { %s }", name, strings.Join(members, " "))
}

// generated returns a history in each format for each seed below a number.
func generated(seeds int) (histories []history) {
	for seed := range uint64(seeds) {
		histories = append(histories,
			generate(seed, schema.Avro, (*generator).avro),
			generate(seed, schema.JSON, (*generator).jsonSchema),
			generate(seed, schema.Protobuf, (*generator).protobuf))
	}
	return histories
}

func generate(seed uint64, format schema.Format, write func(*generator) string) history {
	const versions = 5
	g := &generator{random: rand.New(rand.NewPCG(seed, 0)), choices: map[string]int{}}
	h := history{Name: fmt.Sprint(format, " ", seed)}
	for previous := ""; len(h.Versions) < versions; {
		g.visited = nil
		text := write(g)
		if text != previous {
			h.Versions = append(h.Versions, schema.Source{Format: format, Text: text})
		}
		previous = text
		delete(g.choices, g.visited[g.random.IntN(len(g.visited))])
	}
	return h
}
