package kafkaadmin

import (
	"fmt"
	"math"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
)

// Demand says what a rule wants of its subject, with units, such as "at most 30d".
func Demand(rule report.TopicRule) string {
	withUnit := func(value string) string { return units.Readable(rule.Subject, value) }
	rule.Min = withUnit(rule.Min)
	rule.Max = withUnit(rule.Max)
	rule.Allowed = lists.Map(rule.Allowed, withUnit)
	return rule.Demand()
}

// UsedPercent returns the share of a limit that is in use. It rounds down, so that 100% means that the limit is reached.
func UsedPercent(u report.Usage) string {
	if !IsKnown(u) {
		return ""
	}
	return BoundMark(u) + fmt.Sprintf("%.0f%%", math.Floor(100*float64(u.Used)/float64(u.Limit)))
}

// IsKnown reports whether a usage says anything. A lower bound of 0 does not.
func IsKnown(u report.Usage) bool { return u.Used > 0 || u.Used == 0 && !u.AtLeast }

// BoundMark is what stands before a usage that is only a lower bound.
func BoundMark(u report.Usage) string {
	if u.AtLeast {
		return "≥"
	}
	return ""
}
