package wait_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/testkit/wait"
)

type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestReturnsOnceMet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		wait.For(t, "the third check", func() bool { checks++; return checks == 3 })
		if checks != 3 {
			t.Errorf("got %d checks, want 3", checks)
		}
	})
}

func TestFailureSaysWhatWasLastSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		checks := 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wait.Within(ctx, r, "a leader", func() (bool, error) {
			checks++
			if checks == 1 {
				return false, errors.New("the partition is offline")
			}
			<-ctx.Done()
			return false, ctx.Err()
		})
		if want := "waited 1s for a leader: the partition is offline"; r.failure != want {
			t.Errorf("got %q, want %q", r.failure, want)
		}
	})
}
