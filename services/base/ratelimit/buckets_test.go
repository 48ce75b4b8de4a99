package ratelimit

import (
	"testing"
	"time"
)

func TestBucketsKeepOnlyDebtors(t *testing.T) {
	s := new(Buckets[int])
	now := time.Unix(1e9, 0)
	s.Get(now, -1, 1, 0).Take(now, 1001)
	for key := range 1000 {
		s.Get(now, key, 1, 0).Take(now, 1)
		now = now.Add(time.Second)
	}
	if got := s.Get(now, -1, 1, 0).Delay(now); got != time.Second || len(s.byKey) > 3 {
		t.Errorf("got a delay of %v and %d buckets, want 1s and at most 3", got, len(s.byKey))
	}
}
