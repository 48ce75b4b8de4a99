package keeper

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Copies are as fast as they can without producers, keep to the minimum rate beside few, and keep up with many.
func TestPace(t *testing.T) {
	for name, tt := range map[string]struct {
		produced int64
		want     time.Duration
	}{
		"nobody produces": {0, 0},
		"somebody does":   {1, 2 * time.Second},
		"many do":         {64 << 20, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p Pace
				began := time.Now()
				for range 65 {
					p.observe(time.Now(), 1, tt.produced)
					if err := p.wait(t.Context(), 1, 1<<20); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(began); (took - tt.want).Abs() > 50*time.Millisecond {
					t.Errorf("64 MiB took %s, want %s", took, tt.want)
				}
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		var p Pace
		p.observe(time.Now(), 1, 1)
		p.reserve(time.Now(), 1, 1<<30)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if p.wait(ctx, 1, 1) == nil {
			t.Error("it has not waited")
		}
		time.Sleep(produceRateTTL)
		if d := p.reserve(time.Now(), 1, 1<<30); d != 0 {
			t.Errorf("delay %s after the produce rate expired, want 0", d)
		}
	})
}

func TestCopiesKeepUpWithEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const producedPerSecond = 50 << 20
		var p Pace
		var copies sync.WaitGroup
		began := time.Now()
		for node := range int32(6) {
			copies.Go(func() {
				for range producedPerSecond / sourceChunk {
					p.observe(time.Now(), node, producedPerSecond)
					if err := p.wait(t.Context(), node, sourceChunk); err != nil {
						t.Error(err)
					}
				}
			})
		}
		copies.Wait()
		if took := time.Since(began); took > time.Second/catchUpFactor {
			t.Errorf("copying a second's records of six nodes took %s, want at most %s", took, time.Second/catchUpFactor)
		}
	})
}
