package compare

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// keyCheckLease is how long a comparison of keys goes on, or keeps its result, while no report asks for it.
const keyCheckLease = 30 * time.Second

// keyChecks are the comparisons of keys that verify has asked for. They read both logs whole, and so outlast a report.
type keyChecks struct {
	// turns bounds their memory.
	turns   chan struct{}
	mu      sync.Mutex
	running map[keyCheckID]*keyCheck
}

type keyCheckID struct {
	topic     uuid.UUID
	partition int32
	endOffset int64
}

type keyCheck struct {
	lease *time.Timer
	// difference and err are set when done is closed.
	done       chan struct{}
	difference string
	err        error
}

func newKeyChecks() *keyChecks {
	return &keyChecks{turns: make(chan struct{}, concurrentReports), running: map[keyCheckID]*keyCheck{}}
}

// complete adds the result of compare to a check that has passed over compacted records. If the context ends first, compare goes on
// for the next report.
func (k *keyChecks) complete(ctx context.Context, topic uuid.UUID, c *report.Check, compare func(context.Context) (string, error)) {
	id := keyCheckID{topic, c.Partition, c.EndOffset}
	check := k.join(ctx, id, compare)
	select {
	case <-ctx.Done():
		c.KeysRunning = true
		return
	case <-check.done:
	}
	k.forget(id, check)
	if check.err != nil {
		c.Error = check.err.Error()
		return
	}
	c.KeysLeft, c.Difference = false, check.difference
}

func (k *keyChecks) join(ctx context.Context, id keyCheckID, compare func(context.Context) (string, error)) *keyCheck {
	k.mu.Lock()
	defer k.mu.Unlock()
	if check := k.running[id]; check != nil {
		check.lease.Reset(keyCheckLease)
		return check
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	check := &keyCheck{done: make(chan struct{})}
	check.lease = time.AfterFunc(keyCheckLease, func() {
		cancel()
		k.forget(id, check)
	})
	k.running[id] = check
	go func() {
		defer close(check.done)
		defer cancel()
		select {
		case k.turns <- struct{}{}:
			check.difference, check.err = compare(ctx)
			<-k.turns
		case <-ctx.Done():
			check.err = ctx.Err()
		}
	}()
	return check
}

func (k *keyChecks) forget(id keyCheckID, check *keyCheck) {
	k.mu.Lock()
	defer k.mu.Unlock()
	check.lease.Stop()
	if k.running[id] == check {
		delete(k.running, id)
	}
}
