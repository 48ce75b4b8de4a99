package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/base/pattern"
)

// String is for people, and empty if nothing is selected.
func (s Selection) String() string {
	text := strings.Join(s.Include, " ")
	if text != "" && len(s.Exclude) > 0 {
		text += ", except " + strings.Join(s.Exclude, " ")
	}
	return text
}

// Names reports whether an expression of Include, or one of its alternatives, spells a name out, with or without escapes.
func (s Selection) Names(name string) bool {
	for _, expression := range s.Include {
		for alternative := range strings.SplitSeq(expression, "|") {
			if alternative == name || strings.ReplaceAll(strings.Trim(alternative, "^()$"), `\`, "") == name {
				return true
			}
		}
	}
	return false
}

// Selects reports whether a selection that was checked selects one name. For many, Compile is cheaper.
func (s Selection) Selects(name string) bool {
	matcher, err := s.Compile()
	if err != nil {
		return false
	}
	selected, _ := matcher.Selects(context.Background(), name)
	return selected
}

// Matcher is a compiled Selection. It is safe for concurrent use.
type Matcher struct{ include, exclude []*pattern.Pattern }

// Compile checks and compiles the expressions.
func (s Selection) Compile() (m Matcher, err error) {
	m.include, err = compile(s.Include)
	if err != nil {
		return m, err
	}
	m.exclude, err = compile(s.Exclude)
	return m, err
}

func compile(expressions []string) ([]*pattern.Pattern, error) {
	patterns := make([]*pattern.Pattern, len(expressions))
	for i, expression := range expressions {
		err := pattern.Check(expression)
		if err == nil {
			patterns[i], err = pattern.Whole(expression)
		}
		if err != nil && strings.HasPrefix(expression, "*") {
			err = errors.New("write .* for any text")
		}
		if err != nil {
			return nil, fmt.Errorf("%.100q is not a usable regular expression: %w", expression, err)
		}
	}
	return patterns, nil
}

// Selects reports whether a name is selected. It fails only if the context ends.
func (m Matcher) Selects(ctx context.Context, name string) (bool, error) {
	if included, err := matchesAny(ctx, m.include, name); !included {
		return false, err
	}
	excluded, err := matchesAny(ctx, m.exclude, name)
	return !excluded && err == nil, err
}

func matchesAny(ctx context.Context, patterns []*pattern.Pattern, name string) (bool, error) {
	for _, p := range patterns {
		if matches, err := p.Match(ctx, name); matches || err != nil {
			return matches, err
		}
	}
	return false, nil
}
