// Package jaas parses JAAS login configurations: the value of sasl.jaas.config, and files with named sections.
//
// It owns the syntax, which is that of Java's StreamTokenizer. Its errors must never quote the text, which holds passwords.
package jaas

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Entry is one login module with its options.
type Entry struct {
	Class   string
	Options map[string]string
}

// Parse reads exactly one entry: `class flag key=value ...;`.
func Parse(text string) (Entry, error) {
	p := parser{text: text}
	e := p.entry()
	if p.more() {
		p.fail("the end of the text after one login module")
	}
	return e, p.err
}

// ParseFile reads sections of the form `Name { entry... };`.
func ParseFile(text string) (map[string][]Entry, error) {
	p := parser{text: text}
	sections := map[string][]Entry{}
	for p.more() {
		name := p.value("a section name")
		if sections[name] != nil {
			p.fail("each section only once")
		}
		p.expect("{")
		for p.err == nil && !p.accept("}") {
			sections[name] = append(sections[name], p.entry())
		}
		p.expect(";")
	}
	return sections, p.err
}

// HasProperty reports whether Java would replace a part of a value in a file with a system property.
func HasProperty(value string) bool { return property.MatchString(value) }

var (
	property = regexp.MustCompile(`\$\{(?:[^{}][^}]*)?\}`)

	// A single slash starts a comment too. U+FEFF is the byte order mark of Windows editors.
	space  = regexp.MustCompile(`^(?:[\x00- \x{feff}]+|/\*(?s:.*?)\*/|/[^\r\n]*)*`)
	word   = regexp.MustCompile(`^[A-Za-z_$\-\x{a0}-\x{10ffff}][\w.$\-\x{a0}-\x{10ffff}]*`)
	quoted = regexp.MustCompile(`^(?:"(?:\\.|[^"\\\r\n])*"|'(?:\\.|[^'\\\r\n])*')`)
	escape = regexp.MustCompile(`\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

// parser stops at the first error.
type parser struct {
	text string
	at   int
	err  error
}

func (p *parser) fail(want string) {
	if p.err == nil {
		before := p.text[:p.at]
		p.err = fmt.Errorf("invalid JAAS syntax at line %d, column %d: expected %s", strings.Count(before, "\n")+1, p.at-strings.LastIndex(before, "\n"), want)
	}
}

func (p *parser) take(token *regexp.Regexp) string {
	s := token.FindString(p.text[p.at:])
	p.at += len(s)
	return s
}

func (p *parser) more() bool {
	p.take(space)
	return p.err == nil && p.at < len(p.text)
}

func (p *parser) accept(symbol string) bool {
	if !p.more() || !strings.HasPrefix(p.text[p.at:], symbol) {
		return false
	}
	p.at += len(symbol)
	return true
}

func (p *parser) expect(symbol string) {
	if !p.accept(symbol) {
		p.fail("'" + symbol + "'")
	}
}

func (p *parser) value(want string) string {
	p.take(space)
	if s := p.take(quoted); s != "" {
		return escape.ReplaceAllStringFunc(s[1:len(s)-1], unescape)
	}
	s := p.take(word)
	if s == "" {
		p.fail(want)
	}
	return s
}

func unescape(sequence string) string {
	s := sequence[1:]
	if n, err := strconv.ParseUint(s, 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.Index("abfnrtv", s); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return s
}

func (p *parser) entry() Entry {
	const flags = "required, requisite, sufficient or optional"
	e := Entry{Class: p.value("a login module class"), Options: map[string]string{}}
	if !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(p.value(flags))) {
		p.fail(flags)
	}
	for p.err == nil && !p.accept(";") {
		key := p.value("an option or ';'")
		if !p.accept("=") {
			p.fail("'='; put option names with special characters in quotes")
		}
		e.Options[key] = p.value("a value in quotes")
	}
	return e
}
