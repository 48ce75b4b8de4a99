package pattern

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	var names []string
	for i := range 1000 {
		names = append(names, fmt.Sprintf("%x.orders.region-%d", i*7919, i))
	}
	for expression, costly := range map[string]bool{
		`orders-.*`:                            false,
		`(?i)[a-z._-]{1,249}\pL[一-龥]`:          false,
		strings.Join(names, "|"):               false,
		strings.Repeat(`(?:.*){1000}`, 10):     true,
		strings.Repeat(`.*`, 5000):             true,
		`(?:abcdefghijklmnop){1000}`:           true,
		strings.Repeat(`\pL`, 100):             true,
		strings.Repeat(`(?i)[B-\x{1e942}]`, 3): true,
	} {
		if err := Check(expression); errors.Is(err, ErrTooCostly) != costly || !costly && err != nil {
			t.Errorf("%.40s: got %v, want too costly %t", expression, err, costly)
		}
	}
	if err := Check(`a)(b`); err == nil || errors.Is(err, ErrTooCostly) {
		t.Errorf("an invalid expression: got %v, want a syntax error", err)
	}
}

// endsAfter is a context that ends after some looks at it.
type endsAfter struct {
	context.Context
	looks int
}

func (c *endsAfter) Err() error {
	c.looks--
	if c.looks < 0 {
		return context.Canceled
	}
	return nil
}

func TestALongMatchStopsWithItsContext(t *testing.T) {
	p, err := Whole(`(?:a*){1000}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := p.Match(t.Context(), strings.Repeat("a", 200)); !got || err != nil {
		t.Errorf("got %t, %v; want a match", got, err)
	}
	if got, err := p.Match(&endsAfter{t.Context(), 10}, strings.Repeat("a", 1<<24)); got || !errors.Is(err, context.Canceled) {
		t.Errorf("got %t, %v; want no match and the context's error", got, err)
	}
}
