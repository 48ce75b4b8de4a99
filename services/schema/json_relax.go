package schema

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Our library checks a JSON Schema against its meta-schema. Confluent's reads only the keywords that it needs, and so accepts more.
// This file removes what that one overlooks from the tree that is compiled. The stored text keeps it.

var (
	knownDraft      = regexp.MustCompile(`^https?://json-schema\.org/(draft-0[467]|draft/2019-09|draft/2020-12)/schema#?$`)
	unnumberedDraft = regexp.MustCompile(`^https?://json-schema\.org/schema#?$`)

	// schemaKeywords hold a schema or a list of them, and schemaMapKeywords hold schemas by name.
	schemaKeywords = []string{
		"additionalItems", "additionalProperties", "allOf", "anyOf", "contains", "else", "if", "items", "not", "oneOf", "prefixItems",
		"propertyNames", "then", "unevaluatedItems", "unevaluatedProperties",
	}
	schemaMapKeywords = []string{"$defs", "definitions", "dependencies", "dependentSchemas", "patternProperties", "properties"}

	referenceValue = regexp.MustCompile(`"\$ref"\s*:\s*"((?:[^"\\]|\\.)*)"`)
)

// relaxer rewrites the documents of one schema.
type relaxer struct {
	// mentioned has each segment of each $ref. What is called otherwise cannot be on the way to a reference's target.
	mentioned map[string]bool
	// ids are those of the current document so far.
	ids map[string]bool
}

func newRelaxer(texts string) *relaxer {
	r := &relaxer{mentioned: map[string]bool{}}
	unescape := strings.NewReplacer("~1", "/", "~0", "~")
	for _, match := range referenceValue.FindAllStringSubmatch(texts, -1) {
		value, _ := Unmarshal(`"` + match[1] + `"`) // An invalid text fails later.
		reference, _ := value.(string)
		if plain, err := url.PathUnescape(reference); err == nil {
			reference = plain
		}
		for segment := range strings.SplitSeq(reference, "/") {
			r.mentioned[unescape.Replace(segment)] = true
		}
	}
	return r
}

// read is unmarshalSchema for a document that is to be relaxed.
func (r *relaxer) read(text string) (any, error) {
	tree, err := unmarshalSchema(text)
	root, isObject := tree.(map[string]any)
	if !isObject {
		return tree, err
	}
	r.ids = map[string]bool{}
	r.relax(root, &url.URL{Path: "/"})
	// Confluent's registry finds #/$defs/NAME among the definitions too.
	definitions, _ := root["definitions"].(map[string]any)
	if r.mentioned["$defs"] && len(definitions) > 0 {
		both := maps.Clone(definitions)
		own, _ := root["$defs"].(map[string]any)
		maps.Copy(both, own)
		root["$defs"] = both
	}
	return root, nil
}

func (r *relaxer) relax(tree any, base *url.URL) {
	list, _ := tree.([]any)
	for _, item := range list {
		r.relax(item, base)
	}
	s, isObject := tree.(map[string]any)
	if !isObject {
		return
	}
	relaxDialect(s)
	relaxLists(s)
	r.dropUnused(s)
	base = r.dropRepeatedID(s, base)
	for _, keyword := range schemaKeywords {
		r.relax(s[keyword], base)
	}
	for _, keyword := range schemaMapKeywords {
		byName, _ := s[keyword].(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(byName)) { // Every gateway must keep the same one of two equal ids.
			r.relax(byName[name], base)
		}
	}
}

// relaxDialect lets a project's own meta-schema, which is never fetched, stand for the default draft.
func relaxDialect(s map[string]any) {
	dialect, _ := s["$schema"].(string)
	switch {
	case unnumberedDraft.MatchString(dialect):
		s["$schema"] = "http://json-schema.org/draft-04/schema#"
	case !knownDraft.MatchString(dialect):
		delete(s, "$schema")
	}
}

func relaxLists(s map[string]any) {
	for _, keyword := range []string{"required", "enum", "type"} {
		items, isList := s[keyword].([]any)
		if !isList {
			continue
		}
		seen := map[string]bool{}
		s[keyword] = slices.DeleteFunc(items, func(item any) bool {
			text := marshal(item)
			repeated := seen[text]
			seen[text] = true
			return repeated
		})
		if keyword == "required" && len(items) == 0 {
			delete(s, keyword)
		}
	}
}

// dropUnused removes what no value is ever checked against, so that a mistake in it does not count.
func (r *relaxer) dropUnused(s map[string]any) {
	for _, keyword := range []string{"examples", "$comment"} {
		if !r.mentioned[keyword] {
			delete(s, keyword)
		}
	}
	definitions, _ := s["definitions"].(map[string]any)
	maps.DeleteFunc(definitions, func(name string, definition any) bool {
		inner, _ := definition.(map[string]any)
		hasID := inner["$id"] != nil || inner["id"] != nil || inner["$anchor"] != nil
		return !r.mentioned[name] && !hasID
	})
}

// dropRepeatedID is for a fragment that was inlined twice. It returns the base for the ids below the schema.
func (r *relaxer) dropRepeatedID(s map[string]any, base *url.URL) *url.URL {
	for _, keyword := range []string{"$id", "id"} {
		text, isText := s[keyword].(string)
		id, err := base.Parse(text)
		if !isText || err != nil {
			continue
		}
		if r.ids[id.String()] {
			delete(s, keyword)
		}
		r.ids[id.String()] = true
		return id
	}
	return base
}
