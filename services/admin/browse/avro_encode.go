package browse

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/avro"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/schema"
)

// stepsPerByte and minSteps bound the work for one value: unions within unions make the branches to try grow exponentially.
const (
	stepsPerByte = 100
	minSteps     = 100_000
)

// encoder returns a function that turns JSON text into Avro's binary encoding. An avroFitter first checks the JSON against the schema and
// converts it, and the library then encodes the result.
func (c *avroCodec) encoder(context.Context, string) (encodeFunc, error) {
	return func(dst, text []byte) ([]byte, error) {
		input, err := schema.Unmarshal(string(text))
		// If the whole schema is a string, as it often is for keys, people leave out the quotes: alice stands for "alice".
		if _, quoted := input.(string); !quoted && c.Root.Type == "string" && utf8.Valid(text) {
			input = string(text)
			err = nil
		}
		if err != nil {
			return nil, err
		}
		f := &avroFitter{avroCodec: c, steps: minSteps + stepsPerByte*len(text)}
		value, misfit := f.fit(c.Root, input)
		if f.steps < 0 {
			return nil, &schema.FieldError{Reason: "it is nested too deeply, or has too many branches of unions to try"}
		} else if misfit != nil {
			return nil, misfit
		}
		payload, err := c.Codec.Encode(value)
		if refusal, ok := errors.AsType[*avro.SemanticError](err); ok && refusal.Field != "" && refusal.Err != nil {
			return nil, &schema.FieldError{Path: []string{refusal.Field}, Reason: refusal.Err.Error()}
		}
		if err == nil && c.isBare() { // The library has put the length before the bytes, and Confluent's format has none.
			_, lengthBytes := binary.Varint(payload)
			payload = payload[lengthBytes:]
		}
		return append(dst, payload...), err
	}, nil
}

// avroFitter walks a schema and a JSON value together, and builds the Go value that the Avro library encodes. It takes JSON in the form that
// decode writes. A "misfit" is the error for a value that does not fit its schema, with the path to that value.
type avroFitter struct {
	*avroCodec
	// steps is how many more calls of fit are allowed. It is negative once the value has proved too costly or too deep.
	steps int
	depth int
	// inDefault is set while the default of a field is converted. A schema writes a default of bytes with one character for each byte,
	// whereas the user's input has base64.
	inDefault bool
}

// fit converts the input to a value of the schema n, or says why it does not fit.
func (f *avroFitter) fit(n *avro.SchemaNode, input any) (any, *schema.FieldError) {
	f.steps--
	f.depth++
	defer func() { f.depth-- }()
	if f.steps < 0 || f.depth > 3*schema.MaxNesting { // One level of nesting can take three calls: a record, a union and an array.
		f.steps = -1
		return nil, &schema.FieldError{} // encoder sees the negative steps, and supplies the reason.
	}
	n = f.Resolve(n)
	object, isObject := input.(map[string]any)
	items, isList := input.([]any)
	switch {
	case n.Type == "union":
		return f.union(n, input)
	case isObject && (n.Type == "record" || n.Type == "error"):
		return f.record(n, object)
	case isObject && n.Type == "map":
		values := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(object)) {
			value, misfit := f.fit(n.Values, object[key])
			if misfit != nil {
				return nil, misfit.Below(key)
			}
			values[key] = value
		}
		return values, nil
	case isList && n.Type == "array":
		values := make([]any, len(items))
		for i, item := range items {
			value, misfit := f.fit(n.Items, item)
			if misfit != nil {
				return nil, misfit.Below(strconv.Itoa(i))
			}
			values[i] = value
		}
		return values, nil
	}
	if value, ok := f.scalar(n, input); ok {
		return value, nil
	}
	return nil, f.misfit(n, input)
}

// record refuses unknown fields. A field that the object lacks gets its default, or else null if its type allows that.
func (f *avroFitter) record(n *avro.SchemaNode, object map[string]any) (any, *schema.FieldError) {
	names := lists.Map(n.Fields, func(field avro.SchemaField) string { return field.Name })
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if !slices.Contains(names, name) {
			return nil, &schema.FieldError{Path: []string{name}, Reason: fmt.Sprintf("%s has no such field, only %.300s", n.Name, strings.Join(names, ", "))}
		}
	}
	values := map[string]any{}
	inDefault := f.inDefault
	for i, name := range names {
		field := &n.Fields[i]
		input, given := object[name]
		if text, ok := field.Props[schema.AvroDefault].(string); ok && !given {
			input, _ = schema.Unmarshal(text) // The schema's parser has stored the default as valid JSON.
			f.inDefault = true
		}
		value, misfit := f.fit(&field.Type, input)
		f.inDefault = inDefault
		if misfit != nil && !given {
			return nil, &schema.FieldError{Path: []string{name}, Reason: "it is missing and has no valid default: expected " + f.describe(&field.Type)}
		} else if misfit != nil {
			return nil, misfit.Below(name)
		}
		values[name] = value
	}
	return values, nil
}

// union chooses a branch. A value may name its branch, as in Avro's own JSON: {"long": 7}. Otherwise, as for a plain 7, the first branch that
// fits is taken. If none fits, the error is the one with the longest path, since that branch came closest.
func (f *avroFitter) union(n *avro.SchemaNode, input any) (any, *schema.FieldError) {
	deepest := f.misfit(n, input)
	try := func(branch *avro.SchemaNode, input any) (any, bool) {
		value, misfit := f.fit(branch, input)
		if misfit != nil && len(misfit.Path) > len(deepest.Path) {
			deepest = misfit
		}
		if branch.Type != "null" { // The library is told the branch by its name.
			value = map[string]any{schema.AvroName(branch): value}
		}
		return value, misfit == nil
	}
	if object, _ := input.(map[string]any); len(object) == 1 {
		for name, inner := range object {
			if branch := f.branch(n, name); branch != nil {
				if value, ok := try(branch, inner); ok {
					return value, nil
				}
			}
		}
	}
	for i := range n.Branches {
		if value, ok := try(f.Resolve(&n.Branches[i]), input); ok {
			return value, nil
		}
	}
	return nil, deepest
}

// scalar converts the input for a type that has no parts, and reports whether it fits.
func (f *avroFitter) scalar(n *avro.SchemaNode, input any) (any, bool) {
	text, isText := input.(string)
	switch n.Type {
	case "null":
		return nil, input == nil
	case "boolean":
		_, ok := input.(bool)
		return input, ok
	case "string":
		// Readers parse a uuid. A default is the schema's own, and is often empty.
		return text, isText && (logicalType(n) != "uuid" || f.inDefault || uuidText.MatchString(text))
	case "enum":
		return text, isText && slices.Contains(n.Symbols, text)
	case "int", "long":
		return avroInteger(n, input)
	case "float", "double":
		return avroFloat(n, input)
	case "bytes", "fixed":
		if n.OkLogicalType() && !f.inDefault {
			return logicalBytes(n, input)
		}
		b, ok := f.bytes(n, text)
		sizeFits := n.Type == "bytes" || len(b) == n.Size
		return b, isText && ok && sizeFits
	}
	return nil, false
}

// avroInteger reads an int or a long. One with a logical type of time may also be given as text, such as "2024-05-01" for a date.
func avroInteger(n *avro.SchemaNode, input any) (int64, bool) {
	text, isText := input.(string)
	number, _ := input.(json.Number) // Any other input leaves it empty, which does not parse.
	value, err := number.Int64()
	ok := err == nil
	clock := avroClockOf(logicalType(n))
	if isText && clock.layout != "" {
		value, ok = clock.parse(text)
	}
	inRange := n.Type == "long" || value == int64(int32(value))
	if clock.layout == timeOfDayLayout {
		inRange = inRange && 0 <= value && value < int64(24*time.Hour/clock.unit)
	}
	return value, ok && inRange
}

// avroFloat reads a float or a double. JSON has no numbers for NaN and the infinities, so those are given as text. A number that is too
// large for a float, such as 1e100, is refused instead of becoming infinite.
func avroFloat(n *avro.SchemaNode, input any) (float64, bool) {
	text, isText := input.(string)
	number, isNumber := input.(json.Number)
	if isText && slices.Contains([]string{"NaN", "+Inf", "-Inf", "Infinity", "-Infinity"}, text) {
		number = json.Number(text)
	}
	value, err := number.Float64()
	overflows := n.Type == "float" && isNumber && math.IsInf(float64(float32(value)), 0)
	return value, err == nil && !overflows
}

// bytes reads base64, or for the logical type uuid also the usual text with hyphens. For a default, see inDefault.
func (f *avroFitter) bytes(n *avro.SchemaNode, text string) (b []byte, ok bool) {
	if f.inDefault {
		for _, r := range text {
			b = append(b, byte(r))
		}
		return b, true
	}
	b, err := base64.StdEncoding.DecodeString(text)
	if logicalType(n) == "uuid" && uuidText.MatchString(text) {
		b, err = hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	}
	return b, err == nil
}

// logicalBytes reads a duration or a decimal. The library checks the digits of a decimal when it encodes it.
func logicalBytes(n *avro.SchemaNode, input any) (any, bool) {
	if n.LogicalType == "duration" {
		var d avro.Duration
		text, _ := json.Marshal(input) // It came from JSON.
		decoder := json.NewDecoder(strings.NewReader(string(text)))
		decoder.DisallowUnknownFields()
		err := decoder.Decode(&d)
		return d, input != nil && err == nil
	}
	if text, ok := input.(string); ok && json.Valid([]byte(text)) { // A decimal may be quoted, as in "12.50".
		input, _ = schema.Unmarshal(text)
	}
	number, ok := input.(json.Number)
	return number, ok
}

func (f *avroFitter) misfit(n *avro.SchemaNode, input any) *schema.FieldError {
	got := "null"
	switch input := input.(type) {
	case map[string]any:
		got = "an object"
	case []any:
		got = "a list"
	case string:
		got = fmt.Sprintf("%.40q", input)
	case bool, json.Number:
		got = fmt.Sprintf("%.40v", input)
	}
	return &schema.FieldError{Reason: fmt.Sprintf("got %s, expected %s", got, f.describe(n))}
}

// describe says which input a schema expects, for an error message.
func (f *avroFitter) describe(n *avro.SchemaNode) string {
	n = f.Resolve(n)
	switch clock := avroClockOf(logicalType(n)); {
	case n.Type == "union":
		return strings.Join(lists.Map(n.Branches, func(branch avro.SchemaNode) string { return f.describe(&branch) }), " or ")
	case n.Type == "enum":
		return fmt.Sprintf("one of %.300s", strings.Join(n.Symbols, ", "))
	case clock.layout != "":
		example, _ := clock.format(0)
		return fmt.Sprintf("%s, as a number or such as %q", logicalType(n), example)
	case n.Type == "string" && logicalType(n) == "uuid":
		return `a uuid, such as "123e4567-e89b-12d3-a456-426614174000"`
	case n.OkLogicalType():
		return n.LogicalType
	case n.Type == "bytes":
		return "bytes in base64"
	case n.Type == "fixed":
		return fmt.Sprintf("%d bytes in base64", n.Size)
	}
	return schema.AvroName(n)
}
