package kafkaadmin

import (
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// CopyPrefix begins the names of the groups in which copies keep their progress.
const CopyPrefix = "chancery-copy-"

// Unlisted reports whether lists leave a group out, unless it is asked for. A finished copy needs its group for the next run, but
// that is no consumer.
func Unlisted(group string, asked ...string) bool {
	ofCopy := func(name string) bool { return strings.HasPrefix(name, CopyPrefix) }
	return ofCopy(group) && !slices.ContainsFunc(asked, ofCopy)
}

// Wildcards returns a test of whether a name matches one of the patterns, in which * stands for any text and ? for one character.
func Wildcards(patterns []string) func(name string) bool {
	replacer := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".")
	alternatives := lists.Map(patterns, func(p string) string { return replacer.Replace(regexp.QuoteMeta(strings.ToValidUTF8(p, "?"))) })
	pattern, err := regexp.Compile("(?s)^(?:" + strings.Join(alternatives, "|") + ")$")
	return func(name string) bool { return err == nil && len(patterns) > 0 && pattern.MatchString(name) }
}
