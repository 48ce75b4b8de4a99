package node_test

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/storaged/internal/activity"
)

func lagsOf(t *testing.T, m *activity.Monitor) []report.ReplicaLag {
	t.Helper()
	request, _ := json.Marshal(report.Request{Name: string(report.LaggingReplicas)})
	answer, err := m.Sources().Get(t.Context(), &reportv1.Question{Request: request})
	var result report.Result[report.ReplicaLag]
	if err != nil || json.Unmarshal(answer.GetResult(), &result) != nil {
		t.Fatalf("got %s and %v, want a report", answer.GetResult(), err)
	}
	return result.Rows
}

func TestAReplicaWithoutProgressIsReported(t *testing.T) {
	// answers has the leader take a second for each answer, and edits it.
	answers := func(edit func(*storage.FetchPartitionResult)) func(*cluster) {
		return func(c *cluster) {
			c.spy = func(_ *storage.FetchRequest, res *storage.FetchResult) {
				pass(time.Second)
				for i := 0; res != nil && i < len(res.Partitions); i++ {
					edit(&res.Partitions[i])
				}
			}
		}
	}
	refuse := answers(func(p *storage.FetchPartitionResult) { p.Error = errcode.OffsetNotAvailable })
	fetches := 0
	loop := answers(func(p *storage.FetchPartitionResult) {
		fetches++
		if fetches%15 == 0 {
			p.Diverging = storage.EpochEndOffset{}
		}
	})
	for name, test := range map[string]struct {
		// throttle is the side that allows one batch in 17 minutes.
		throttle                   string
		hinder                     func(*cluster)
		down, stalled, truncations bool
	}{
		"slow":                      {hinder: answers(func(*storage.FetchPartitionResult) { pass(20 * time.Second) })},
		"throttled by the leader":   {throttle: "leader"},
		"throttled by the follower": {throttle: "follower"},
		"throttled and refused":     {throttle: "follower", hinder: refuse, stalled: true},
		"throttled and cut off":     {throttle: "leader", hinder: func(c *cluster) { c.cut[2] = true }, stalled: true},
		"kept out of the ISR":       {hinder: func(c *cluster) { c.refuse = errcode.IneligibleReplica }, stalled: true},
		"truncated in a loop":       {hinder: loop, stalled: true, truncations: true},
		"down":                      {down: true, stalled: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 0, map[string]string{
					"replica.fetch.max.bytes": "1000", "leader.replication.throttled.rate": "100", "follower.replication.throttled.rate": "100",
					"replication.quota.window.size.seconds": "100",
				})
				c.monitors = map[int32]*activity.Monitor{}
				for _, id := range []int32{1, 2} {
					c.dirs[id] = t.TempDir()
					c.start(id)
					t.Cleanup(func() { c.stop(id) })
				}
				topic := c.topic("a", 1, 1)
				c.write(topic, 20)
				if test.throttle != "" {
					c.setTopic("a", map[string]string{test.throttle + ".replication.throttled.replicas": "*"})
				}
				if test.hinder != nil {
					c.set(func() { test.hinder(c) })
				}
				if test.down {
					c.stop(2)
					c.fence(2, true)
				}
				change := metarecord.NewPartitionChange(topic, 0)
				change.Replicas = []int32{1, 2}
				change.AddingReplicas = []int32{2}
				c.commit(change)
				pass(4 * time.Minute)

				rows := slices.Concat(lagsOf(t, c.monitors[1]), lagsOf(t, c.monitors[2]))
				stalled := slices.ContainsFunc(rows, func(l report.ReplicaLag) bool { return l.StalledSeconds >= 120 && l.Truncating == test.truncations })
				counted := c.monitors[1].StalledReplicas() + c.monitors[2].StalledReplicas()
				if len(rows) == 0 || stalled != test.stalled || (counted == 1) != test.stalled {
					t.Errorf("got %+v and a count of %d, want a replica with stalled=%v and truncating=%v", rows, counted, test.stalled, test.truncations)
				}
			})
		})
	}
}
