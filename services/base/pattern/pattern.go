// Package pattern compiles and matches the regular expressions that clients send.
//
// Matching takes the size of the compiled expression times the length of the text, and a counted repetition makes a short
// expression large. The package bounds the size, and stops a long match when its context ends. It must never decide what is matched.
package pattern

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// maxSize admits a list of a thousand names.
	maxSize = 8000
	// Parsing copies a table for each Unicode class, and visits every character of a range that ignores case.
	maxUnicodeClasses, maxFoldedRanges = 32, 2
	// quickSteps is how much matching is done without a look at the context: some milliseconds.
	quickSteps = 1 << 18
)

// ErrTooCostly marks a valid expression that is refused for its cost.
var ErrTooCostly = errors.New("too costly to match")

var (
	ignoresCase = regexp.MustCompile(`\(\?[a-zA-Z]*i`)
	wideRange   = regexp.MustCompile(`-(?:\\x\{|[^\x00-\x{7ff}])`)
)

// CheckParsing refuses an expression, or several that are joined, that would take long even to parse.
func CheckParsing(expression string) error {
	if strings.Count(expression, `\p`)+strings.Count(expression, `\P`) > maxUnicodeClasses {
		return fmt.Errorf("%w: expected at most %d Unicode classes", ErrTooCostly, maxUnicodeClasses)
	}
	if ignoresCase.MatchString(expression) && len(wideRange.FindAllStringIndex(expression, maxFoldedRanges+1)) > maxFoldedRanges {
		return fmt.Errorf("%w: expected at most %d ranges of Unicode characters if case is ignored", ErrTooCostly, maxFoldedRanges)
	}
	return nil
}

// Check reports whether an expression is valid and affordable. It does not compile it.
func Check(expression string) error {
	if err := CheckParsing(expression); err != nil {
		return err
	}
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return err
	}
	if n := size(tree, false); n > maxSize {
		return fmt.Errorf("%w: it has %d parts with its repetitions written out, expected at most %d", ErrTooCostly, n, maxSize)
	}
	return nil
}

// size counts the parts of an expression. A literal is one part unless it is repeated, since it fails at its first wrong character.
func size(tree *syntax.Regexp, repeated bool) int {
	n := 0
	for _, sub := range tree.Sub {
		n += size(sub, repeated || tree.Op == syntax.OpRepeat)
	}
	switch {
	case tree.Op == syntax.OpRepeat:
		return (n + 1) * max(1, tree.Min, tree.Max)
	case tree.Op == syntax.OpLiteral && repeated:
		return len(tree.Rune)
	case tree.Op == syntax.OpConcat:
		return n
	}
	return n + 1
}

// Pattern is a compiled expression. It is safe for concurrent use.
type Pattern struct {
	re *regexp.Regexp
	// steps is the most that one character of a text costs.
	steps int
}

// Anywhere compiles an expression that may match any part of a text. The caller has checked it, unless it was stored earlier.
func Anywhere(expression string) (*Pattern, error) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	re, err := regexp.Compile(expression)
	if err != nil {
		return nil, err
	}
	return &Pattern{re: re, steps: size(tree, true)}, nil
}

// Whole is Anywhere for an expression that must match all of a text.
func Whole(expression string) (*Pattern, error) { return Anywhere(`\A(?:` + expression + `)\z`) }

// Match reports whether the pattern matches a text. It fails only if the context ends.
func (p *Pattern) Match(ctx context.Context, text string) (bool, error) {
	var matched bool
	if p.steps*len(text) <= quickSteps {
		matched = p.re.MatchString(text)
	} else {
		matched = p.re.MatchReader(&interruptible{ctx, strings.NewReader(text)})
	}
	err := ctx.Err()
	return matched && err == nil, err
}

// interruptible is a text that ends with a context.
type interruptible struct {
	ctx  context.Context
	text *strings.Reader
}

func (r *interruptible) ReadRune() (rune, int, error) {
	if r.ctx.Err() != nil {
		return 0, 0, io.EOF
	}
	return r.text.ReadRune()
}
