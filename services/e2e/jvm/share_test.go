//go:build jvm

package jvm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestShareConsumers runs Java's share consumer in both acknowledgement modes, and then kills a process of each service under it.
func TestShareConsumers(t *testing.T) {
	k := installTools(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Properties: map[string]string{
		"share.coordinator.state.topic.num.partitions": "4", "offsets.topic.num.partitions": "4",
	}})
	makeTopic(t, p.Bootstrap[0], "jobs", 3, 3, nil)
	send := func(values ...string) {
		var records []*kgo.Record
		for i := range 30 * len(values) {
			records = append(records, &kgo.Record{Topic: "jobs", Value: []byte(values[i%len(values)])})
		}
		produceAll(t, p.Bootstrap[0], records, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	}
	adm := admin(t, p.Bootstrap[0])
	workers := map[string]*program{}
	for _, mode := range []string{"implicit", "explicit"} {
		workers[mode] = k.start(t, "Worker", strings.Join(p.Bootstrap, ","), "jobs", mode, mode)
	}
	drained := func(when string) {
		wait.For(t, "both groups to have no lag "+when, func() bool {
			// An admin client of franz-go keeps dialing a dead gateway until it loads metadata.
			if _, err := adm.Metadata(t.Context()); err != nil {
				return false
			}
			groups, _ := adm.DescribeShareGroupOffsets(t.Context(), "implicit", "explicit")
			partitions := 0
			for _, g := range groups {
				for _, o := range g.Offsets["jobs"] {
					if o.Err == nil && o.Lag == 0 {
						partitions++
					}
				}
			}
			return partitions == 6
		})
	}
	drained("at the start")
	send("ACCEPT", "RELEASE", "REJECT", "RENEW")
	drained("without faults")
	for mode, want := range map[string]string{"implicit": "[120 0 30]", "explicit": "[180 30 60]"} {
		w := workers[mode]
		if got := fmt.Sprint([]int{w.count(`^record `), w.count(`RELEASE 2$`), w.count(`RENEW 1$`)}); got != want {
			t.Errorf("%s: all records, redelivered ones, and ones to renew: %s, want %s", mode, got, want)
		}
	}
	for _, name := range []string{"gateway-2", "coordinator-1", "storage-2"} {
		send("ACCEPT", "RELEASE")
		p.Kill(name)
		send("ACCEPT")
		drained("after the kill of " + name)
	}
}
