package continuous

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/settings"
)

func TestAnUnansweredCheckIsRepeatedOnceTheStoreIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Deps{Settings: settings.New(controllerclient.Instance{})})
		var job passes.Job
		s.Follow([]passes.Job{job})
		objects := s.tasks[job.Partition].objects
		now := time.Now()
		objects.End(now, objects.Begin(now, 0), inspect.Result{Unchecked: context.DeadlineExceeded})
		for _, isAway := range []bool{true, false} {
			s.followStore(true, isAway)
			if wait := time.Until(objects.Due()); (wait > 0) != isAway {
				t.Errorf("the store is away: %v; got a check in %s, want one at once only after its return", isAway, wait)
			}
		}
	})
}
