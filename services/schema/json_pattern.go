package schema

import (
	"regexp"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// Patterns are matched in linear time, so that no schema can hold up a gateway. That rules out a part of Java's syntax.

// foreignSyntax is what Java's and JavaScript's patterns have and Go's lack: looking around, references back, and some escapes.
var foreignSyntax = regexp.MustCompile(`\(\?<?[=!>]|\\[1-9uchkpZ]|[*+?]\+|\{\d*,?\d{4}`)

// uncheckedPattern matches everything.
type uncheckedPattern string

func (p uncheckedPattern) String() string        { return string(p) }
func (uncheckedPattern) MatchString(string) bool { return true }

func compilePattern(pattern string) (jsonschema.Regexp, error) {
	compiled, err := regexp.Compile(pattern)
	if err != nil && foreignSyntax.MatchString(pattern) {
		return uncheckedPattern(pattern), nil
	}
	return compiled, err
}

// settlePatternProperties replaces the unchecked patterns of names. To match everything is lenient for a value, but for a name it would
// impose the pattern's schema on properties that it was written to leave out.
func settlePatternProperties(s *jsonschema.Schema) {
	for _, pattern := range sortedPatterns(s) {
		if _, unchecked := pattern.(uncheckedPattern); !unchecked {
			continue
		}
		exact := compileLookAheads(pattern.String())
		if exact == nil {
			s.PatternProperties[pattern] = anything
			continue
		}
		s.PatternProperties[exact] = s.PatternProperties[pattern]
		delete(s.PatternProperties, pattern)
	}
}

// lookAheads is a pattern such as ^(?!id$)(?=.{3})[a-z]+$. All its parts begin at the start of the text, so each can be matched alone.
type lookAheads struct {
	source string
	// wanted says whether a part must match, or must not.
	wanted map[*regexp.Regexp]bool
}

func (p *lookAheads) String() string { return p.source }

func (p *lookAheads) MatchString(text string) bool {
	for part, wanted := range p.wanted {
		if part.MatchString(text) != wanted {
			return false
		}
	}
	return true
}

// compileLookAheads returns nil for a pattern of another form.
func compileLookAheads(pattern string) *lookAheads {
	rest, anchored := strings.CutPrefix(pattern, "^")
	if !anchored || indexOutsideGroups(rest, '|') >= 0 {
		return nil
	}
	p := &lookAheads{source: pattern, wanted: map[*regexp.Regexp]bool{}}
	for rest != "" {
		part := rest
		negative := strings.HasPrefix(part, "(?!")
		rest = ""
		if negative || strings.HasPrefix(part, "(?=") {
			part = part[len("(?="):]
			end := indexOutsideGroups(part, ')')
			if end < 0 {
				return nil
			}
			part, rest = part[:end], part[end+1:]
		}
		compiled, err := regexp.Compile("^(?:" + part + ")")
		if err != nil {
			return nil
		}
		p.wanted[compiled] = !negative
	}
	return p
}

// indexOutsideGroups finds an operator that is not escaped, and in neither a group nor a class. It returns -1 if there is none.
func indexOutsideGroups(pattern string, operator byte) int {
	depth := 0
	inClass := false
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case inClass || c == '[':
			inClass = c != ']'
		case c == operator && depth == 0:
			return i
		case c == '(':
			depth++
		case c == ')':
			depth--
		}
	}
	return -1
}
