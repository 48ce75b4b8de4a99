package topicpolicy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// number is a long or a double; a subject uses only one of the fields. A double could not tell large longs apart.
type number struct {
	long   int64
	double float64
}

// forever is the largest long, which is also how people write it.
const forever = math.MaxInt64

func (n number) compare(o number) int {
	return cmp.Or(cmp.Compare(n.long, o.long), cmp.Compare(n.double, o.double))
}

func (n number) String() string {
	switch {
	case n.long == forever:
		return "forever"
	case n.double != 0:
		return strconv.FormatFloat(n.double, 'g', -1, 64)
	}
	return strconv.FormatInt(n.long, 10)
}

// negativeIsForever reports whether -1 means no limit in a config, once values that refer to other configs are resolved.
func negativeIsForever(key string) bool {
	return slices.Contains([]string{
		"retention.ms", "retention.bytes", "local.retention.ms", "local.retention.bytes", "remote.copy.lag.ms", "remote.copy.lag.bytes",
	}, key)
}

func (c *Compiled) isNumeric() bool {
	return c.config == nil || slices.Contains([]configdef.Type{configdef.Short, configdef.Int, configdef.Long, configdef.Double}, c.config.Type)
}

// parseBound returns nil for an empty text.
func (c *Compiled) parseBound(text string) (*number, error) {
	switch {
	case text == "":
		return nil, nil
	case !c.isNumeric():
		return nil, errors.New("it is not a number, so it has no minimum or maximum; list the allowed values")
	case c.config != nil && c.config.Type == configdef.Double:
		f, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(f) {
			return nil, fmt.Errorf("%q is not a number", text)
		}
		return &number{double: f}, nil
	case text == "forever" && c.config != nil && c.config.Type == configdef.Long, text == "-1" && negativeIsForever(c.Subject):
		return &number{long: forever}, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%q is not a whole number", text)
	case c.config == nil && n < 1:
		return nil, fmt.Errorf("%d is below 1", n)
	case negativeIsForever(c.Subject) && n < 0:
		return nil, fmt.Errorf("%d is below 0; write forever or -1 for no limit", n)
	}
	return &number{long: n}, nil
}
