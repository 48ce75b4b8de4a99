package schema

import (
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/twmb/avro"
)

// avroChecker walks a payload without building its value.
type avroChecker struct {
	*AvroSchema
	rest []byte
	// steps bounds the work: nulls and empty records take no bytes, so a few bytes can stand for any number of them.
	steps int
}

func (a *AvroSchema) check(payload []byte) error {
	if a.Root.Type == "bytes" { // Confluent's serializers write these without a length.
		return nil
	}
	c := avroChecker{a, payload, 10_000 + 16*len(payload)}
	if err := c.value(a.Root, 0); err != nil {
		return err
	}
	if len(c.rest) > 0 {
		return misfit("%d bytes follow the Avro value", len(c.rest))
	}
	return nil
}

func (c *avroChecker) number(what string, low, high int64) (int64, *FieldError) {
	value, n := binary.Varint(c.rest)
	if n <= 0 {
		return 0, misfit("the record has no valid %s here", what)
	}
	c.rest = c.rest[n:]
	if value < low || value > high {
		return 0, misfit("the %s is %d, expected %d to %d", what, value, low, high)
	}
	return value, nil
}

func (c *avroChecker) skip(size int) *FieldError {
	if size > len(c.rest) {
		return misfit("the record ends %d bytes early", size-len(c.rest))
	}
	c.rest = c.rest[size:]
	return nil
}

func (c *avroChecker) bytes(text bool) *FieldError {
	size, err := c.number("length", 0, math.MaxInt32)
	if err != nil {
		return err
	}
	if text && int(size) <= len(c.rest) && !utf8.Valid(c.rest[:size]) {
		return misfit("the string is not UTF-8")
	}
	return c.skip(int(size))
}

func (c *avroChecker) value(n *avro.SchemaNode, depth int) (err *FieldError) {
	c.steps--
	if c.steps < 0 || depth > MaxJSONNesting {
		return misfit("the value is nested too deeply, or has too many empty parts")
	}
	n = c.Resolve(n)
	switch n.Type {
	case "boolean":
		if len(c.rest) > 0 && c.rest[0] > 1 {
			return misfit("the boolean is %d, expected 0 or 1", c.rest[0])
		}
		return c.skip(1)
	case "int":
		_, err = c.number("int", math.MinInt32, math.MaxInt32)
	case "long":
		_, err = c.number("long", math.MinInt64, math.MaxInt64)
	case "enum":
		_, err = c.number("index of the symbol", 0, int64(len(n.Symbols))-1)
	case "float":
		return c.skip(4)
	case "double":
		return c.skip(8)
	case "fixed":
		return c.skip(n.Size)
	case "bytes", "string":
		return c.bytes(n.Type == "string")
	case "union":
		index, err := c.number("index of the branch", 0, int64(len(n.Branches))-1)
		if err != nil {
			return err
		}
		return c.value(&n.Branches[index], depth+1)
	case "array":
		return c.blocks(n.Items, false, depth)
	case "map":
		return c.blocks(n.Values, true, depth)
	case "record", "error":
		for i := range n.Fields {
			if err := c.value(&n.Fields[i].Type, depth+1); err != nil {
				return err.Below(n.Fields[i].Name)
			}
		}
	}
	return err
}

func (c *avroChecker) blocks(item *avro.SchemaNode, keyed bool, depth int) *FieldError {
	for {
		count, err := c.number("count", -math.MaxInt32, math.MaxInt32)
		if count < 0 {
			_, err = c.number("size of the block", 0, int64(len(c.rest)))
		}
		for left := max(count, -count); left > 0 && err == nil; left-- {
			if keyed {
				err = c.bytes(true)
			}
			if err == nil {
				err = c.value(item, depth+1)
			}
		}
		if count == 0 || err != nil {
			return err
		}
	}
}
