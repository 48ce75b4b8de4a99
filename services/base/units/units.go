// Package units reads and writes the sizes and times of configs as people do: 7d, 1.5GiB. A config's name tells its unit, so
// this also works for the configs of other brokers. It must never change a plain number, which is all that a cluster is sent.
package units

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Unit is what a config's number counts.
type Unit string

// The units. None is that of all other configs.
const (
	None           Unit = ""
	Milliseconds   Unit = "milliseconds"
	Seconds        Unit = "seconds"
	Minutes        Unit = "minutes"
	Hours          Unit = "hours"
	Bytes          Unit = "bytes"
	BytesPerSecond Unit = "bytes a second"
)

// Of returns the unit of a config, a quota or a tenant's limit.
func Of(key string) Unit {
	ends := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(key, s) })
	}
	switch {
	case ends(".ms", ".millis"):
		return Milliseconds
	case ends(".seconds", ".secs"):
		return Seconds
	case ends(".minutes"):
		return Minutes
	case ends(".hours"):
		return Hours
	case ends(".bytes.per.second", "_byte_rate", ".byte.rate", ".throttled.rate"):
		return BytesPerSecond
	case ends(".bytes", ".buffer.size", ".receive.size"), strings.Contains(key, ".bytes."):
		return Bytes
	}
	return None
}

type factor struct {
	name string
	// n is in milliseconds or bytes.
	n int64
}

const dayMs = 86_400_000

// The factors, largest first. Readable uses neither single bytes nor times above a day.
var (
	times = []factor{
		{"y", 365 * dayMs}, {"mo", 30 * dayMs}, {"w", 7 * dayMs}, {"d", dayMs}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}, {"ms", 1},
	}
	sizes = []factor{
		{"EiB", 1 << 60}, {"EB", 1e18}, {"PiB", 1 << 50}, {"PB", 1e15}, {"TiB", 1 << 40}, {"TB", 1e12}, {"GiB", 1 << 30}, {"GB", 1e9},
		{"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"KB", 1e3}, {"B", 1},
	}
)

// timeWords are the longer names of the factors of times. People copy them from the console, which prints "180 days".
var timeWords = map[string]string{
	"year": "y", "years": "y", "month": "mo", "months": "mo",
	"week": "w", "weeks": "w", "day": "d", "days": "d", "hour": "h", "hours": "h",
	"min": "m", "minute": "m", "minutes": "m", "second": "s", "seconds": "s",
	"wk": "w", "wks": "w", "yr": "y", "yrs": "y", "hr": "h", "hrs": "h", "mins": "m", "sec": "s", "secs": "s",
	"millisecond": "ms", "milliseconds": "ms",
}

// sizeWords are the other names of the factors of sizes, those of Kubernetes among them.
var sizeWords = map[string]string{"byte": "B", "bytes": "B", "ki": "KiB", "mi": "MiB", "gi": "GiB", "ti": "TiB", "pi": "PiB", "ei": "EiB"}

// factorNamed finds a unit in any case, except M, which could be a minute or a month.
func (u Unit) factorNamed(word string) (_ factor, found bool) {
	lower := strings.ToLower(word)
	name := cmp.Or(timeWords[lower], sizeWords[lower], lower)
	all, _ := u.factors()
	i := slices.IndexFunc(all, func(f factor) bool { return strings.EqualFold(f.name, name) })
	if i < 0 || word == "M" {
		return factor{}, false
	}
	return all[i], true
}

func (u Unit) isSize() bool { return u == Bytes || u == BytesPerSecond }

// factors returns those that a value may have, and the one of the unit itself.
func (u Unit) factors() (all []factor, own int64) {
	if u.isSize() {
		return sizes, 1
	}
	return times, map[Unit]int64{Milliseconds: 1, Seconds: 1000, Minutes: 60_000, Hours: 3_600_000}[u]
}

// Examples shows how a value with a unit is written.
func (u Unit) Examples() string {
	switch u {
	case Bytes:
		return "512KiB, 50MB or 1.5GiB"
	case BytesPerSecond:
		return "512KiB, 50MB/s or 1.5GiB"
	default:
		return "500ms, 30s, 15m, 1h30m or 7d"
	}
}

// Forever is the word for -1 in the configs of retention.
const Forever = "forever"

func hasForever(key string) bool {
	return strings.Contains(key, "retention.") && !strings.Contains(key, "check") && !strings.Contains(key, "delete") && !strings.Contains(key, "offsets")
}

const maxTextBytes = 64

var (
	// term is a number and its unit; a time may have several. A comma is refused, because 1,500 means two things.
	term     = regexp.MustCompile(`^(\d+(?:\.\d+)?|\.\d+) ?([A-Za-z]+) ?`)
	hasDigit = regexp.MustCompile(`^[-.]?\d`)
	// manyDays is the exception, because the console prints it.
	manyDays = regexp.MustCompile(`^([1-9]\d{0,2}),(\d{3} days)$`)
)

// Plain turns a value with a unit into the number that the config takes. It returns every other text unchanged, for the
// config's own check to judge.
func Plain(key, text string) (string, error) {
	u := Of(key)
	rest := manyDays.ReplaceAllString(strings.Join(strings.Fields(text), " "), "$1$2")
	if _, err := strconv.ParseFloat(rest, 64); err == nil || u == None {
		return text, nil
	}
	if hasForever(key) && slices.Contains([]string{Forever, "unlimited", "no limit", "no time limit"}, strings.ToLower(rest)) {
		return "-1", nil
	}
	if !hasDigit.MatchString(rest) {
		return text, nil
	}
	wrong := fmt.Errorf("%s=%.*s: expected a number of %s, or a value such as %s", key, maxTextBytes, text, u, u.Examples())
	if u == BytesPerSecond {
		rest = strings.TrimSuffix(rest, "/s")
	}
	if _, err := strconv.ParseInt(rest, 10, 64); err == nil {
		return rest, nil
	}
	_, own := u.factors()
	total := new(big.Rat)
	for terms := 0; rest != ""; terms++ {
		m := term.FindStringSubmatch(rest)
		if m == nil || len(text) > maxTextBytes || terms > 0 && u.isSize() {
			return "", wrong
		}
		f, found := u.factorNamed(m[2])
		if !found {
			return "", wrong
		}
		n, _ := new(big.Rat).SetString(m[1])
		total.Add(total, n.Mul(n, big.NewRat(f.n, own)))
		rest = rest[len(m[0]):]
	}
	if !total.IsInt() && !u.isSize() {
		return "", fmt.Errorf("%s=%s is not a whole number of %s", key, text, u)
	}
	whole := new(big.Int).Quo(total.Num(), total.Denom())
	if !whole.IsInt64() {
		return "", fmt.Errorf("%s=%s is too large", key, text)
	}
	return whole.String(), nil
}

// Readable returns the shortest exact form of a config's value, from which Plain restores the number.
func Readable(key, text string) string {
	u := Of(key)
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case u == None || err != nil:
		return text
	case n == -1 && hasForever(key):
		return Forever
	}
	all, own := u.factors()
	for _, f := range all {
		usual := f.name != "B" && (u.isSize() || f.n <= dayMs)
		if per := f.n / own; usual && n > 0 && per > 0 && n%per == 0 {
			return strconv.FormatInt(n/per, 10) + f.name
		}
	}
	return text
}

// ambiguous matches the units of time that people mean in several ways: m for months, and months and years of any length.
var ambiguous = regexp.MustCompile(`(?i)^[\d.]+ ?m$|mo|[\d ]y`)

// Reading says how a time with an ambiguous unit is read, as in "retention.ms=12m is read as 12 minutes". It is empty for other values.
func Reading(key, text string) string {
	text = strings.TrimSpace(text)
	plain, err := Plain(key, text)
	if err != nil || plain == text || Of(key).isSize() || !ambiguous.MatchString(text) {
		return ""
	}
	m := term.FindStringSubmatch(Readable(key, plain))
	if m == nil { // It is zero.
		return ""
	}
	word := map[string]string{"d": "day", "h": "hour", "m": "minute", "s": "second", "ms": "millisecond"}[m[2]]
	if m[1] != "1" {
		word += "s"
	}
	return fmt.Sprintf("%s=%s is read as %s %s", key, text, m[1], word)
}
