package schema

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// avroComparison has the specification's rules for schema resolution. The library's check stops at the first difference, and does not
// know the defaults of a stored schema.
type avroComparison struct {
	*comparison
	reader, writer *AvroSchema
}

// avroPromotions are the other types that can read a type.
var avroPromotions = map[string][]string{
	"int": {"long", "float", "double"}, "long": {"float", "double"}, "float": {"double"},
	"string": {"bytes"}, "bytes": {"string"}, "record": {"error"}, "error": {"record"},
}

func (c avroComparison) types(r, w *avro.SchemaNode) []Difference {
	r = c.reader.Resolve(r)
	w = c.writer.Resolve(w)
	return c.once(r, w, func() (found []Difference) {
		switch {
		case w.Type == "union":
			for i := range w.Branches {
				found = append(found, c.types(r, &w.Branches[i])...)
			}
		case r.Type == "union":
			return c.union(r, w)
		case r.Type != w.Type && !slices.Contains(avroPromotions[w.Type], r.Type):
			choices := strings.Join(append([]string{AvroName(w)}, avroPromotions[w.Type]...), " or ")
			if isNamed(w.Type) {
				choices = AvroName(w)
			}
			return changed("TYPE_MISMATCH", "the type", AvroName(r), AvroName(w), "the reader's type must be, or include, "+choices)
		case r.Type == "array":
			return under("[]", c.types(r.Items, w.Items))
		case r.Type == "map":
			return under("{}", c.types(r.Values, w.Values))
		case isNamed(r.Type) && !sameAvroName(r, w):
			return changed("NAME_MISMATCH", "the name", AvroName(r), AvroName(w), "keep the name, or give the reader the alias "+AvroName(w))
		case r.Type == "fixed" && r.Size != w.Size:
			return changed("FIXED_SIZE_MISMATCH", "the size", r.Size, w.Size, "keep the size")
		case r.Type == "enum" && r.Props[AvroDefault] == nil:
			if missing := without(w.Symbols, r.Symbols); len(missing) > 0 {
				return differ("MISSING_ENUM_SYMBOLS", "give the reader's enum these symbols or a default", "the reader lacks the symbols %.300s",
					strings.Join(missing, ", "))
			}
		case r.Type == "record" || r.Type == "error":
			return c.fields(r, w)
		}
		return found
	})
}

func without(items, others []string) []string {
	drop := map[string]bool{}
	for _, other := range others {
		drop[other] = true
	}
	return slices.DeleteFunc(slices.Clone(items), func(item string) bool { return drop[item] })
}

// sameAvroName ignores namespaces, but for aliases.
func sameAvroName(r, w *avro.SchemaNode) bool {
	own := AvroName(r)
	other := AvroName(w)
	return own[len(namespaceOf(own)):] == other[len(namespaceOf(other)):] ||
		slices.ContainsFunc(r.Aliases, func(alias string) bool { return alias == other || namespaceOf(own)+alias == other })
}

func (c avroComparison) union(r, w *avro.SchemaNode) []Difference {
	closest := differ("MISSING_UNION_BRANCH", "give the reader's union that branch", "the reader's union has no branch for %s", AvroName(w))
	for i := range r.Branches {
		branch := c.reader.Resolve(&r.Branches[i])
		if isNamed(branch.Type) && !sameAvroName(branch, w) {
			continue
		}
		found := c.types(branch, w)
		if len(found) == 0 {
			return nil
		}
		if branch.Type == w.Type {
			closest = found
		}
	}
	return closest
}

func (c avroComparison) fields(r, w *avro.SchemaNode) (found []Difference) {
	written := map[string]*avro.SchemaNode{}
	for i := range w.Fields {
		written[w.Fields[i].Name] = &w.Fields[i].Type
	}
	for i := range r.Fields {
		field := &r.Fields[i]
		source := written[field.Name]
		for _, alias := range field.Aliases {
			source = cmp.Or(source, written[alias])
		}
		if source != nil {
			found = append(found, under(field.Name, c.types(&field.Type, source))...)
		} else if field.Props[AvroDefault] == nil {
			found = append(found, under(field.Name, differ("READER_FIELD_MISSING_DEFAULT_VALUE",
				"give the field a default, or an alias if it was renamed", "only the reader has the field, and it has no default"))...)
		}
	}
	return found
}
