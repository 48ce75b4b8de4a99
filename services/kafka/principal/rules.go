package principal

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Rules are parsed ssl.principal.mapping.rules.
type Rules struct{ rules []rule }

// rule is DEFAULT if whole is nil.
type rule struct {
	// As in Kafka, a rule applies if it matches the whole name, but the replacement uses the unanchored pattern.
	whole, pattern *regexp.Regexp
	template       string
	letterCase     string
}

var (
	ruleSyntax  = regexp.MustCompile(`^(?:DEFAULT|(RULE):((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)
	replacement = regexp.MustCompile(`\\.|\$\d+|\$\{\w+\}|\$`)
)

// ParseRules reads a comma-separated list of DEFAULT and RULE:pattern/replacement/[LU].
func ParseRules(text string) (Rules, error) {
	var out Rules
	for {
		text = strings.TrimLeft(text, ", \t\r\n")
		if text == "" {
			return out, nil
		}
		parts := ruleSyntax.FindStringSubmatch(text)
		if parts == nil {
			return Rules{}, fmt.Errorf(`invalid rule at %q; expected DEFAULT or RULE:pattern/replacement/[LU], with \/ for a slash`, text)
		}
		text = text[len(parts[0]):]
		r := rule{letterCase: parts[4]}
		if parts[1] != "" {
			var err error
			r.pattern, err = regexp.Compile(parts[2])
			if err == nil {
				r.whole, err = regexp.Compile("^(?:" + parts[2] + ")$")
			}
			if err != nil {
				return Rules{}, fmt.Errorf("rule %q: %w; expected RE2 syntax, which has no lookaround or backreferences", parts[0], err)
			}
			r.template = template(parts[3], r.pattern.NumSubexp())
		}
		out.rules = append(out.rules, r)
	}
}

// template translates Java's replacement syntax to Go's.
func template(java string, groups int) string {
	return replacement.ReplaceAllStringFunc(java, func(s string) string {
		switch {
		case s[0] == '\\':
			return strings.ReplaceAll(s[1:], "$", "$$")
		case strings.HasPrefix(s, "${"):
			return s
		}
		// The longest run of digits that names a group is the reference; without one it is all text.
		for end := len(s); end > 1; end-- {
			if n, err := strconv.Atoi(s[1:end]); err == nil && n <= groups {
				return fmt.Sprintf("${%d}%s", n, s[end:])
			}
		}
		return "$" + s
	})
}

// Apply returns the principal of a distinguished name by the first rule that matches; false if none does.
func (r Rules) Apply(name string) (string, bool) {
	for _, rule := range r.rules {
		if rule.whole == nil {
			return User(name), true
		}
		if !rule.whole.MatchString(name) {
			continue
		}
		mapped := rule.pattern.ReplaceAllString(name, rule.template)
		switch rule.letterCase {
		case "L":
			mapped = strings.ToLower(mapped)
		case "U":
			mapped = strings.ToUpper(mapped)
		}
		return User(mapped), true
	}
	return "", false
}
