package compare

import (
	"context"
	"errors"
	"math"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/jobs"
)

// keyCheckLease is how long a comparison of keys goes on, or keeps its result, while no report asks for it.
const keyCheckLease = 30 * time.Second

// keyChecks are the comparisons of keys that verify has asked for. They read both logs whole, and so outlast a report.
type keyChecks struct {
	// slots is a semaphore. It limits how many comparisons run at once, and so their memory.
	slots   chan struct{}
	running *jobs.Set[keyCheckID, string]
}

type keyCheckID struct {
	topic     uuid.UUID
	partition int32
	endOffset int64
}

func newKeyChecks() *keyChecks {
	return &keyChecks{slots: make(chan struct{}, concurrentReports), running: jobs.New[keyCheckID, string](keyCheckLease, math.MaxInt)}
}

// complete adds the result of compare to a check that has passed over compacted records. If the context ends first, compare goes on
// for the next report.
func (k *keyChecks) complete(ctx context.Context, topic uuid.UUID, c *report.Check, compare func(context.Context) (string, error)) {
	id := keyCheckID{topic, c.Partition, c.EndOffset}
	difference, err := k.running.Await(ctx, id, func(ctx context.Context) (string, error) {
		select {
		case k.slots <- struct{}{}:
			defer func() { <-k.slots }()
			return compare(ctx)
		case <-ctx.Done():
			return "", ctx.Err()
		}
	})
	switch {
	case errors.Is(err, jobs.ErrUnfinished):
		c.KeysRunning = true
	case err != nil:
		c.Error = err.Error()
	default:
		c.KeysLeft = false
		c.Difference = difference
	}
}
