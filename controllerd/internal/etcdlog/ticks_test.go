package etcdlog

import (
	"reflect"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/wait"
)

// lastTick is when Raft last ticked, which etcd keeps to itself.
func lastTick(m *Member) time.Time {
	node := reflect.ValueOf(m.etcd.Server).Elem().FieldByName("r")
	mu := (*sync.RWMutex)(node.FieldByName("tickMu").UnsafePointer())
	mu.RLock()
	defer mu.RUnlock()
	return *(*time.Time)(node.FieldByName("latestTickTs").Addr().UnsafePointer())
}

// TestOnlyMemberTicksOnlyWithOthers also fails if a new version of etcd has moved its ticker.
func TestOnlyMemberTicksOnlyWithOthers(t *testing.T) {
	addresses := freeAddresses(t, 2)
	m := startMember(t, Config{ID: 1, Dir: t.TempDir(), Voters: []Voter{{ID: 1, Address: addresses[0]}}, Election: aloneElection})
	awaitLeader(t, m, true)
	ticks, reference := map[time.Time]bool{}, time.NewTicker(aloneElection/ticksPerElection)
	defer reference.Stop()
	for range 30 {
		<-reference.C
		ticks[lastTick(m)] = true
	}
	if len(ticks) > 2 { // the last one before the election, and one that was under way
		t.Errorf("got %d ticks in the time of 30, want none after the election", len(ticks))
	}

	if _, err := m.client.MemberAddAsLearner(t.Context(), []string{"http://" + addresses[1]}); err != nil {
		t.Fatal(err)
	}
	clear(ticks)
	wait.For(t, "heartbeats for the new member", func() bool {
		ticks[lastTick(m)] = true
		return len(ticks) > 3
	})
}
