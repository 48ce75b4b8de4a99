package console

import (
	"fmt"
	"html/template"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
)

// unknown stands for a figure that nobody has reported. A figure that is zero is never shown like this.
const unknown = "–"

func templateFuncs() template.FuncMap {
	return template.FuncMap{
		"count": formatCount, "bytes": formatBytes, "rate": formatRate, "seconds": formatSeconds, "time": formatTime, "plural": plural,
		"byteRate": formatByteRate, "atLeast": atLeast, "purpose": purposeTitle,
		"millis":  func(v any) string { return formatSeconds(number(v) / 1000) },
		"percent": func(part, whole any) string { return fmt.Sprintf("%.0f%%", 100*share(part, whole)) },
		"moment":  func(t time.Time) string { return t.UTC().Format(time.DateTime) },
		"name":    func(s string) template.HTML { return markedName(clip(s, 300)) },
		"list":    func(items ...any) []any { return items },
		"since":   func(t time.Time) string { return formatSeconds(max(0, time.Since(t).Seconds())) },
		"sinceMs": func(ms int64) string { return formatSeconds(max(0, time.Since(time.UnixMilli(ms)).Seconds())) },
		"bar":     bar, "largest": largest, "plotThroughput": plotThroughput, "tone": tone, "gloss": gloss, "join": strings.Join,
		"limit": formatLimit, "number": number, "valueOf": valueOf, "has": slices.Contains[[]int32], "lower": strings.ToLower,
		"split": strings.Split, "shorten": shorten, "clip": clip, "trimPrefix": strings.TrimPrefix, "label": label,
		"manualPath": manualPath, "manualTitle": manualTitle, "ruleParam": ruleParam, "saturation": diagnose.DescribeSaturation,
		"explain": explain, "denied": deniedOn, "verbatim": verbatim, "topicPath": topicPath, "subjectPath": subjectPath, "groupPath": groupPath, "mirrorPath": mirrorPath,
		"tenantPath": tenantPath, "usedPercent": kafkaadmin.UsedPercent, "demand": kafkaadmin.Demand, "readable": units.Readable,
		"pointTime": pointTime, "lacksUnit": units.LacksUnit,
	}
}

// number converts any number, or a pointer to one. As in Kafka's protocol, -1 means unknown.
func number(v any) float64 {
	switch n := reflect.Indirect(reflect.ValueOf(v)); {
	case n.CanInt():
		return float64(n.Int())
	case n.CanFloat():
		return n.Float()
	}
	return -1
}

func formatCount(v any) string {
	if number(v) < 0 {
		return unknown
	}
	if exact, ok := v.(int64); ok {
		return humanize.Comma(exact)
	}
	return humanize.Commaf(math.RoundToEven(number(v)))
}

func plural(v any, noun string) string { return formatCount(v) + " " + phrase.Noun(number(v), noun) }

// formatRate shows a decimal only where it matters.
func formatRate(v any) string {
	if n := number(v); n > 0 && n < 100 {
		return strconv.FormatFloat(max(1, math.Round(n*10))/10, 'f', -1, 64)
	}
	return formatCount(v)
}

func formatBytes(v any) string {
	n := math.Round(number(v))
	if n < 0 {
		return unknown
	}
	return phrase.Size(n)
}

func formatByteRate(v any) string {
	if number(v) < 0 {
		return unknown
	}
	return formatBytes(v) + "/s"
}

// atLeast takes a sum and its text. If a part of the cluster has not contributed, the sum is only a lower bound, and zero says nothing.
func atLeast(incomplete, sum any, text string) string {
	switch isIncomplete, _ := template.IsTrue(incomplete); {
	case !isIncomplete:
		return text
	case number(sum) <= 0:
		return unknown
	}
	return "≥ " + text
}

func formatSeconds(v any) string {
	switch s := number(v); {
	case s < 0:
		return unknown
	case s > 0 && s < 1:
		return formatRate(s*1000) + " ms"
	case s < 60:
		return formatRate(s) + " s"
	case s < 3600:
		return formatRate(s/60) + " min"
	case s < 2*86400:
		return formatRate(s/3600) + " h"
	default:
		return formatRate(s/86400) + " days"
	}
}

func formatTime(t time.Time) string {
	if t.UnixMilli() < 0 {
		return unknown
	}
	return t.UTC().Format("2006-01-02 15:04:05.000")
}

// gloss restates the value of a setting in a readable unit; it is empty if that adds nothing.
func gloss(key, value string) string {
	unit := units.Of(key)
	seconds := map[units.Unit]float64{units.Milliseconds: 0.001, units.Seconds: 1, units.Minutes: 60, units.Hours: 3600}[unit]
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case units.Readable(key, value) == units.Forever:
		return units.Forever
	case err != nil || n <= 0:
	case n == math.MaxInt64:
		return "unlimited"
	case seconds > 0:
		return formatSeconds(float64(n) * seconds)
	case unit == units.Bytes:
		return formatBytes(n)
	case unit == units.BytesPerSecond:
		return formatBytes(n) + "/s"
	}
	return ""
}

// label turns the key of a tenant's limit into a heading.
func label(key string) string {
	return capitalize(strings.NewReplacer(".", " ", "acls", "ACLs").Replace(strings.TrimPrefix(key, "max.")))
}

// tone returns the CSS class for the state of a group or a transaction.
func tone(state string) string {
	switch state {
	case "Stable", "CompleteCommit":
		return "good"
	case "Ongoing":
		return "info"
	case "Empty", "Dead", "CompleteAbort":
		return ""
	}
	return "warning"
}

func share(part, whole any) float64 {
	if number(whole) <= 0 {
		return 0
	}
	return max(0, number(part)/number(whole))
}

// bar is SVG because the content security policy forbids style attributes.
func bar(part, whole any) template.HTML {
	const svg = `<svg class="bar" aria-hidden="true"><rect width="%.1f%%" height="6" rx="3"/></svg>`
	return template.HTML(fmt.Sprintf(svg, 100*min(1, share(part, whole)))) //nolint:gosec // Only a number goes in.
}

// largest returns the maximum of a field over a slice of structs: the scale of their bars.
func largest(rows any, field string) (most float64) {
	for _, row := range reflect.ValueOf(rows).Seq2() {
		most = max(most, number(reflect.Indirect(row).FieldByName(field).Interface()))
	}
	return most
}
