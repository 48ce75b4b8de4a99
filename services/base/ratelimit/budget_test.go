package ratelimit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(100)
		all, err := b.Acquire(t.Context(), 1000)
		if err != nil || all != 100 {
			t.Fatalf("took %d, %v; want 100", all, err)
		}
		got := make(chan int64)
		go func() {
			n, _ := b.Acquire(t.Context(), 10)
			got <- n
		}()
		synctest.Wait()
		select {
		case <-got:
			t.Fatal("more was given than there is")
		default:
		}
		b.Release(all)
		if n := <-got; n != 10 {
			t.Errorf("took %d, want 10", n)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := b.Acquire(ctx, 91); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want context.DeadlineExceeded", err)
		}
	})
}
