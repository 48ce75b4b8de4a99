package server

import (
	"testing"
	"time"
)

func TestABatchIsChargedItsTimeOnce(t *testing.T) {
	for _, requests := range []int{1, maxBatch} {
		b, sum := &batch{exchanges: make([]exchange, requests)}, time.Duration(0)
		for i := range b.exchanges {
			x := &b.exchanges[i]
			x.batch, x.ended, x.req.Waited = b, x.begun.Add(5*time.Millisecond), 3*time.Millisecond
			sum += x.worked()
		}
		if sum != 2*time.Millisecond {
			t.Errorf("%d requests: got %v, want 2ms", requests, sum)
		}
	}
}
