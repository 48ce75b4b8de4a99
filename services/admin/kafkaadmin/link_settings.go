package kafkaadmin

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
)

// A link's settings have the same names and spellings as flags and in files.

// NewLink returns a link with the defaults.
func NewLink(name string) mirror.Link {
	return mirror.Link{Name: name, StartMs: mirror.Earliest, Groups: mirror.Selection{Include: []string{".*"}}}
}

func linkExpressions(l *mirror.Link) map[string]*[]string {
	return map[string]*[]string{
		"topics": &l.Topics.Include, "exclude-topics": &l.Topics.Exclude, "groups": &l.Groups.Include, "exclude-groups": &l.Groups.Exclude,
		"acls": &l.ACLs.Include, "quotas": &l.Quotas.Include, "tenants": &l.Tenants.Include, "exclude-tenants": &l.Tenants.Exclude,
	}
}

// LinkSettings returns all settings but the configs, as SetLinkSetting reads them.
func LinkSettings(l mirror.Link) map[string][]string {
	start := map[int64]string{mirror.Earliest: "start", mirror.Latest: "end"}[l.StartMs]
	all := map[string][]string{
		"source": l.Source, "credentials": {l.Credentials}, "tenant": {l.Tenant}, "replication-factor": {fmt.Sprint(l.ReplicationFactor)},
		"from": {cmp.Or(start, time.UnixMilli(l.StartMs).UTC().Format(time.RFC3339Nano))},
		"rate": {units.Readable(".bytes", fmt.Sprint(l.BytesPerSec))},
	}
	for key, list := range linkExpressions(&l) {
		all[key] = *list
	}
	return all
}

// SetLinkSetting replaces one of LinkSettings. Now is as for ParsePosition.
func SetLinkSetting(l *mirror.Link, key string, texts []string, now time.Time) (err error) {
	switch text := strings.Join(texts, ","); key {
	case "source":
		l.Source = lists.Split(text)
	case "credentials":
		l.Credentials = text
	case "tenant":
		l.Tenant = text
	case "from":
		l.StartMs, err = parseLinkStart(text, now)
	case "rate":
		l.BytesPerSec = 0
		if text != "0" {
			l.BytesPerSec, err = ParseRate(text)
		}
	case "replication-factor":
		n, err := strconv.ParseUint(text, 10, 15)
		l.ReplicationFactor = int16(n)
		if err != nil {
			return errors.New("expected a number of replicas")
		}
	default:
		*linkExpressions(l)[key] = slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == "" })
		_, err = mirror.Selection{Include: texts}.Compile()
		if i := slices.IndexFunc(texts, func(text string) bool { return isList(key, text) }); err == nil && i >= 0 {
			err = fmt.Errorf("%.100q is one regular expression, and not a list: join the names with |, or give each by itself", texts[i])
		}
	}
	return err
}

var (
	// notLiteral matches the escapes, classes and repetitions of a regular expression.
	notLiteral = regexp.MustCompile(`\\Q.*?(\\E|$)|\\.|\[\^?\]?(\[:\w+:\]|\\.|[^]])*\]|\{\d+,\d*\}`)
	// nextPrincipal matches a comma before another principal.
	nextPrincipal = regexp.MustCompile(`,\s*(User|Group):`)
)

// isList reports whether an expression was meant as several. It would match none of the names, so that an exclusion would let
// everything pass. Only topics and tenants cannot have spaces, and the commas in a certificate's subject are a part of the name.
func isList(key, expression string) bool {
	literal := notLiteral.ReplaceAllString(expression, "")
	switch {
	case strings.HasSuffix(key, "topics"), strings.HasSuffix(key, "tenants"):
		return strings.ContainsAny(literal, ",; \t\n")
	case strings.Contains(literal, "="):
		return nextPrincipal.MatchString(literal)
	}
	return strings.Contains(literal, ",")
}

func parseLinkStart(text string, now time.Time) (int64, error) {
	switch position, _ := ParsePosition(text, now); {
	case position.kind == atTime:
		return position.n, nil
	case position == AtOffset(0):
		return mirror.Earliest, nil
	case position == BeforeEnd(0):
		return mirror.Latest, nil
	}
	return 0, errors.New("expected start, end, a time ago (-7d), a date (2026-03-01) or Unix milliseconds (@1772375400000)")
}

// ParseRate reads a positive number of bytes with an optional unit and "/s".
func ParseRate(text string) (int64, error) {
	n, ok := units.Size(text)
	if !ok || n <= 0 {
		return 0, errors.New("expected bytes a second, such as 1048576, 50MB or 1.5GiB")
	}
	return n, nil
}
