package workers

import (
	"iter"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// numbers yields 0, 1, 2 and so on without an end, each with the same size.
func numbers(bytes int) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for i := 0; yield(i, bytes); {
			i++
		}
	}
}

func TestInOrderYieldsASlowBatchBeforeLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secondDone := make(chan struct{})
		work := func(i int) {
			switch i {
			case 0:
				<-secondDone
			case 1:
				close(secondDone)
			}
		}
		var got []int
		for i := range InOrder(numbers(1), work) {
			got = append(got, i)
			if i == 3 {
				break
			}
		}
		if want := []int{0, 1, 2, 3}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestInOrderIsBounded(t *testing.T) {
	for bytes, want := range map[int]int{0: 1 + 2*runtime.GOMAXPROCS(0), maxBytesAhead / 2: 2, 2 * maxBytesAhead: 1} {
		synctest.Test(t, func(t *testing.T) {
			var begun atomic.Int64
			for range InOrder(numbers(bytes), func(int) { begun.Add(1) }) {
				synctest.Wait()
				break
			}
			if got := int(begun.Load()); got != want {
				t.Errorf("batches of %d bytes: %d were begun, want %d", bytes, got, want)
			}
		})
	}
}
