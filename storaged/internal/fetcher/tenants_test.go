package fetcher

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/rpc/flows"
)

func TestNothingRemainsOfAnOldBacklog(t *testing.T) {
	s := New(Config{})
	defer s.Close()
	busy := workerID{leader: 1, reserved: true, tenant: "_t1aaaaa-"}
	gone := workerID{leader: 1, reserved: true}
	for _, id := range []workerID{busy, gone, {leader: 1}} {
		s.workers[id] = newWorker(s, id, flows.NewSessions(flows.Rule{}))
	}
	now := time.Now()
	s.backlogAt[tenantAt{busy.tenant, 1}] = now
	s.backlogAt[tenantAt{gone.tenant, 1}] = now.Add(-2 * backlogMemory)

	s.regroupTenants(busy, nil, now)
	if len(s.backlogAt) != 1 || len(s.workers) != 2 || s.workers[gone] != nil {
		t.Errorf("got the backlogs %v and the workers %v, want only the busy tenant's and the shared worker", s.backlogAt, s.workers)
	}
}
