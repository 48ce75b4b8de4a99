package ratelimit_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/base/ratelimit"
)

func TestSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ratelimit.NewSemaphore(1)
		if err := p.Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		if idle := p.IdlePercent(); idle != 0 {
			t.Fatalf("%d %% of the slots are free, want 0", idle)
		}
		in := make(chan int, 4)
		for i := range 3 {
			go func() {
				if p.Acquire(t.Context()) == nil {
					in <- i
				}
			}()
			synctest.Wait() // so that they wait in this order
		}
		given, cancel := context.WithCancel(t.Context())
		up := make(chan error, 1)
		go func() { up <- p.Acquire(given) }()
		synctest.Wait()
		expect := func(what string, want ...int) {
			t.Helper()
			synctest.Wait()
			for _, w := range want {
				if got := <-in; got != w {
					t.Fatalf("%s: %d has got a slot, want %d", what, got, w)
				}
			}
			if len(in) > 0 {
				t.Fatalf("%s: too many have a slot", what)
			}
		}
		expect("the slot is taken")
		p.Release()
		expect("it is free", 0)
		p.Resize(2)
		expect("there is another one", 1)
		cancel()
		if err := <-up; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		p.Resize(1)
		p.Release()
		expect("one too many was there")
		p.Release()
		expect("the last one left", 2)
		p.Release()
		if idle := p.IdlePercent(); idle != 100 {
			t.Fatalf("%d %% of the slots are free, want 100", idle)
		}
	})
}
