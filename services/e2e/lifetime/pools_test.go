package lifetime

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/testkit"
)

// A pooled life has one node in another pool. It is empty, so it is the best place for every new replica, and none may go there.
const otherPool = "other"

// withPool makes some lives pooled. It draws no number, so the other steps stay as they are. A restore numbers its nodes itself.
func (p plan) withPool(seed uint64) plan {
	if (seed%10 == 1 || seed%10 == 3) && !slices.Contains(p[0], recoverable) {
		p[0] = append(p[0], pooled)
	}
	return p
}

// isDead reports whether all of a site's processes are away, as after a failover.
func (s *site) isDead() bool { return len(s.away) == len(s.Processes()) }

// checkOtherPool runs after every step. The disk still shows a replica that has just left.
func (s *site) checkOtherPool() {
	if s.isDead() { // It is checked again when it is back.
		return
	}
	for _, p := range slices.DeleteFunc(s.Processes(), func(p testkit.Process) bool { return p.Pool != otherPool }) {
		for name, t := range s.metadata() {
			for _, partition := range t.Partitions {
				if slices.ContainsFunc(partition.Replicas, func(id int32) bool { return nodeName(id) == p.Name }) {
					s.l.fail(ruleOutsidePool, "%s-%d is on %v in %s", name, partition.Partition, partition.Replicas, s.name)
				}
			}
		}
		entries, err := os.ReadDir(filepath.Join(s.Dir(), p.Name, "data"))
		s.l.must("list the other pool's disk", err)
		for _, e := range entries {
			if e.IsDir() && strings.Contains(e.Name(), "-") {
				s.l.fail(ruleOutsidePool, "%s of %s has %s", p.Name, s.name, e.Name())
			}
		}
	}
}
