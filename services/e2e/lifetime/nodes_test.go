package lifetime

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
)

// maxAddedNodes is for how many a test's playground has ports.
const maxAddedNodes = 3

// rotated returns replicas with another one first.
func rotated(replicas []int32, by int) []int32 {
	by %= len(replicas)
	return slices.Concat(replicas[by:], replicas[:by])
}

// place gives the first partition the replicas that a function derives from its current ones, under a writer.
func (l *life) place(t *topic, n int, derive func([]int32) []int32) {
	s := l.primary
	if l.skips(!s.isWhole()) {
		return
	}
	s.withoutBalancer(func() {
		replicas := derive(s.describe(t).Partitions[0].Replicas)
		l.whileWriting(t, n, true, func() { s.assign(kadm.AlterPartitionAssignmentsReq{s.stored(t): {0: replicas}}) })
	})
}

func (l *life) elect(t *topic, n int) {
	if l.skips(len(l.primary.describe(t).Partitions[0].Replicas) == 1) {
		return
	}
	l.place(t, n, func(replicas []int32) []int32 { return rotated(replicas, 1+n%2) })
}

// reassign replaces one replica by hand.
func (l *life) reassign(t *topic, n int) {
	l.place(t, n, func(replicas []int32) []int32 {
		free := slices.DeleteFunc(l.primary.nodes(), func(node int32) bool { return slices.Contains(replicas, node) })
		if !l.skips(len(free) == 0) {
			replicas[n%len(replicas)] = free[n%len(free)]
		}
		return replicas
	})
}

// drain has the balancer empty a node, and then lets it fill the node again.
func (l *life) drain(t *topic, n int) {
	s := l.primary
	if l.skips(!s.isWhole() || len(s.nodes()) <= 3) {
		return
	}
	s.awaitInSync()
	node := strconv.Itoa(int(s.replica(t, n)))
	l.whileWriting(t, n, true, func() { s.mustRun("nodes", "drain", node, "--allow-fewer-racks", "--execute") })
	s.mustRun("nodes", "undrain", node)
}

// replaceNode adds a node, and removes one of the same zone for good.
func (l *life) replaceNode(t *topic, n int) {
	s := l.primary
	if l.skips(!s.isWhole() || s.addedNodes == maxAddedNodes) {
		return
	}
	s.awaitInSync()
	old := nodeName(s.replica(t, n))
	s.addedNodes++
	s.backup = ""
	s.AddStorage(s.Process(old).Zone)
	l.whileWriting(t, n, true, func() { s.RemoveStorage(l.context(), old) })
}
