package browse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/schema"
)

// FilterFields lists what a filter expression can use, for help texts.
const FilterFields = "record.key, record.value, record.key_text, record.value_text, record.headers, record.header_values, " +
	"record.topic, record.partition, record.offset, record.timestamp, record.size"

const (
	maxExpressionLength = 4096
	// maxFilterCost bounds the work for one record, in CEL's units: about one for each operation or ten bytes of text.
	maxFilterCost = 2_000_000
)

// Filter selects records. It is safe for concurrent use; nil matches everything.
type Filter struct {
	program cel.Program
	text    string
	// loops is set if the expression has a macro such as all or exists. CEL notices an interrupt only in those.
	loops bool
	// keyMembers and valueMembers are the only members of an object that the expression can see, or nil for all.
	keyMembers, valueMembers map[string]bool
}

// NewFilter returns a filter for records that satisfy a CEL expression and contain a text, in any case, in their key, value or
// headers. Either may be empty.
func NewFilter(expression, text string) (*Filter, error) {
	f := &Filter{text: strings.ToLower(text)}
	if strings.TrimSpace(expression) == "" {
		return f, nil
	}
	// With a variable for each field, a misspelled one is an error here instead of a filter that never matches.
	env, err := cel.NewEnv(
		cel.Variable("record.key", cel.DynType), cel.Variable("record.value", cel.DynType),
		cel.Variable("record.key_text", cel.StringType), cel.Variable("record.value_text", cel.StringType),
		cel.Variable("record.headers", cel.MapType(cel.StringType, cel.StringType)),
		cel.Variable("record.header_values", cel.MapType(cel.StringType, cel.ListType(cel.StringType))),
		cel.Variable("record.topic", cel.StringType), cel.Variable("record.partition", cel.IntType), cel.Variable("record.offset", cel.IntType),
		cel.Variable("record.timestamp", cel.TimestampType), cel.Variable("record.size", cel.IntType),
		cel.CrossTypeNumericComparisons(true), cel.ParserExpressionSizeLimit(maxExpressionLength), cel.ASTValidators(cel.ValidateTimestampLiterals()),
	)
	if err != nil {
		return nil, err
	}
	checked, issues := env.Compile(expression)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		message := first.Message
		if strings.HasPrefix(message, "undeclared reference") {
			message = "unknown name; text goes in quotes, and the fields are " + FilterFields
		}
		return nil, fmt.Errorf("filter, column %d: %s", first.Location.Column()+1, message)
	}
	if t := checked.OutputType(); !t.IsAssignableType(cel.BoolType) {
		return nil, fmt.Errorf("the filter is of type %s: expected a condition, such as record.value.amount > 100", t)
	}
	root := ast.NavigateAST(checked.NativeRep())
	f.loops = len(ast.MatchDescendants(root, ast.KindMatcher(ast.ComprehensionKind))) > 0
	f.keyMembers = selectedMembers(root, "record.key")
	f.valueMembers = selectedMembers(root, "record.value")
	f.program, err = env.Program(checked, cel.EvalOptions(cel.OptOptimize), cel.CostLimit(maxFilterCost), cel.InterruptCheckFrequency(100),
		cel.CustomDecoratorV2(boundMatches))
	if err != nil {
		return nil, fmt.Errorf("filter: %w", err)
	}
	return f, nil
}

// Match returns false and the reason if the expression cannot be evaluated for this record, or if the record does not match after a
// key or value that the filter needs could not be decoded. With ErrRegistry, even a match would mean nothing.
func (f *Filter) Match(ctx context.Context, r *Record) (bool, error) {
	match, err := f.match(ctx, r)
	for _, undecoded := range []error{r.value.Err, r.key.Err} {
		if errors.Is(undecoded, ErrRegistry) {
			return false, undecoded
		}
	}
	if match {
		return true, nil
	}
	if r.value.Err != nil {
		return false, r.value.Err
	}
	if r.key.Err != nil {
		return false, r.key.Err
	}
	return false, err
}

func (f *Filter) match(ctx context.Context, r *Record) (bool, error) {
	if f != nil && f.text != "" && !f.contains(ctx, r) {
		return false, nil
	}
	if f == nil || f.program == nil {
		return true, nil
	}
	result, err := f.evaluate(ctx, r)
	if _, ok := result.(types.Bool); err == nil && !ok {
		err = fmt.Errorf("the result is of type %s, not true or false", result.Type().TypeName())
	}
	return result == types.True, err
}

// evaluate gives CEL the context only if that has an effect, because CEL derives another from it for each record.
func (f *Filter) evaluate(ctx context.Context, r *Record) (result ref.Val, err error) {
	fields := &activation{ctx: ctx, filter: f, record: r}
	if f.loops {
		result, _, err = f.program.ContextEval(ctx, fields)
	} else {
		result, _, err = f.program.Eval(fields)
	}
	return result, err
}

func (f *Filter) contains(ctx context.Context, r *Record) bool {
	in := func(text string) bool {
		return strings.Contains(strings.ToLower(text), f.text) || strings.Contains(text, `\`) && f.inJSONStrings(text)
	}
	if in(string(r.Key)) || in(string(r.Value)) || slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return in(h.Key) || in(string(h.Value)) }) {
		return true
	}
	decoded := func(d Decoded) bool { return d.Format != Hex && in(d.Text) }
	return r.Decodes() && (decoded(r.DecodedKey(ctx)) || decoded(r.DecodedValue(ctx)))
}

// inJSONStrings searches what the strings of JSON mean: many encoders write ü as \u00fc, or / as \/.
func (f *Filter) inJSONStrings(text string) bool {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		if s, ok := token.(string); ok && strings.Contains(strings.ToLower(s), f.text) {
			return true
		}
	}
	return false
}

// activation decodes only the fields that an expression reads.
type activation struct {
	ctx      context.Context
	filter   *Filter
	record   *Record
	resolved []resolvedField
}

type resolvedField struct {
	name  string
	value any
}

func (*activation) Parent() cel.Activation { return nil }

func (a *activation) ResolveName(name string) (any, bool) {
	for _, field := range a.resolved {
		if field.name == name {
			return field.value, field.value != nil
		}
	}
	value := a.resolve(name)
	a.resolved = append(a.resolved, resolvedField{name, value})
	return value, value != nil
}

func (a *activation) resolve(name string) any {
	switch r := a.record; name {
	case contextName:
		return a.ctx
	case "record.key":
		return a.celValue(KeyPart, r.DecodedKey, a.filter.keyMembers)
	case "record.value":
		return a.celValue(ValuePart, r.DecodedValue, a.filter.valueMembers)
	case "record.key_text":
		return r.DecodedKey(a.ctx).Text
	case "record.value_text":
		return r.DecodedValue(a.ctx).Text
	case "record.headers":
		return lists.Index(r.Headers, func(h kgo.RecordHeader) (string, string) { return h.Key, Decode(h.Value).Text })
	case "record.header_values":
		all := map[string][]string{}
		for _, h := range r.Headers {
			all[h.Key] = append(all[h.Key], Decode(h.Value).Text)
		}
		return all
	case "record.topic":
		return r.Topic
	case "record.partition":
		return r.Partition
	case "record.offset":
		return r.Offset
	case "record.timestamp":
		return r.Timestamp
	case "record.size":
		return r.Size()
	}
	return nil
}

func (a *activation) celValue(part Part, decode func(context.Context) Decoded, members map[string]bool) any {
	raw := *part.Of(a.record.Record)
	// Decoding would parse plain JSON only to find out that it is JSON.
	if opensBracket(raw) && a.record.isPlain(part) {
		if value, err := schema.UnmarshalMembers(string(raw), members); err == nil {
			return value
		}
	}
	switch d := decode(a.ctx); d.Format {
	case Text, UUID:
		return d.Text
	case Hex:
		return raw
	default:
		value, err := schema.UnmarshalMembers(d.Text, members)
		if err != nil || value == nil {
			return types.NullValue
		}
		return value
	}
}
