package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// The attributes that are renamed to keep them from the library. It refuses a schema with an invalid default or decimal, which Java
// reads, and its types for times cannot hold every number. A default is kept as JSON text.
const (
	AvroDefault     = "chancery.default"
	AvroLogicalType = "chancery.logicalType"
)

// AvroSchema is the library's view of a schema.
type AvroSchema struct {
	Codec *avro.Schema
	Root  *avro.SchemaNode
	named map[string]*avro.SchemaNode
}

// Avro returns nil for another format.
func (s *Schema) Avro() *AvroSchema {
	a, _ := s.parsed.(*AvroSchema)
	return a
}

func (s *Schema) parseAvro(source Source) error {
	var cache avro.SchemaCache
	a := &AvroSchema{named: map[string]*avro.SchemaNode{}}
	seen := map[string]bool{}
	for _, i := range source.Imports {
		if seen[i.Text] { // Two references may lead to it under different names.
			continue
		}
		seen[i.Text] = true
		if err := a.add(&cache, i.Text, true); err != nil {
			return fmt.Errorf("reference %q: %w", i.Name, err)
		}
	}
	if err := a.add(&cache, source.Text, source.Stored); err != nil {
		return err
	}
	tree, _ := Unmarshal(withoutComments(source.Text)) // add has read it.
	s.parsed = a
	s.text = marshal(a.canonical(tree, ""))
	s.normalized = s.text

	// Only the key is reduced. The text keeps what other languages' libraries may use, and decides ids and GUIDs.
	reduced, _ := Unmarshal(s.text) // It was just written.
	reduceType(reduced, "")
	s.key = marshal(a.canonical(respellNumbers(reduced, asJavaNumber), ""))
	// Confluent's normalizer turns an error into a record, which has the same encoding.
	s.normalizedKey = strings.ReplaceAll(s.key, `{"type":"error","name":`, `{"type":"record","name":`)
	return nil
}

func (a *AvroSchema) add(cache *avro.SchemaCache, text string, stored bool) error {
	tree, err := unmarshalSchema(withoutComments(text))
	if err != nil {
		return err
	}
	objects := maxDefaultObjects
	if len(a.named) > 0 { // A record's default can need those of a reference, which are hidden.
		objects = 0
	}
	hideAttributes(tree, stored, &objects)
	names := avro.JavaNaming
	if stored {
		names = nil
	}
	a.Codec, err = cache.Parse(marshal(tree), avro.WithLaxNames(names))
	if err != nil {
		return err
	}
	a.Root = a.Codec.Root()
	a.index(a.Root, "")
	return nil
}

// maxDefaultObjects is how many objects in defaults the library checks. It fills in missing fields, which can double with each level.
const maxDefaultObjects = 16

// hideAttributes takes inner types first, since a default can need theirs.
func hideAttributes(tree any, stored bool, objects *int) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			hideAttributes(item, stored, objects)
		}
	case map[string]any:
		for _, inner := range []string{"type", "fields", "items", "values"} {
			hideAttributes(tree[inner], stored, objects)
		}
		respellField(tree)
		dropTakenAliases(tree)
		delete(tree, AvroDefault)
		delete(tree, AvroLogicalType)
		if value, ok := tree["default"]; ok {
			own := strings.Count(marshal(value), "{")
			tree[AvroDefault] = marshal(value)
			*objects -= own
			if stored || own > 0 && *objects < 0 {
				delete(tree, "default")
			}
		}
		if name, ok := tree["logicalType"]; ok && !isValidDecimal(tree) && name != "duration" && name != "big-decimal" {
			tree[AvroLogicalType] = name
			delete(tree, "logicalType")
		}
		if tree["namespace"] == nil { // Java takes null for none.
			delete(tree, "namespace")
		}
	}
}

// isValidDecimal asks the library, with no more of the type than matters. The specification has an invalid logical type ignored.
func isValidDecimal(tree map[string]any) bool {
	if tree["logicalType"] != "decimal" || tree["type"] != "bytes" && tree["type"] != "fixed" {
		return false
	}
	bare := map[string]any{"name": "d"}
	for _, key := range []string{"type", "logicalType", "precision", "scale", "size"} {
		if value, ok := tree[key]; ok {
			bare[key] = value
		}
	}
	_, err := avro.Parse(marshal(bare))
	return err == nil
}

func isNamed(kind any) bool {
	return kind == "record" || kind == "error" || kind == "enum" || kind == "fixed"
}

// namespaceOf keeps the last dot.
func namespaceOf(name string) string { return name[:strings.LastIndexByte(name, '.')+1] }

// index collects the named types, and gives the references to them their full names.
func (a *AvroSchema) index(n *avro.SchemaNode, namespace string) {
	switch {
	case isNamed(n.Type):
		a.named[AvroName(n)] = n
		for i := range n.Fields {
			a.index(&n.Fields[i].Type, namespaceOf(AvroName(n)))
		}
	case n.Type == "array":
		a.index(n.Items, namespace)
	case n.Type == "map":
		a.index(n.Values, namespace)
	case n.Type == "union":
		for i := range n.Branches {
			a.index(&n.Branches[i], namespace)
		}
	case a.named[namespace+n.Type] != nil:
		n.Type = namespace + n.Type
	}
}

// AvroName is how a union calls a branch.
func AvroName(n *avro.SchemaNode) string {
	switch {
	case !isNamed(n.Type):
		return n.Type
	case n.Namespace == "" || strings.Contains(n.Name, "."):
		return n.Name
	}
	return n.Namespace + "." + n.Name
}

// Resolve returns the definition for a reference to a named type.
func (a *AvroSchema) Resolve(n *avro.SchemaNode) *avro.SchemaNode {
	if definition := a.named[n.Type]; definition != nil && !isNamed(n.Type) && n.Items == nil && n.Values == nil && n.Branches == nil {
		return definition
	}
	return n
}

func (a *AvroSchema) recordName([]byte) (string, error) { return AvroName(a.Resolve(a.Root)), nil }

// canonical rewrites a type as Java prints it, with names relative to the namespace around them. Unlike the specification's Parsing
// Canonical Form, it keeps every attribute.
func (a *AvroSchema) canonical(tree any, namespace string) any {
	switch tree := tree.(type) {
	case string:
		if short, ok := strings.CutPrefix(tree, namespace); ok && !strings.Contains(short, ".") && a.named[tree] != nil {
			return short
		}
	case []any:
		for i := range tree {
			tree[i] = a.canonical(tree[i], namespace)
		}
	case map[string]any:
		if isNamed(tree["type"]) {
			namespace = relativeName(tree, namespace)
		} else if len(tree) == 1 {
			return a.canonical(tree["type"], namespace)
		}
		for _, inner := range []string{"type", "items", "values"} {
			if value, ok := tree[inner]; ok {
				tree[inner] = a.canonical(value, namespace)
			}
		}
		fields, _ := tree["fields"].([]any)
		for i := range fields {
			if field, ok := fields[i].(map[string]any); ok {
				field["type"] = a.canonical(field["type"], namespace)
				if field["order"] == "ascending" {
					delete(field, "order")
				}
				fields[i] = ordered{field, []string{"name", "type", "doc", "default", "order", "aliases"}}
			}
		}
		return ordered{tree, []string{"type", "name", "namespace", "doc", "fields", "symbols", "items", "values", "size", "default",
			"logicalType", "precision", "scale"}}
	}
	return tree
}

// relativeName gives a named type a namespace only if it differs from the outer one, and returns the type's own.
func relativeName(tree map[string]any, outer string) string {
	name, _ := tree["name"].(string)
	own := outer
	if strings.Contains(name, ".") {
		own = namespaceOf(name)
	} else if given, ok := tree["namespace"].(string); ok {
		own = given + "."
	}
	tree["name"] = name[len(namespaceOf(name)):]
	tree["namespace"] = strings.TrimSuffix(own, ".")
	own = strings.TrimPrefix(own, ".")
	if own == outer {
		delete(tree, "namespace")
	}
	return own
}

// ordered is an object that is written with some keys first, and the others sorted.
type ordered struct {
	object map[string]any
	first  []string
}

func (o ordered) MarshalJSON() ([]byte, error) {
	var members []string
	rest := slices.DeleteFunc(slices.Sorted(maps.Keys(o.object)), func(key string) bool { return slices.Contains(o.first, key) })
	for _, key := range slices.Concat(o.first, rest) {
		if value, ok := o.object[key]; ok && (key != "doc" || value != nil) {
			members = append(members, marshal(key)+":"+marshal(value))
		}
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}
