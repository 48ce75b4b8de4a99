package planner

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/extensions/balance"
)

func TestWhatKeepsTheReplicaOfAFailedDirectoryAssigned(t *testing.T) {
	for name, x := range map[string]struct {
		lost, isr []int32
		minISR    int
	}{
		"nothing":                {[]int32{3}, []int32{1, 2}, 2},
		"it is only out of sync": {nil, []int32{1, 2}, 2},
		"another is out of sync": {[]int32{3}, []int32{1}, 1},
		"min.insync.replicas":    {[]int32{3}, []int32{1, 2}, 3},
	} {
		c := clusterOf("a", "b", "c")
		topic := c.assign("t", []int32{1, 2, 3})
		topic.MinISR = x.minISR
		topic.Partitions[0].Lost = x.lost
		topic.Partitions[0].ISR = x.isr
		moves := Decide(c, settings(balance.Full), Options{}).Moves
		removed := slices.ContainsFunc(moves, func(m balance.Move) bool { return !slices.Contains(m.To, 3) })
		if want := name == "nothing"; removed != want {
			t.Errorf("%s: got the moves %+v, want a removal: %t", name, moves, want)
		}
	}
}
