package server

import (
	"testing"
	"time"
)

func TestABurstIsChargedItsTimeOnce(t *testing.T) {
	for _, requests := range []int{1, maxBurst} {
		b, sum := new(burst), time.Duration(0)
		for range requests {
			x := b.add()
			x.ended, x.req.Waited = x.begun.Add(5*time.Millisecond), 3*time.Millisecond
		}
		for _, x := range b.exchanges {
			sum += x.worked()
		}
		if sum != 2*time.Millisecond {
			t.Errorf("%d requests: got %v, want 2ms", requests, sum)
		}
	}
}
