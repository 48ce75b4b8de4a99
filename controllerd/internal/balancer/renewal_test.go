package balancer_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
)

// withFailedDisk has three nodes, of which the third has lost the disk with all its replicas of a topic, and has another.
func withFailedDisk(t *testing.T, minISR string) *world {
	w := newWorld(t, 1, map[string]string{"min.insync.replicas": minISR}, "a", "b", "c")
	w.create("orders", 30, 3, gib, 0)
	n := w.nodes[3]
	w.stop(3)
	n.dirs[0] = w.newID()
	w.start(3)
	w.beat(3, kmsg.BrokerHeartbeatRequest{})
	return w
}

func TestAHealthyDiskTakesOverFromItsNodesFailedOne(t *testing.T) {
	w := withFailedDisk(t, "2")
	for i := range 60 {
		w.step()
		if i == 4 {
			w.failOver()
		}
		short := 0
		for _, p := range w.partitions {
			if len(p.Replicas)-len(p.AddingReplicas) < 3 {
				short++
			}
		}
		if short > 10 {
			t.Fatalf("%d partitions have had their lost replica removed at once, want at most 10", short)
		}
	}
	for k, p := range w.partitions {
		if !slices.Equal(slices.Sorted(slices.Values(p.ISR)), []int32{1, 2, 3}) {
			t.Fatalf("partition %d: got %+v, want three replicas in sync; the report: %+v", k.Partition, p, w.status)
		}
	}
	for _, s := range w.started {
		if _, copies := s.Target(); copies && s.Goal != balance.Rebuild {
			t.Errorf("got %+v, want every copy to be a rebuild", s)
		}
	}
	w.wantRest()
}

func TestALostReplicaStaysIfWritesNeedIt(t *testing.T) {
	w := withFailedDisk(t, "3")
	w.run(10 * time.Minute)
	for k, p := range w.partitions {
		if len(p.Replicas) != 3 {
			t.Fatalf("partition %d: got the replicas %v, with which two copies would satisfy min.insync.replicas=3", k.Partition, p.Replicas)
		}
	}
}
