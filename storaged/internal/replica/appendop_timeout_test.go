package replica

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestATimeoutOfZeroStillWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got *storage.AppendResult
		op := NewAppendOp(&storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 1)}, func(r *storage.AppendResult) { got = r })
		op.advance(0, stageQueued)
		new(Timeouts).Watch(op, time.Now(), 0)
		time.Sleep(time.Millisecond)
		if !op.advance(0, stageWriting) {
			t.Fatal("the queued batch timed out, want it written")
		}
		op.replicating(0)
		if got == nil || got.Partitions[0].Error != errcode.RequestTimedOut || !got.Partitions[0].OutcomeUnknown {
			t.Errorf("got %+v, want REQUEST_TIMED_OUT with an unknown outcome, without waiting for followers", got)
		}
	})
}

func TestTimeoutsExpireOnlyUnfinishedAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 3 * time.Second
		var timeouts Timeouts
		var running sync.WaitGroup
		for i := range 100 {
			running.Go(func() {
				time.Sleep(time.Duration(i) * 13 * time.Millisecond)
				began := time.Now()
				takes := time.Duration(i%7*i%11) * 350 * time.Millisecond
				results := make(chan errcode.Code, 1)
				req := &storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 1)}
				op := NewAppendOp(req, func(r *storage.AppendResult) { results <- r.Partitions[0].Error })
				op.replicating(0)
				timeouts.Watch(op, began, timeout)
				defer time.AfterFunc(takes, func() { appendEvent{op, 0}.settle(appendResult{}) }).Stop()
				want := errcode.None
				if takes > timeout {
					want = errcode.RequestTimedOut
				}
				if got := <-results; got != want || time.Since(began) != min(takes, timeout) {
					t.Errorf("append %d: got %s after %s, want %s after %s", i, got.Name(), time.Since(began), want.Name(), min(takes, timeout))
				}
			})
		}
		running.Wait()
	})
}

type countedCharge struct{ releases int }

func (c *countedCharge) Release() { c.releases++ }

func TestTheChargeEndsWithTheLastRecords(t *testing.T) {
	charge := new(countedCharge)
	op := NewAppendOp(&storage.AppendRequest{Partitions: make([]storage.PartitionAppend, 2), Charge: charge}, nil)
	for i := range 2 {
		op.free(i)
		if charge.releases != i {
			t.Errorf("after %d of 2 partitions were written: got %d releases, want %d", i+1, charge.releases, i)
		}
	}
}
