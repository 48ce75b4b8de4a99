package compare

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestKeysAreComparedAcrossReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := newKeyChecks()
		starts := new(atomic.Int32)
		ask := func() report.Check {
			ctx, cancel := context.WithTimeout(t.Context(), reportTime)
			defer cancel()
			c := report.Check{Position: report.Position{KeysLeft: true}}
			checks.complete(ctx, uuid.UUID{}, &c, func(ctx context.Context) (string, error) {
				starts.Add(1)
				select {
				case <-time.After(time.Hour):
					return "a key", nil
				case <-ctx.Done():
					return "", ctx.Err()
				}
			})
			return c
		}
		got := ask()
		for got.KeysRunning {
			got = ask()
		}
		if got.KeysLeft || got.Difference != "a key" || starts.Load() != 1 {
			t.Errorf("got %+v after %d starts, want the difference after one", got, starts.Load())
		}

		ask()
		time.Sleep(keyCheckLease)
		synctest.Wait()
		if len(checks.slots) > 0 {
			t.Error("a comparison that nobody asks for goes on")
		}
		if got := ask(); !got.KeysRunning || starts.Load() != 3 {
			t.Errorf("got %+v after %d starts, want a third one: the abandoned one is forgotten", got, starts.Load())
		}
		checks.running.Stop()
	})
}
