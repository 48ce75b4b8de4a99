package lists

import (
	"slices"
	"strconv"
	"testing"
)

func TestEmptyResultsAreNil(t *testing.T) {
	never := func(int) bool { return false }
	for name, got := range map[string][]int{
		"Map":    Map([]int{}, func(n int) int { return n }),
		"Flat":   Flat([]int{1}, func(int) []int { return []int{} }),
		"Filter": Filter([]int{1}, never),
	} {
		if got != nil {
			t.Errorf("%s: got %#v, want nil", name, got)
		}
	}
}

func TestTryReturnsAllOrTheFirstError(t *testing.T) {
	if got, err := Try([]string{"1", "2"}, strconv.Atoi); err != nil || !slices.Equal(got, []int{1, 2}) {
		t.Errorf("got %v and %v, want 1 and 2", got, err)
	}
	_, want := strconv.Atoi("x")
	if got, err := Try([]string{"1", "x", "y"}, strconv.Atoi); got != nil || err == nil || err.Error() != want.Error() {
		t.Errorf("got %v and %v, want only %v", got, err, want)
	}
}
