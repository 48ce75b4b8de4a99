package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// createOn creates a topic whose only replica is on one storage node.
func (s *site) createOn(node int32, topic string) {
	s.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{node}}},
	}}
	resp, err := req.RequestWith(s.t.Context(), s.Client)
	if err != nil || resp.Topics[0].ErrorCode != 0 {
		s.t.Fatalf("create %s: got %+v and %v", topic, resp, err)
	}
}

func TestAnOfflinePartitionSpoilsOnlyItsTenant(t *testing.T) {
	const retention = 6 * time.Second
	b := newBucket(t)
	s, _, p := b.replicated(testkit.PlaygroundOptions{Zones: 3, Coordinators: 1, Tiering: 1}, "recovery.points.retention.ms=6000")
	sites, _ := s.tenants(p, "north")
	north := sites[0]
	north.create("orders", 1)
	s.createOn(1, "single")
	s.write("single", "a=1")
	producer := s.NewClient(kgo.TransactionalID("stuck"))
	testkit.Must(t, producer.BeginTransaction())
	testkit.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "single"}).FirstErr())
	s.awaitPoint()

	// The marker of this commit cannot be written.
	p.Stop("storage-1")
	testkit.Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	north.write("orders", "b=2")
	written := time.Now()
	wait.For(t, "the last atomic point to be older than the retention", func() bool {
		return s.state().Newest.Sub(written) > retention+2*interval
	})
	if out := north.run("topics", "restore", "orders", "--as", "copy", "--execute"); strings.Contains(out, "not atomic") {
		t.Errorf("got %s, want a point that is atomic for the other tenant", out)
	}
	north.has("copy", "0:b=2")
	out := s.refuses([]string{"topics", "restore", "single", "--as", "torn", "--execute"}, "not atomic", "--partial", "the newest one that is atomic")
	_, rest, _ := strings.Cut(out, "is atomic is that of ")
	s.run("topics", "restore", "single", "--as", "torn", "--at", strings.Fields(rest)[0])
	if out := s.run("topics", "restore", "single", "--as", "torn", "--partial"); !strings.Contains(out, "not atomic") {
		t.Errorf("got %s, want a warning", out)
	}
	s.run(b.preview("recovery.restore.at=" + s.state().NewestAtomic.Format(time.RFC3339Nano))...)

	s.run("configs", "set", "topic", "single", "recovery.points.exclude=true")
	s.awaitPoint()
}
