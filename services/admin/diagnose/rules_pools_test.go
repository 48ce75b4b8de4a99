package diagnose

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestOnlyTheRacksOfAPartitionsPoolCount(t *testing.T) {
	for rack, want := range map[string]bool{"a": false, "b": true} {
		f := &facts{
			nodes:  []kafkaadmin.Node{{ID: 1, Rack: "b"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "a"}, {ID: 4, Rack: rack}},
			pools:  []report.Pool{{Nodes: []int32{1}}, {Name: "gold", Nodes: []int32{2, 3, 4}}},
			topics: []kafkaadmin.Topic{{Name: "orders", Partitions: []kafkaadmin.Partition{{Leader: 2, Replicas: []int32{2, 3}, ISR: []int32{2, 3}}}}},
		}
		if got := slices.ContainsFunc(judge(f), func(found Finding) bool { return found.Check == "one-rack" }); got != want {
			t.Errorf("with the pool's third node in rack %s: got a finding %v, want %v", rack, got, want)
		}
	}
}
