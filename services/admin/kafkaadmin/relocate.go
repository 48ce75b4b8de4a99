package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// Relocation is the move of a replica between the log directories of its node.
type Relocation struct {
	TopicPartition
	Node      int32  `json:"node"`
	From      string `json:"from"`
	To        string `json:"to"`
	BytesLeft int64  `json:"bytes_left"`
	// Running is set while the node has a copy under way, to whichever directory.
	Running bool `json:"running"`
}

// Relocations returns what has to move so that a node's selected replicas are in one directory. Without selections, these are all
// in the directory from; otherwise that is optional.
func (a *Admin) Relocations(ctx context.Context, node int32, from, to string, selections ...Selection) (moves []Relocation, err error) {
	if err := a.checkResource(ctx, Resource{NodeResource, fmt.Sprint(node)}); err != nil {
		return nil, err
	}
	dirs, err := a.logDirsOf(ctx, node, nil)
	if err != nil {
		return nil, err
	}
	var paths []string
	var replicas []Replica
	copies := map[TopicPartition]Replica{}
	for _, d := range dirs {
		paths = append(paths, d.Path)
		for _, r := range d.Replicas {
			if r.Future {
				copies[r.key()] = r
			} else if len(selections) == 0 || slices.ContainsFunc(selections, r.selectedBy) {
				replicas = append(replicas, r)
			}
		}
		if (d.Path == from || d.Path == to) && d.Error != "" || d.Path == to && d.Cordoned {
			return nil, fmt.Errorf("the directory %s cannot be used: %s", d.Path, cmp.Or(d.Error, "it is cordoned"))
		}
	}
	for _, path := range []string{to, cmp.Or(from, to)} {
		if !slices.Contains(paths, path) {
			return nil, fmt.Errorf("node %d has no log directory %q: expected one of %s", node, path, strings.Join(paths, ", "))
		}
	}
	held := setOf(replicas)
	for _, s := range selections {
		if missing := without(s.Partitions, sortedKeys(held[s.Topic])); len(missing) > 0 {
			return nil, fmt.Errorf("node %d has no replica of %s:%d", node, s.Topic, missing[0])
		}
	}
	for _, r := range sortByPartition(replicas) {
		// Asking for a replica's own directory ends a move to another one.
		if copied, running := copies[r.key()]; cmp.Or(from, r.Path) == r.Path && r.Path != to {
			moves = append(moves, Relocation{r.key(), node, r.Path, to, max(0, r.SizeBytes-copied.SizeBytes), running})
		} else if running && r.Path == to {
			moves = append(moves, Relocation{r.key(), node, copied.Path, to, 0, true})
		}
	}
	return moves, nil
}

// Relocate starts moves that have one node.
func (a *Admin) Relocate(ctx context.Context, moves []Relocation) error {
	results, err := a.kadm.AlterBrokerReplicaLogDirs(ctx, moves[0].Node, kadm.AlterReplicaLogDirsReq{moves[0].To: setOf(moves)})
	errs := []error{a.explainHidden(ctx, withMessage(err, ""))}
	for _, r := range results.Sorted() {
		errs = append(errs, TopicPartition{r.Topic, r.Partition}.wrap(withMessage(r.Err, "")))
	}
	return errors.Join(errs...)
}
