package records

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// nodesInTurn is a client whose fetches wait at some nodes without jobs before they reach one that has a job from a time on.
func nodesInTurn(empty int, jobAt time.Time, fetches *int) func(context.Context) kgo.Fetches {
	return func(ctx context.Context) kgo.Fetches {
		for ctx.Err() == nil {
			*fetches++
			if *fetches%(empty+1) == 0 && !time.Now().Before(jobAt) {
				return kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: []*kgo.Record{{}}}}}}}}
			}
			time.Sleep(queueFetchWait)
		}
		return kgo.NewErrFetch(ctx.Err())
	}
}

func TestAReadyJobIsNotHeldUpByNodesWithoutJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got := pollQueue(t.Context(), nodesInTurn(9, began, new(int)))
		if took := time.Since(began); got.NumRecords() != 1 || took > 100*time.Millisecond {
			t.Errorf("got %d records after %v, want one within 100 ms", got.NumRecords(), took)
		}
	})
}

func TestAnIdleQueueIsAskedWithPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		jobAt := time.Now().Add(time.Minute)
		fetches := 0
		got := pollQueue(t.Context(), nodesInTurn(2, jobAt, &fetches))
		if late := time.Since(jobAt); got.NumRecords() != 1 || late > 300*time.Millisecond || fetches > 30*60 {
			t.Errorf("got %d records %v late, with %d fetches; want one within 300 ms, and at most 30 fetches a second", got.NumRecords(), late, fetches)
		}
	})
}
