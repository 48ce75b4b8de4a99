package cutover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
)

// tally counts values. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	values []string
}

func (y *tally) take(value string) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.values = append(y.values, value)
}

func (y *tally) sorted() []string {
	y.mu.Lock()
	defer y.mu.Unlock()
	return slices.Sorted(slices.Values(y.values))
}

// crew runs clients in the background.
type crew struct {
	t       *testing.T
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newCrew(t *testing.T) *crew {
	c := &crew{t: t}
	c.ctx, c.cancel = context.WithCancel(t.Context())
	t.Cleanup(c.stop)
	return c
}

func (c *crew) start(name string, run func(context.Context) error) {
	c.running.Go(func() {
		if err := run(c.ctx); err != nil && !errors.Is(err, context.Canceled) {
			c.t.Errorf("%s: %v", name, err)
		}
	})
}

func (c *crew) stop() {
	c.cancel()
	c.running.Wait()
}
