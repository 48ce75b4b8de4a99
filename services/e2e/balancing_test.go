package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
)

func TestNodeJoinsAndLeavesInCI(t *testing.T) {
	slots.Parallel(t)
	const partitions, records = 8, 2500
	// The leaders' traffic outranks their number, and six busy partitions do not divide by four. Here only the number is to count.
	b := testkit.StartBalanced(t, testkit.PlaygroundOptions{Properties: map[string]string{"balancer.min.imbalance.bytes.per.second": "1099511627776"}})
	testkit.CreateTopics(t.Context(), t, b.Adm, partitions, 3, nil, "history")
	for p := range int32(partitions) {
		tiered.Fill(t, b.Bootstrap, "history", p, 0, records)
	}
	l := startLoad(t, b.Playground, "joined", loadOptions{perSecond: 200})

	// The ceiling holds the moves, so that the cluster can be looked at while they run.
	b.Expect("chancery configs set cluster follower.replication.throttled.rate=1", "follower")
	b.AddStorage("")
	b.Await("a move of the history", func(s *testkit.BalancerStatus) bool {
		return slices.ContainsFunc(s.Running, func(m struct{ Topic string }) bool { return m.Topic == "history" })
	})
	l.awaitProgress("the start of the moves")
	b.Expect("chancery topics list --unhealthy", "No topics.")
	b.Expect("chancery diagnose -o name | grep -c under-replicated", "0\n")
	for _, name := range []string{"storage-1", "storage-2", "storage-3"} {
		if n := b.Metric(name, "chancery_storage_under_replicated_partitions"); n != 0 {
			t.Errorf("%s counts %v partitions as under-replicated while they only gain a replica", name, n)
		}
	}
	b.Expect("chancery configs delete cluster follower.replication.throttled.rate", "follower")

	b.AwaitFourth()
	// A node's bytes are those of its last report, which may still include a replica that has just left.
	var bytes int64
	b.Await("replicas, leaders and bytes to be within 10% of even", func(s *testkit.BalancerStatus) bool {
		var replicas, leaders int64
		bytes = 0
		for _, n := range s.Nodes {
			replicas += n.Now.Replicas
			leaders += n.Now.Leaders
			bytes += n.Now.Bytes
		}
		near := func(got, total int64) bool { return max(4*got-total, total-4*got) <= max(total/10, 3) }
		return s.Rests() && !slices.ContainsFunc(s.Nodes, func(n testkit.NodeBalance) bool {
			return !near(n.Now.Replicas, replicas) || !near(n.Now.Leaders, leaders) || !near(n.Now.Bytes, bytes)
		})
	})
	for topic, lists := range b.Placement("history", l.topic) {
		counts := map[int32]int{}
		for _, id := range slices.Concat(lists...) {
			counts[id]++
		}
		if all := slices.Sorted(maps.Values(counts)); len(all) != 4 || all[3]-all[0] > 1 {
			t.Errorf("%s has %v replicas by node, want them even", topic, counts)
		}
	}
	var copied float64
	for id := range 4 {
		copied += b.Metric(fmt.Sprint("storage-", id+1), `chancery_storage_move_bytes_total{direction="in"`)
	}
	if least := float64(bytes) / 4; copied < 0.8*least || copied > 1.2*least {
		t.Errorf("%.0f bytes were copied, want about a node's share of %.0f", copied, least)
	}

	b.Expect("chancery nodes drain 3 4 --execute", "exit status 1")
	b.Expect("chancery nodes drain 4 --throttle 100MiB --execute", "Moved ")
	b.Expect("chancery topics create later -p 8 -r 3 > /dev/null && chancery nodes log-dirs 4 --replicas -t later", "No replicas.")
	b.Stop("storage-4")
	b.Await("node 4 to be unregistered", func(s *testkit.BalancerStatus) bool { return len(s.Nodes) == 3 && s.Rests() })
	b.Placement("history", l.topic)
	b.ExpectNoThrottle("topic history", "topic "+l.topic)
	l.awaitProgress("the drain")
	l.finish(b.Bootstrap)
	for p := range int32(partitions) {
		tiered.ReadFrom(t, b.Bootstrap, "history", p, 0, records)
	}
}

// The topic has the default segment size, and tiering's own schedule is too slow to help: all depends on the roll and the early pass.
func TestTieredHistoryIsNotCopied(t *testing.T) {
	slots.Parallel(t)
	const partitions, records = 4, 4000
	properties := tiered.Properties()
	properties["remote.log.manager.task.interval.ms"] = "600000"
	b := testkit.StartBalanced(t, testkit.PlaygroundOptions{Tiering: 1, Properties: properties})
	testkit.CreateTopics(t.Context(), t, b.Adm, partitions, 3, map[string]*string{"remote.storage.enable": new("true")}, "tiered")
	for p := range int32(partitions) {
		tiered.Fill(t, b.Bootstrap, "tiered", p, 0, records)
	}
	b.AddStorage("")
	b.AwaitFourth()
	var moved []int32
	for p, replicas := range b.Placement("tiered")["tiered"] {
		if slices.Contains(replicas, 4) {
			moved = append(moved, int32(p))
		}
	}
	copied := b.Metric("storage-4", "chancery_storage_replication_bytes_in_total")
	local := float64(len(moved) * records * len(tiered.Value(0)))
	if len(moved) != 3 || copied > 0.05*local {
		t.Fatalf("node 4 has copied %.0f bytes for partitions %v, want three partitions and under 5%% of their %.0f bytes", copied, moved, local)
	}

	// Node 4 alone has to serve the whole history, and to take more.
	b.Expect(fmt.Sprintf("chancery configs set topic tiered min.insync.replicas=1 && chancery nodes reassign tiered:%d=4 --execute", moved[0]), "Moved 1 partition")
	tiered.Fill(t, b.Bootstrap, "tiered", moved[0], records, records+100)
	tiered.ReadFrom(t, b.Bootstrap, "tiered", moved[0], 0, records+100)
}

func TestDeadNodeIsRebuilt(t *testing.T) {
	slots.Parallel(t)
	b := testkit.StartBalanced(t, testkit.PlaygroundOptions{Storage: 4, Zones: 3, Properties: testkit.QuickFencing()})
	l := startLoad(t, b.Playground, "rebuilt", loadOptions{perSecond: 200})
	b.Expect("chancery nodes drain 2", "rack")
	b.Kill("storage-1")
	b.Await("node 1 to be empty", func(s *testkit.BalancerStatus) bool {
		return s.Rests() && s.Nodes[0].State == "dead" && s.Nodes[0].Now.Replicas == 0
	})
	// Node 4 is the other one in its zone.
	for topic, lists := range b.Placement(l.topic, "__consumer_offsets") {
		for p, replicas := range lists {
			if !slices.Equal(slices.Sorted(slices.Values(replicas)), []int32{2, 3, 4}) {
				t.Errorf("%s:%d is on %v, want 2, 3 and 4", topic, p, replicas)
			}
		}
	}
	l.awaitProgress("the rebuild")
	b.Restart("storage-1")
	b.Await("node 1 to be filled again", func(s *testkit.BalancerStatus) bool { return s.Rests() && s.Nodes[0].Now.Replicas > 0 })
	for p, replicas := range b.Placement(l.topic)[l.topic] {
		if !slices.Contains(replicas, 2) || !slices.Contains(replicas, 3) {
			t.Errorf("partition %d is on %v, want one replica in each zone", p, replicas)
		}
	}
	b.ExpectNoThrottle("topic " + l.topic)
	l.finish(b.Bootstrap)
}

func TestAPreviewHasAllItsMoves(t *testing.T) {
	slots.Parallel(t)
	c := testkit.StartBalanced(t, testkit.PlaygroundOptions{})
	c.Expect("chancery topics create wide -p 101 -r 1", "created")
	c.Expect("chancery topics set-replicas wide 2", "101 partitions to move")
}
