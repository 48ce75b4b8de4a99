package schema

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// respellNumbers returns a copy of what Unmarshal has read, in which each number is replaced.
func respellNumbers(tree any, respell func(json.Number) json.Number) any {
	switch tree := tree.(type) {
	case json.Number:
		return respell(tree)
	case []any:
		items := make([]any, len(tree))
		for i, item := range tree {
			items[i] = respellNumbers(item, respell)
		}
		return items
	case map[string]any:
		members := make(map[string]any, len(tree))
		for name, member := range tree {
			members[name] = respellNumbers(member, respell)
		}
		return members
	}
	return tree
}

// byValue spells equal numbers alike, such as 0.20 and 2E-1, without rounding them.
func byValue(n json.Number) json.Number {
	unsigned := strings.TrimPrefix(string(n), "-")
	sign := n[:len(n)-len(unsigned)]
	mantissa, power, hasPower := strings.Cut(strings.ToLower(unsigned), "e")
	exponent, err := strconv.ParseInt(power, 10, 32)
	if hasPower && err != nil {
		return n
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	significant := strings.TrimRight(digits, "0")
	if significant == "" {
		return "0"
	}
	exponent += int64(len(digits) - len(significant) - len(fraction))
	return json.Number(fmt.Sprintf("%s%se%d", sign, significant, exponent))
}
