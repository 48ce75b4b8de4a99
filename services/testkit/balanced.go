package testkit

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

	"chancery.example/chancery.git/services/testkit/wait"
)

// Balanced is a playground in the chart's shape whose balancer does not wait long, seen through the commands.
type Balanced struct {
	*Playground
	t     testing.TB
	Shell *Shell
	Adm   *kadm.Client
}

// StartBalanced starts one controller and one coordinator, and a gateway for each zone.
func StartBalanced(t testing.TB, o PlaygroundOptions) *Balanced {
	properties := IgnoringDiskUsage(map[string]string{
		"balancer.interval.ms": "300", "balancer.join.delay.ms": "1500", "balancer.rebuild.delay.ms": "1000", "balancer.min.imbalance.bytes": "1048576",
		"offsets.topic.num.partitions": "4",
	})
	maps.Copy(properties, o.Properties)
	o.Properties = properties
	o.NoNodePorts = true
	o.Gateways = max(1, o.Zones)
	o.Controllers = 1
	o.Coordinators = 1
	p := StartPlayground(t, o)
	return &Balanced{p, t, NewShell(t, p.Bootstrap[0]), AdminOf(t, p.Bootstrap)}
}

// Expect runs a command line, and wants a text in its output.
func (b *Balanced) Expect(line, want string) {
	b.t.Helper()
	if got := b.Shell.Run(line); !strings.Contains(got, want) {
		b.t.Fatalf("%s:\n%swant %q", line, got, want)
	}
}

// BalancerStatus is the part of "balancer status" that tests read.
type BalancerStatus struct {
	Running []struct{ Topic string }
	Planned []plannedMoves
	Nodes   []NodeBalance
}

type plannedMoves struct{ Moves, Waiting int }

// NodeBalance is what a node has now.
type NodeBalance struct {
	ID    int32
	State string
	Now   struct{ Replicas, Leaders, Bytes int64 }
}

// Rests reports whether no move runs or may start, and no node is being filled.
func (s *BalancerStatus) Rests() bool {
	return len(s.Running) == 0 && !slices.ContainsFunc(s.Planned, func(p plannedMoves) bool { return p.Moves > p.Waiting }) &&
		!slices.ContainsFunc(s.Nodes, func(n NodeBalance) bool { return n.State == "filling" })
}

// Await waits until the balancer's status meets a condition.
func (b *Balanced) Await(what string, met func(*BalancerStatus) bool) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), 2*RecoveryTime)
	defer cancel()
	wait.Within(ctx, b.t, what, func() (bool, error) {
		out := b.Shell.Run("chancery balancer status -o json")
		var status BalancerStatus
		if json.Unmarshal([]byte(out), &status) == nil && met(&status) {
			return true, nil
		}
		return false, fmt.Errorf("%s", strings.Join(strings.Fields(out), " "))
	})
}

// AwaitFourth waits until the balancer has given an added fourth node its share.
func (b *Balanced) AwaitFourth() {
	b.t.Helper()
	b.Await("node 4 to have its share", func(s *BalancerStatus) bool { return s.Rests() && len(s.Nodes) == 4 && s.Nodes[3].Now.Replicas > 0 })
}

// Metric sums the series of a process that start with a text.
func (b *Balanced) Metric(process, series string) (sum float64) {
	b.t.Helper()
	text := Metrics(b.t, b.Process(process).Addresses["admin"])
	found := false
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); strings.HasPrefix(line, series) {
			value, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
			sum += value
			found = true
		}
	}
	if !found {
		b.t.Fatalf("%s has no metric %s", process, series)
	}
	return sum
}

// Placement returns the replicas of each partition by topic, once all have three in sync.
func (b *Balanced) Placement(topics ...string) map[string][][]int32 {
	b.t.Helper()
	all := map[string][][]int32{}
	for _, topic := range topics {
		AwaitPartitions(b.t, b.Adm, topic, "three replicas in sync", func(p kadm.PartitionDetail) bool { return len(p.Replicas) == 3 && len(p.ISR) == 3 })
		details, err := b.Adm.ListTopics(b.t.Context(), topic)
		if err != nil {
			b.t.Fatal(err)
		}
		for _, p := range details[topic].Partitions.Sorted() {
			all[topic] = append(all[topic], p.Replicas)
		}
	}
	return all
}

// ExpectNoThrottle wants no throttle left in the configs of the cluster, of its first three nodes and of some topics.
func (b *Balanced) ExpectNoThrottle(topics ...string) {
	b.t.Helper()
	for _, resource := range append([]string{"cluster", "node 1", "node 2", "node 3"}, topics...) {
		if got := b.Shell.Run("chancery configs get " + resource + " -o name"); strings.Contains(got, "throttled") || strings.Contains(got, "exit status") {
			b.t.Errorf("%s: got %s, want no throttle among its configs", resource, got)
		}
	}
}
