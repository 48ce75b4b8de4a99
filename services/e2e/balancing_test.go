package e2e_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// balanced is a playground in the chart's shape whose balancer does not wait long, seen through the commands.
type balanced struct {
	*testkit.Playground
	t     testing.TB
	shell *testkit.Shell
	adm   *kadm.Client
}

func startBalanced(t testing.TB, o testkit.PlaygroundOptions) *balanced {
	properties := testkit.IgnoringDiskUsage(map[string]string{
		"balancer.interval.ms": "300", "balancer.join.delay.ms": "1500", "balancer.rebuild.delay.ms": "1000", "balancer.min.imbalance.bytes": "1048576",
		"offsets.topic.num.partitions": "4",
	})
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	o.NoNodePorts = true
	o.Gateways = max(1, o.Zones)
	o.Controllers = 1
	o.Coordinators = 1
	p := testkit.StartPlayground(t, o)
	return &balanced{p, t, testkit.NewShell(t, p.Bootstrap[0]), admin(t, p.Bootstrap)}
}

func (b *balanced) expect(line, want string) {
	b.t.Helper()
	if got := b.shell.Run(line); !strings.Contains(got, want) {
		b.t.Fatalf("%s:\n%swant %q", line, got, want)
	}
}

type balancerStatus struct {
	Running []struct{ Topic string }
	Planned []plannedMoves
	Nodes   []nodeBalance
}

type plannedMoves struct{ Moves, Waiting int }

type nodeBalance struct {
	ID    int32
	State string
	Now   struct{ Replicas, Leaders, Bytes int64 }
}

func (s *balancerStatus) rests() bool {
	return len(s.Running) == 0 && !slices.ContainsFunc(s.Planned, func(p plannedMoves) bool { return p.Moves > p.Waiting }) &&
		!slices.ContainsFunc(s.Nodes, func(n nodeBalance) bool { return n.State == "filling" })
}

func (b *balanced) await(what string, met func(*balancerStatus) bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*recoveryTime)
	defer cancel()
	wait.Within(ctx, b.t, what, func() (bool, error) {
		out := b.shell.Run("chancery balancer status -o json")
		var status balancerStatus
		if json.Unmarshal([]byte(out), &status) == nil && met(&status) {
			return true, nil
		}
		return false, fmt.Errorf("%s", strings.Join(strings.Fields(out), " "))
	})
}

func (b *balanced) awaitFourth() {
	b.t.Helper()
	b.await("node 4 to have its share", func(s *balancerStatus) bool { return s.rests() && len(s.Nodes) == 4 && s.Nodes[3].Now.Replicas > 0 })
}

// metric sums the series of a process that start with a text.
func (b *balanced) metric(process, series string) (sum float64) {
	b.t.Helper()
	text := testkit.Metrics(b.t, b.Process(process).Addresses["admin"])
	found := false
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); strings.HasPrefix(line, series) {
			value, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
			sum = sum + value
			found = true
		}
	}
	if !found {
		b.t.Fatalf("%s has no metric %s", process, series)
	}
	return sum
}

// placement returns the replicas of each partition by topic, once all have three in sync.
func (b *balanced) placement(topics ...string) map[string][][]int32 {
	b.t.Helper()
	all := map[string][][]int32{}
	for _, topic := range topics {
		awaitPartitions(b.t, b.adm, topic, "three replicas in sync", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 3 && len(p.ISR) == 3 })
		details, err := b.adm.ListTopics(b.t.Context(), topic)
		if err != nil {
			b.t.Fatal(err)
		}
		for _, p := range details[topic].Partitions.Sorted() {
			all[topic] = append(all[topic], p.Replicas)
		}
	}
	return all
}

func (b *balanced) expectNoThrottle(topics ...string) {
	b.t.Helper()
	for _, resource := range append([]string{"cluster", "node 1", "node 2", "node 3"}, topics...) {
		if got := b.shell.Run("chancery configs get " + resource + " -o name"); strings.Contains(got, "throttled") || strings.Contains(got, "exit status") {
			b.t.Errorf("%s: got %s, want no throttle among its configs", resource, got)
		}
	}
}

func TestNodeJoinsAndLeaves(t *testing.T) {
	slots.Parallel(t)
	const partitions, records = 8, 2500
	// The leaders' traffic outranks their number, and six busy partitions do not divide by four. Here only the number is to count.
	b := startBalanced(t, testkit.PlaygroundOptions{Properties: map[string]string{"balancer.min.imbalance.bytes.per.second": "1099511627776"}})
	createTopics(t.Context(), t, b.adm, partitions, 3, nil, "history")
	for p := range int32(partitions) {
		fill(t, b.Bootstrap, "history", p, 0, records)
	}
	l := startLoad(t, b.Playground, "joined", loadOptions{perSecond: 200})

	// The ceiling holds the moves, so that the cluster can be looked at while they run.
	b.expect("chancery configs set cluster follower.replication.throttled.rate=1", "follower")
	b.AddStorage("")
	b.await("a move of the history", func(s *balancerStatus) bool {
		return slices.ContainsFunc(s.Running, func(m struct{ Topic string }) bool { return m.Topic == "history" })
	})
	l.awaitProgress("the start of the moves")
	b.expect("chancery topics list --unhealthy", "No topics.")
	b.expect("chancery diagnose -o name | grep -c under-replicated", "0\n")
	for _, name := range []string{"storage-1", "storage-2", "storage-3"} {
		if n := b.metric(name, "chancery_storage_under_replicated_partitions"); n != 0 {
			t.Errorf("%s counts %v partitions as under-replicated while they only gain a replica", name, n)
		}
	}
	b.expect("chancery configs delete cluster follower.replication.throttled.rate", "follower")

	b.awaitFourth()
	// A node's bytes are those of its last report, which may still include a replica that has just left.
	var bytes int64
	b.await("replicas, leaders and bytes to be within 10% of even", func(s *balancerStatus) bool {
		var replicas, leaders int64
		bytes = 0
		for _, n := range s.Nodes {
			replicas = replicas + n.Now.Replicas
			leaders = leaders + n.Now.Leaders
			bytes = bytes + n.Now.Bytes
		}
		near := func(got, total int64) bool { return max(4*got-total, total-4*got) <= max(total/10, 3) }
		return s.rests() && !slices.ContainsFunc(s.Nodes, func(n nodeBalance) bool {
			return !near(n.Now.Replicas, replicas) || !near(n.Now.Leaders, leaders) || !near(n.Now.Bytes, bytes)
		})
	})
	for topic, lists := range b.placement("history", l.topic) {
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
		copied += b.metric(fmt.Sprint("storage-", id+1), `chancery_storage_move_bytes_total{direction="in"`)
	}
	if least := float64(bytes) / 4; copied < 0.8*least || copied > 1.2*least {
		t.Errorf("%.0f bytes were copied, want about a node's share of %.0f", copied, least)
	}

	b.expect("chancery nodes drain 3 4 --execute", "exit status 1")
	b.expect("chancery nodes drain 4 --throttle 100MiB --execute", "Moved ")
	b.expect("chancery topics create later -p 8 -r 3 > /dev/null && chancery nodes log-dirs 4 --replicas -t later", "No replicas.")
	b.Stop("storage-4")
	b.await("node 4 to be unregistered", func(s *balancerStatus) bool { return len(s.Nodes) == 3 && s.rests() })
	b.placement("history", l.topic)
	b.expectNoThrottle("topic history", "topic "+l.topic)
	l.awaitProgress("the drain")
	l.finish(b.Bootstrap)
	for p := range int32(partitions) {
		readFrom(t, b.Bootstrap, "history", p, 0, records)
	}
}

// The topic has the default segment size, and tiering's own schedule is too slow to help: all depends on the roll and the early pass.
func TestTieredHistoryIsNotCopied(t *testing.T) {
	slots.Parallel(t)
	const partitions, records = 4, 4000
	properties := maps.Clone(tieringOn)
	properties["remote.log.manager.task.interval.ms"] = "600000"
	b := startBalanced(t, testkit.PlaygroundOptions{Tiering: 1, Properties: properties})
	createTopics(t.Context(), t, b.adm, partitions, 3, map[string]*string{"remote.storage.enable": set("true")}, "tiered")
	for p := range int32(partitions) {
		fill(t, b.Bootstrap, "tiered", p, 0, records)
	}
	b.AddStorage("")
	b.awaitFourth()
	var moved []int32
	for p, replicas := range b.placement("tiered")["tiered"] {
		if slices.Contains(replicas, 4) {
			moved = append(moved, int32(p))
		}
	}
	copied := b.metric("storage-4", "chancery_storage_replication_bytes_in_total")
	local := float64(len(moved) * records * len(tieredValue(0)))
	if len(moved) != 3 || copied > 0.05*local {
		t.Fatalf("node 4 has copied %.0f bytes for partitions %v, want three partitions and under 5%% of their %.0f bytes", copied, moved, local)
	}

	// Node 4 alone has to serve the whole history, and to take more.
	b.expect(fmt.Sprintf("chancery configs set topic tiered min.insync.replicas=1 && chancery nodes reassign tiered:%d=4 --execute", moved[0]), "Moved 1 partition")
	fill(t, b.Bootstrap, "tiered", moved[0], records, records+100)
	readFrom(t, b.Bootstrap, "tiered", moved[0], 0, records+100)
}

func TestDeadNodeIsRebuilt(t *testing.T) {
	slots.Parallel(t)
	b := startBalanced(t, testkit.PlaygroundOptions{Storage: 4, Zones: 3, Properties: quickFencing})
	l := startLoad(t, b.Playground, "rebuilt", loadOptions{perSecond: 200})
	b.expect("chancery nodes drain 2", "rack")
	b.Kill("storage-1")
	b.await("node 1 to be empty", func(s *balancerStatus) bool {
		return s.rests() && s.Nodes[0].State == "dead" && s.Nodes[0].Now.Replicas == 0
	})
	// Node 4 is the other one in its zone.
	for topic, lists := range b.placement(l.topic, "__consumer_offsets") {
		for p, replicas := range lists {
			if !slices.Equal(slices.Sorted(slices.Values(replicas)), []int32{2, 3, 4}) {
				t.Errorf("%s:%d is on %v, want 2, 3 and 4", topic, p, replicas)
			}
		}
	}
	l.awaitProgress("the rebuild")
	b.Restart("storage-1")
	b.await("node 1 to be filled again", func(s *balancerStatus) bool { return s.rests() && s.Nodes[0].Now.Replicas > 0 })
	for p, replicas := range b.placement(l.topic)[l.topic] {
		if !slices.Contains(replicas, 2) || !slices.Contains(replicas, 3) {
			t.Errorf("partition %d is on %v, want one replica in each zone", p, replicas)
		}
	}
	b.expectNoThrottle("topic " + l.topic)
	l.finish(b.Bootstrap)
}

func TestAPreviewHasAllItsMoves(t *testing.T) {
	slots.Parallel(t)
	c := startBalanced(t, testkit.PlaygroundOptions{})
	c.expect("chancery topics create wide -p 101 -r 1", "created")
	c.expect("chancery topics set-replicas wide 2", "101 partitions to move")
}
