package server

import (
	"testing"
	"time"
)

func TestABatchIsChargedItsTimeOnce(t *testing.T) {
	for _, requests := range []int{1, maxBatch} {
		b := &batch{exchanges: make([]exchange, requests)}
		sum := time.Duration(0)
		for i := range b.exchanges {
			x := &b.exchanges[i]
			x.batch = b
			x.ended = x.begun.Add(5 * time.Millisecond)
			x.req.Waited = 3 * time.Millisecond
			sum += x.worked()
		}
		if sum != 2*time.Millisecond {
			t.Errorf("%d requests: got %v, want 2ms", requests, sum)
		}
	}
}
