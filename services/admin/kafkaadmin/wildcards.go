package kafkaadmin

import (
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/admin/lists"
)

// Wildcards returns a test of whether a name matches one of the patterns, in which * stands for any text and ? for one character.
func Wildcards(patterns []string) func(name string) bool {
	replacer := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".")
	alternatives := lists.Map(patterns, func(p string) string { return replacer.Replace(regexp.QuoteMeta(strings.ToValidUTF8(p, "?"))) })
	pattern, err := regexp.Compile("(?s)^(?:" + strings.Join(alternatives, "|") + ")$")
	return func(name string) bool { return err == nil && len(patterns) > 0 && pattern.MatchString(name) }
}
