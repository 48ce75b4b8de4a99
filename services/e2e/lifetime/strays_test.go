package lifetime

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const topicIDFile = "partition.metadata"

// leftOverReplicas returns an error for a directory that belongs to no replica of its node.
func (s *site) leftOverReplicas() error {
	assigned := map[string]bool{}
	for name, t := range s.metadata() {
		for _, p := range t.Partitions {
			for _, node := range p.Replicas {
				assigned[fmt.Sprint(node, "/", name, "-", p.Partition)] = true
			}
		}
	}
	for _, node := range s.nodes() {
		entries, err := os.ReadDir(s.disk(node))
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.IsDir() && !assigned[fmt.Sprint(node, "/", e.Name())] {
				return fmt.Errorf("%s has %s", nodeName(node), e.Name())
			}
		}
	}
	return nil
}

// deleteUnidentifiedStrays follows the runbook for the replicas that were rebuilt elsewhere while their topic id was damaged. Their
// node cannot match them with the record of that move, so it must keep and report them.
func (s *site) deleteUnidentifiedStrays() {
	for dir, damaged := range s.damagedIDs {
		strays, _ := filepath.Glob(dir + ".*-stray")
		for _, stray := range strays {
			s.l.await(ruleReport, "diagnose to report "+stray, func() error {
				// The node deletes it by itself if the id has survived the damage.
				if data, err := os.ReadFile(filepath.Join(stray, topicIDFile)); err != nil || !bytes.Equal(data, damaged) {
					return nil
				}
				if r := s.run("diagnose", "-o", "json"); !strings.Contains(r.out, filepath.Base(stray)) {
					return fmt.Errorf("it says %s", r.out)
				}
				s.l.excuses.add(excuseStray)
				return os.RemoveAll(stray)
			})
		}
	}
}
