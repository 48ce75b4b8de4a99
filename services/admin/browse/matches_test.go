package browse

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/pattern"
)

func TestMatchesHasABoundedCost(t *testing.T) {
	costly := strings.Repeat("(?:.*){1000}", 10)
	if _, err := NewFilter(`record.value_text.matches("`+costly+`")`, ""); !errors.Is(err, pattern.ErrTooCostly) {
		t.Errorf("a costly literal: got %v, want it refused", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	record := NewRecord(&kgo.Record{Key: []byte(costly), Value: []byte("an order")}, nil)
	for _, x := range []struct {
		ctx        context.Context
		expression string
		want       error
	}{
		{t.Context(), `record.value_text.matches("or.er")`, nil},
		{t.Context(), `["^an", "r$"].all(p, matches(record.value_text, p))`, nil},
		{t.Context(), `record.value_text.matches(record.key_text)`, pattern.ErrTooCostly},
		{ended, `record.value_text.matches("or.er")`, context.Canceled},
	} {
		f, err := NewFilter(x.expression, "")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := f.Match(x.ctx, record); got != (x.want == nil) || !errors.Is(err, x.want) {
			t.Errorf("%s: got %t and %v, want the error %v", x.expression, got, err, x.want)
		}
	}
}
