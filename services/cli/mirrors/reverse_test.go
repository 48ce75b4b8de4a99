package mirrors

import (
	"context"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

func TestFailedComparisonsAreRepeatedWhileThatHelps(t *testing.T) {
	errs := append([]error{nil, kafkaadmin.ErrNotAtSource}, slices.Repeat([]error{context.DeadlineExceeded}, 10)...)
	var repeated []int
	compareAlone(errs, func(i int) {
		repeated = append(repeated, i)
		if i < 4 {
			errs[i] = nil
		}
	})
	if want := []int{2, 3, 4, 5, 6, 7}; !slices.Equal(repeated, want) {
		t.Errorf("got the comparisons %v again, want %v", repeated, want)
	}
}
