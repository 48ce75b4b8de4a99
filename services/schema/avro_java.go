package schema

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Confluent's registry and its Java clients read Avro with Apache Avro's library. This file has what that library overlooks in a text,
// and what it forgets when it prints one.

// commentOrString matches strings too, so that what looks like a comment in them does not count.
var commentOrString = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"?|//[^\r\n]*|/\*.*?(?:\*/|$)`)

// withoutComments keeps everything else in its line and column, for the positions in errors.
func withoutComments(text string) string {
	if !strings.Contains(text, "/*") && !strings.Contains(text, "//") {
		return text
	}
	return commentOrString.ReplaceAllStringFunc(text, func(match string) string {
		isOpen := strings.HasPrefix(match, "/*") && !strings.HasSuffix(match, "*/")
		if match[0] == '"' || isOpen {
			return match
		}
		return strings.Map(func(r rune) rune {
			if r == '\n' {
				return r
			}
			return ' '
		}, match)
	})
}

// typeAttributes has, for each attribute of the specification, the types for which it means something.
var typeAttributes = map[string][]string{
	"name": namedTypes, "namespace": namedTypes, "doc": namedTypes, "aliases": namedTypes,
	"fields": {"record", "error"}, "symbols": {"enum"}, "size": {"fixed"}, "items": {"array"}, "values": {"map"},
}

var (
	namedTypes   = []string{"record", "error", "enum", "fixed"}
	unnamedTypes = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string", "array", "map"}
)

// reduceType drops from a type, in place, what does not survive a round trip through Java.
func reduceType(tree any, namespace string) {
	branches, _ := tree.([]any)
	for _, branch := range branches {
		reduceType(branch, namespace)
	}
	object, _ := tree.(map[string]any)
	kind, ok := object["type"].(string)
	if !ok {
		return
	}
	isReference := !isNamed(kind) && !slices.Contains(unnamedTypes, kind)
	for name := range object {
		owners, specified := typeAttributes[name]
		if specified && !slices.Contains(owners, kind) || isReference && name != "type" {
			delete(object, name)
		}
	}
	if isNamed(kind) {
		namespace = relativeName(object, namespace)
		reduceDocAndAliases(object, namespace)
	}
	reduceType(object["items"], namespace)
	reduceType(object["values"], namespace)
	fields, _ := object["fields"].([]any)
	for _, item := range fields {
		if field, ok := item.(map[string]any); ok {
			reduceType(field["type"], namespace)
			reduceDocAndAliases(field, "")
			respellField(field)
		}
	}
}

func reduceDocAndAliases(object map[string]any, namespace string) {
	if doc, _ := object["doc"].(string); doc == "" {
		delete(object, "doc")
	}
	given, _ := object["aliases"].([]any)
	var aliases []string
	for _, item := range given {
		alias, _ := item.(string)
		if !strings.Contains(alias, ".") {
			alias = namespace + alias
		}
		aliases = append(aliases, alias)
	}
	slices.Sort(aliases)
	delete(object, "aliases")
	if len(aliases) > 0 {
		object["aliases"] = slices.Compact(aliases)
	}
}

// respellField rewrites what Java takes in a field, although the specification spells it otherwise.
func respellField(field map[string]any) {
	if order, ok := field["order"].(string); ok {
		field["order"] = strings.ToLower(order)
	}
	text, quoted := field["default"].(string)
	if !quoted || field["type"] != "float" && field["type"] != "double" {
		return
	}
	_, err := strconv.ParseFloat(text, 64)
	if err == nil && json.Valid([]byte(text)) {
		field["default"] = json.Number(text)
	}
}

// dropTakenAliases removes from a record's fields the aliases that name a field already. Our library refuses them, and Java does not.
func dropTakenAliases(record map[string]any) {
	fields, _ := record["fields"].([]any)
	taken := map[string]bool{}
	for _, item := range fields {
		field, _ := item.(map[string]any)
		name, _ := field["name"].(string)
		taken[name] = true
	}
	for _, item := range fields {
		field, _ := item.(map[string]any)
		if aliases, ok := field["aliases"].([]any); ok {
			field["aliases"] = slices.DeleteFunc(aliases, func(item any) bool {
				alias, _ := item.(string)
				repeated := taken[alias]
				taken[alias] = true
				return repeated
			})
		}
	}
}

// asJavaNumber rounds as Java does, which keeps whole numbers exact and reads all others as doubles.
func asJavaNumber(n json.Number) json.Number {
	rounded, err := n.Float64()
	if err == nil && strings.ContainsAny(string(n), ".eE") {
		n = json.Number(strconv.FormatFloat(rounded, 'e', -1, 64))
	}
	return byValue(n)
}
