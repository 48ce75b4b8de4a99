package browse

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/twmb/avro"

	"chancery.example/chancery.git/services/schema"
)

// avroCodec leaves the binary format to the library, and converts between its values and JSON.
type avroCodec struct{ *schema.AvroSchema }

func (c *avroCodec) branch(union *avro.SchemaNode, name string) *avro.SchemaNode {
	for i := range union.Branches {
		if branch := c.Resolve(&union.Branches[i]); schema.AvroName(branch) == name {
			return branch
		}
	}
	return nil
}

// avroClock converts between text and a logical type of time, which is a count of units since 1970 or since midnight. It is zero for
// any other type.
type avroClock struct {
	unit   time.Duration
	layout string
}

const timeOfDayLayout = "15:04:05.999999999"

func avroClockOf(logicalType string) avroClock {
	if logicalType == "date" {
		return avroClock{24 * time.Hour, time.DateOnly}
	}
	for suffix, unit := range map[string]time.Duration{"-millis": time.Millisecond, "-micros": time.Microsecond, "-nanos": time.Nanosecond} {
		switch kind, ok := strings.CutSuffix(logicalType, suffix); {
		case !ok:
		case kind == "time":
			return avroClock{unit, timeOfDayLayout}
		case kind == "timestamp":
			return avroClock{unit, time.RFC3339Nano}
		case kind == "local-timestamp":
			return avroClock{unit, time.DateOnly + "T" + timeOfDayLayout}
		}
	}
	return avroClock{}
}

func logicalType(n *avro.SchemaNode) string {
	name, _ := n.Props[schema.AvroLogicalType].(string)
	return name
}

// format fails for a count that the layout cannot express, such as the largest long for "never".
func (c avroClock) format(count int64) (text string, ok bool) {
	if c.layout == "" {
		return "", false
	}
	var t time.Time
	if c.unit > time.Second {
		t = time.Unix(count*int64(c.unit/time.Second), 0)
	} else {
		perSecond := int64(time.Second / c.unit)
		t = time.Unix(count/perSecond, count%perSecond*int64(c.unit))
	}
	text = t.UTC().Format(c.layout)
	back, ok := c.parse(text)
	return text, ok && back == count
}

// parse fails for a time that is finer than the unit or does not fit a long.
func (c avroClock) parse(text string) (count int64, ok bool) {
	t, err := time.Parse(c.layout, text)
	if c.layout == timeOfDayLayout {
		t = t.AddDate(1970, 0, 0)
	}
	n := big.NewInt(t.Unix())
	n.Mul(n, big.NewInt(int64(time.Second))).Add(n, big.NewInt(int64(t.Nanosecond())))
	n, rest := n.QuoRem(n, big.NewInt(int64(c.unit)), new(big.Int))
	return n.Int64(), err == nil && rest.Sign() == 0 && n.IsInt64()
}

func (*avroCodec) format() Format { return Avro }

// isBare reports whether the schema is bytes, which Confluent's serializers write without a length.
func (c *avroCodec) isBare() bool { return c.Root.Type == "bytes" }

func (c *avroCodec) decode(payload []byte) (string, error) {
	if c.isBare() {
		payload = append(binary.AppendVarint(nil, int64(len(payload))), payload...)
	}
	var value any
	rest, err := c.Codec.Decode(payload, &value, avro.TaggedUnions())
	if err != nil {
		return "", err
	}
	if len(rest) > 0 {
		return "", fmt.Errorf("%d bytes follow the Avro value", len(rest))
	}
	text, err := c.appendJSON(nil, c.Root, value)
	return string(text), err
}

// appendJSON writes records in the schema's order, and unions as the value of their branch.
func (c *avroCodec) appendJSON(dst []byte, n *avro.SchemaNode, value any) (_ []byte, err error) {
	n = c.Resolve(n)
	switch v := value.(type) {
	case map[string]any:
		return c.appendObject(dst, n, v)
	case []any:
		dst = append(dst, '[')
		for i, item := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst, err = c.appendJSON(dst, n.Items, item)
			if err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case string:
		return appendString(dst, v), nil
	case []byte:
		if logicalType(n) == "uuid" && len(v) == 16 {
			return appendString(dst, formatUUID(v)), nil
		}
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v), '"'), nil
	case int32:
		return c.appendJSON(dst, n, int64(v))
	case int64:
		if name := logicalType(n); name != "" {
			if text, ok := avroClockOf(name).format(v); ok {
				return appendString(dst, text), nil
			}
		}
	case float32:
		return append(dst, floatJSON(v)...), nil
	case float64:
		return append(dst, floatJSON(v)...), nil
	case *big.Rat:
		digits, _ := v.FloatPrec()
		return append(dst, v.FloatString(digits)...), nil
	}
	text, err := json.Marshal(value)
	return append(dst, text...), err
}

// appendObject writes a union, a map or a record, all of which the library decodes as a Go map. A union has a single key, the name of
// its branch.
func (c *avroCodec) appendObject(dst []byte, n *avro.SchemaNode, object map[string]any) (_ []byte, err error) {
	var keys []string
	if n.Type == "union" || n.Type == "map" {
		keys = slices.Sorted(maps.Keys(object))
	}
	if n.Type == "union" {
		if len(keys) != 1 || c.branch(n, keys[0]) == nil {
			return nil, fmt.Errorf("the union has no branch %q", keys)
		}
		return c.appendJSON(dst, c.branch(n, keys[0]), object[keys[0]])
	}
	dst = append(dst, '{')
	for i := range len(object) {
		if i > 0 {
			dst = append(dst, ',')
		}
		var name string
		inner := n.Values
		if keys != nil {
			name = keys[i]
		} else {
			name = n.Fields[i].Name
			inner = &n.Fields[i].Type
		}
		dst, err = c.appendJSON(append(appendString(dst, name), ':'), inner, object[name])
		if err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}
