package schema

import (
	"cmp"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// The reader's schema is compatible if it accepts every value that the writer's does. To decide that, each schema is flattened into a
// list of terms that must all hold. For example, {"type": "string", "maxLength": 5, "enum": ["a", "b"]} has two: a string of up to 5
// characters, and one of "a" and "b". The reader is compatible if each of its terms follows from one of the writer's.
//
// Like Confluent's registry, this ignores format, if, contains, propertyNames and the unevaluated keywords. Throughout this file, r is
// the reader's side and w the writer's.

// term is one condition on a value. It has either keywords with types, or choices (anyOf, oneOf), or values (enum, const), or not.
type term struct {
	// keywords is a schema of which only the types, bounds, properties and items count.
	keywords *jsonschema.Schema
	types    []string
	choices  []*jsonschema.Schema
	values   []any
	not      *jsonschema.Schema
}

var (
	anything = &jsonschema.Schema{Bool: new(true)}
	nothing  = &jsonschema.Schema{Bool: new(false)}
	allTypes = []string{"null", "boolean", "number", "string", "array", "object"}
)

// subschema reads a keyword that is absent, a boolean or a schema.
func subschema(keyword any) *jsonschema.Schema {
	if s, _ := keyword.(*jsonschema.Schema); s != nil {
		return s
	}
	if keyword == false {
		return nothing
	}
	return anything
}

func isFalse(s *jsonschema.Schema) bool { return s.Bool != nil && !*s.Bool }

// terms flattens a schema, with those that it includes by $ref and allOf. A schema that allows anything has no terms. seen ends cycles.
func (c *comparison) terms(s *jsonschema.Schema, seen map[*jsonschema.Schema]bool) (terms []term) {
	if s == nil || seen[s] || c.exhausted() {
		return nil
	}
	seen[s] = true
	if types := typesOf(s); len(types) > 0 || isFalse(s) {
		terms = append(terms, term{keywords: s, types: types})
	}
	if s.Enum != nil {
		terms = append(terms, term{values: append([]any{}, s.Enum.Values...)})
	}
	if s.Const != nil {
		terms = append(terms, term{values: []any{*s.Const}})
	}
	if s.Not != nil {
		terms = append(terms, term{not: s.Not})
	}
	for _, choices := range [][]*jsonschema.Schema{s.AnyOf, s.OneOf} {
		if len(choices) > 0 {
			terms = append(terms, term{choices: choices})
		}
	}
	for _, inner := range append([]*jsonschema.Schema{s.Ref}, s.AllOf...) {
		terms = append(terms, c.terms(inner, seen)...)
	}
	return terms
}

// typesOf returns the types that a schema names. If it names none, they are inferred from its keywords: {"minLength": 1} is a string.
func typesOf(s *jsonschema.Schema) (types []string) {
	if s.Types != nil {
		return s.Types.ToStrings()
	}
	if cmp.Or(s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum, s.MultipleOf) != nil {
		types = append(types, "number")
	}
	if cmp.Or(s.MinLength, s.MaxLength) != nil || s.Pattern != nil {
		types = append(types, "string")
	}
	describesItems := s.Items != nil || s.AdditionalItems != nil || s.Items2020 != nil || s.PrefixItems != nil
	if cmp.Or(s.MinItems, s.MaxItems) != nil || s.UniqueItems || describesItems {
		types = append(types, "array")
	}
	describesProperties := s.Properties != nil || s.PatternProperties != nil || s.AdditionalProperties != nil
	if cmp.Or(s.MinProperties, s.MaxProperties) != nil || describesProperties || len(s.Required)+len(dependencies(s)) > 0 {
		types = append(types, "object")
	}
	return types
}

func (c *comparison) jsonSchemas(r, w *jsonschema.Schema) []Difference {
	return c.once(r, w, func() []Difference { return c.accepts(r, c.terms(w, map[*jsonschema.Schema]bool{})) })
}

func (c *comparison) accepts(r *jsonschema.Schema, written []term) (found []Difference) {
	for _, read := range c.terms(r, map[*jsonschema.Schema]bool{}) {
		found = append(found, c.follows(read, written)...)
	}
	return found
}

// closest tries several ways to show compatibility, and returns nil as soon as one finds no difference. If all fail, it returns the
// differences of the attempt that came closest, which is the one whose first difference has the longest path. A different type at the top
// ranks last.
func closest(attempts int, attempt func(int) []Difference) (best []Difference) {
	rank := func(d Difference) int {
		if d.Path == "" && d.Kind == "TYPE_CHANGED" {
			return -1
		}
		return len(d.Path)
	}
	for i := range attempts {
		found := attempt(i)
		if len(found) == 0 {
			return nil
		}
		if best == nil || rank(found[0]) > rank(best[0]) {
			best = found
		}
	}
	return best
}

// follows returns nil if the reader's term r holds for every value that satisfies the written terms. One of those must imply it.
func (c *comparison) follows(r term, written []term) []Difference {
	if c.exhausted() {
		return nil
	}
	c.depth++
	defer func() { c.depth-- }()
	if len(written) == 0 {
		written = []term{{keywords: anything, types: allTypes}}
	}
	return closest(len(written), func(i int) (found []Difference) {
		w := written[i]
		switch {
		case w.keywords != nil && isFalse(w.keywords): // The writer allows no value at all.
		case w.choices != nil: // The reader must take each of the writer's alternatives.
			for j, choice := range w.choices {
				// Trying the choice in the same place first keeps a long list that has not changed from taking quadratic time.
				if j >= len(r.choices) || len(c.jsonSchemas(r.choices[j], choice)) > 0 {
					found = append(found, c.follows(r, c.terms(choice, map[*jsonschema.Schema]bool{}))...)
				}
			}
		case r.choices != nil && len(w.types) > 1: // Each of the writer's types may be taken by another of the reader's alternatives.
			for _, one := range w.types {
				found = append(found, c.follows(r, []term{{keywords: w.keywords, types: []string{one}}})...)
			}
		case r.choices != nil: // One of the reader's alternatives is enough.
			found = closest(len(r.choices), func(j int) []Difference {
				return append(c.accepts(r.choices[j], written), unmetCondition(r.choices[j], written)...)
			})
			if len(found) > 0 && found[0].Path == "" && found[0].Kind == "TYPE_CHANGED" {
				return differ("SUM_TYPE_NARROWED", "give the reader such an alternative", "none of the reader's alternatives takes %s", w)
			}
		case r.values != nil && w.values != nil:
			if missing := without(texts(w.values), texts(r.values)); len(missing) > 0 {
				return differ("ENUM_ARRAY_NARROWED", "let the reader allow them", "only the writer allows the values %.300s", strings.Join(missing, ", "))
			}
		case r.not != nil && w.not != nil:
			if len(c.jsonSchemas(w.not, r.not)) > 0 {
				return differ("NOT_TYPE_EXTENDED", "exclude no more than the writer does", `the reader's "not" excludes more`)
			}
		case r.keywords != nil && w.keywords != nil:
			return c.keywords(r, w)
		default:
			return changed("TYPE_CHANGED", "the value", r, w, "let the reader allow all that the writer does")
		}
		return found
	})
}

// unmetCondition checks an alternative that only requires properties, as each does in "anyOf": [{"required": ["a"]}, {"required": ["b"]}].
// The writer must require them too. The function required would overlook that, because it passes a property that the schema does not declare.
func unmetCondition(choice *jsonschema.Schema, written []term) []Difference {
	if choice.Types != nil || choice.Properties != nil {
		return nil
	}
	missing := choice.Required
	for _, w := range written {
		if w.keywords != nil {
			missing = without(missing, w.keywords.Required)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return under(missing[0], differ("REQUIRED_ATTRIBUTE_ADDED", "make it optional", "only the reader requires it or its alternatives"))
}

func texts(values []any) (texts []string) {
	for _, value := range values {
		texts = append(texts, marshal(value))
	}
	return texts
}

func (t term) String() string {
	switch {
	case t.values != nil:
		return fmt.Sprintf("one of %.300s", marshal(t.values))
	case t.not != nil:
		return `limited by "not"`
	case len(t.types) == len(allTypes):
		return "anything"
	}
	return cmp.Or(strings.Join(t.types, " or "), "forbidden")
}

// keywords checks, for each type that the writer allows, that the reader allows it too, and with bounds that are no tighter.
func (c *comparison) keywords(read, written term) (found []Difference) {
	r := read.keywords
	w := written.keywords
	for _, kind := range written.types {
		isAllowed := slices.Contains(read.types, kind) || (kind == "integer" && slices.Contains(read.types, "number"))
		switch {
		case !isAllowed && kind == "number" && slices.Contains(read.types, "integer"):
			return changed("TYPE_NARROWED", "the type", read, written, "keep number")
		case !isAllowed:
			return changed("TYPE_CHANGED", "the type", read, written, "let the reader allow "+written.String())
		case kind == "string":
			found = slices.Concat(found, counts("Length", r.MinLength, w.MinLength, r.MaxLength, w.MaxLength), pattern(r.Pattern, w.Pattern))
		case kind == "number" || kind == "integer":
			found = slices.Concat(found, bound("minimum", r.Minimum, w.Minimum, 1), bound("maximum", r.Maximum, w.Maximum, -1),
				bound("exclusiveMinimum", r.ExclusiveMinimum, w.ExclusiveMinimum, 1),
				bound("exclusiveMaximum", r.ExclusiveMaximum, w.ExclusiveMaximum, -1), multiple(r.MultipleOf, w.MultipleOf))
		case kind == "array":
			found = slices.Concat(found, counts("Items", r.MinItems, w.MinItems, r.MaxItems, w.MaxItems), c.items(r, w))
		case kind == "object":
			found = slices.Concat(found, counts("Properties", r.MinProperties, w.MinProperties, r.MaxProperties, w.MaxProperties),
				c.properties(r, w), required(r, w), c.dependencies(r, w))
		}
	}
	return found
}

func added(keyword string) []Difference {
	return differ(kindOf(keyword)+"_ADDED", "leave it out", "only the reader has %s", keyword)
}

var wordStarts = strings.NewReplacer("L", "_L", "I", "_I", "P", "_P", "M", "_M", "O", "_O")

// kindOf turns minLength into MIN_LENGTH.
func kindOf(keyword string) string { return strings.ToUpper(wordStarts.Replace(keyword)) }

// bound reports a bound of the reader that is tighter than the writer's. tighter is the result of r.Cmp(w) in that case: 1 for a minimum, and
// -1 for a maximum.
func bound(keyword string, r, w *big.Rat, tighter int) []Difference {
	switch {
	case r == nil:
	case w == nil:
		return added(keyword)
	case r.Cmp(w) == tighter:
		kind := map[int]string{1: "_INCREASED", -1: "_DECREASED"}[tighter]
		return changed(kindOf(keyword)+kind, keyword, decimal(r), decimal(w), "the reader's bound must be the same or looser")
	}
	return nil
}

func decimal(r *big.Rat) string {
	f, _ := r.Float64()
	return strconv.FormatFloat(f, 'g', -1, 64)
}

func counts(of string, readMin, writtenMin, readMax, writtenMax *int) []Difference {
	rat := func(n *int) *big.Rat {
		if n == nil {
			return nil
		}
		return big.NewRat(int64(*n), 1)
	}
	return append(bound("min"+of, rat(readMin), rat(writtenMin), 1), bound("max"+of, rat(readMax), rat(writtenMax), -1)...)
}

func multiple(r, w *big.Rat) []Difference {
	switch {
	case r == nil:
	case w == nil:
		return added("multipleOf")
	case !new(big.Rat).Quo(w, r).IsInt():
		return changed("MULTIPLE_OF_CHANGED", "multipleOf", decimal(r), decimal(w), "the reader's number must divide the writer's")
	}
	return nil
}

func pattern(r, w jsonschema.Regexp) []Difference {
	switch {
	case r == nil:
	case w == nil:
		return added("pattern")
	case r.String() != w.String():
		return changed("PATTERN_CHANGED", "the pattern", r, w, "keep the pattern, or leave it out of the reader")
	}
	return nil
}

// member compares one property of an object, or one item of a tuple; kind is "PROPERTY" or "ITEM". inReader and inWriter say which sides
// declare it. For a side that does not, the caller passes its schema for undeclared members, such as additionalProperties.
func (c *comparison) member(kind, name string, r, w *jsonschema.Schema, inReader, inWriter bool) []Difference {
	found := c.jsonSchemas(r, w)
	word := strings.ToLower(kind)
	switch {
	case len(found) == 0:
	case !inWriter && inReader && len(c.terms(w, map[*jsonschema.Schema]bool{})) == 0:
		found = differ(kind+"_ADDED_TO_OPEN_CONTENT_MODEL",
			"it can be added only where the writer forbids undeclared ones, as with additionalProperties: false, or with the level FORWARD",
			"only the reader declares the %s, and the writer allows any value there", word)
	case !inReader && inWriter && isFalse(r):
		found = differ(kind+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", "keep it as optional, or let the reader allow undeclared ones",
			"only the writer declares the %s, and the reader forbids undeclared ones", word)
	case !inReader && isFalse(r):
		// The plural is PROPERTIES or ITEMS.
		found = differ("ADDITIONAL_"+strings.Replace(kind, "Y", "IE", 1)+"S_REMOVED", "let the reader allow them",
			"only the writer allows undeclared ones")
	}
	return under(name, found)
}

// tuple returns the schemas of an array's first items, and that of the others.
func tuple(s *jsonschema.Schema) (first []*jsonschema.Schema, others *jsonschema.Schema) {
	if first, ok := s.Items.([]*jsonschema.Schema); ok {
		return first, subschema(s.AdditionalItems)
	}
	if s.Items2020 != nil {
		return s.PrefixItems, s.Items2020
	}
	return s.PrefixItems, subschema(cmp.Or(s.Items, s.AdditionalItems))
}

func (c *comparison) items(r, w *jsonschema.Schema) (found []Difference) {
	if r.UniqueItems && !w.UniqueItems {
		found = added("uniqueItems")
	}
	read, otherRead := tuple(r)
	written, otherWritten := tuple(w)
	at := func(first []*jsonschema.Schema, others *jsonschema.Schema, i int) *jsonschema.Schema {
		if i < len(first) {
			return first[i]
		}
		return others
	}
	for i := range max(len(read), len(written)) {
		found = append(found, c.member("ITEM", strconv.Itoa(i), at(read, otherRead, i), at(written, otherWritten, i), i < len(read), i < len(written))...)
	}
	return append(found, c.member("ITEM", "[]", otherRead, otherWritten, false, false)...)
}

func sortedPatterns(s *jsonschema.Schema) []jsonschema.Regexp {
	return slices.SortedFunc(maps.Keys(s.PatternProperties), func(a, b jsonschema.Regexp) int { return cmp.Compare(a.String(), b.String()) })
}

func (c *comparison) properties(r, w *jsonschema.Schema) (found []Difference) {
	patterns := map[*jsonschema.Schema][]jsonschema.Regexp{r: sortedPatterns(r), w: sortedPatterns(w)}
	undeclared := func(s *jsonschema.Schema, matches func(jsonschema.Regexp) bool) *jsonschema.Schema {
		if i := slices.IndexFunc(patterns[s], func(p jsonschema.Regexp) bool { return c.exhausted() || matches(p) }); i >= 0 {
			return s.PatternProperties[patterns[s][i]]
		}
		return subschema(s.AdditionalProperties)
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.Properties)), maps.Keys(w.Properties))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		matches := func(p jsonschema.Regexp) bool { return p.MatchString(name) }
		read := r.Properties[name]
		written := w.Properties[name]
		found = append(found, c.member("PROPERTY", name, cmp.Or(read, undeclared(r, matches)), cmp.Or(written, undeclared(w, matches)),
			read != nil, written != nil)...)
	}
	return append(found, c.member("PROPERTY", "*", subschema(r.AdditionalProperties), subschema(w.AdditionalProperties), false, false)...)
}

// required reports the properties that only the reader requires. It makes an exception for a property with a default, which deserializers
// fill in, and for one that the reader requires without declaring it.
func required(r, w *jsonschema.Schema) (found []Difference) {
	for _, name := range without(r.Required, w.Required) {
		if property := r.Properties[name]; property != nil && property.Default == nil {
			found = append(found, under(name, differ("REQUIRED_ATTRIBUTE_ADDED", "make it optional, or give it a default",
				"only the reader requires the property"))...)
		}
	}
	return found
}

// dependencies has, for each property, the names or the schema that it brings along, in the keywords of any draft.
func dependencies(s *jsonschema.Schema) map[string]any {
	all := map[string]any{}
	maps.Copy(all, s.Dependencies)
	for name, names := range s.DependentRequired {
		all[name] = names
	}
	for name, inner := range s.DependentSchemas {
		all[name] = inner
	}
	return all
}

func (c *comparison) dependencies(r, w *jsonschema.Schema) (found []Difference) {
	read := dependencies(r)
	written := dependencies(w)
	for _, name := range slices.Sorted(maps.Keys(read)) {
		names, _ := read[name].([]string)
		others, _ := written[name].([]string)
		if missing := without(names, others); len(missing) > 0 {
			found = append(found, under(name, differ("DEPENDENCY_ARRAY_EXTENDED", "leave the dependency out",
				"only the reader requires %s together with it", strings.Join(missing, ", ")))...)
		}
		found = append(found, under(name, c.jsonSchemas(subschema(read[name]), subschema(written[name])))...)
	}
	return found
}
