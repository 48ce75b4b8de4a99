package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// This file has the steps that ask the cluster about its storage nodes. To remove a node, a run drains it, which moves its replicas to
// other nodes, and unregisters it once it has stopped.
//
// A step waits by looking at the cluster again and again. Each look returns what is remaining, as an amount and a text. The step ends
// when the amount is 0, and fails if the amount does not shrink for too long.

// refusal is the cluster's answer to a change that no waiting would allow.
type refusal struct{ error }

// drain waits until the nodes of a step have no replicas. Whenever it finds that the moves are not under way, it asks for them, so it
// does not matter which run has begun the drain.
func (r *run) drain(ctx context.Context, s plan.Step) error {
	return r.await(ctx, func(ctx context.Context) (left remaining, _ error) {
		err := r.cluster.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) (err error) {
			left, err = advanceDrain(ctx, admin, lists.Map(s.Processes, idOf))
			return err
		})
		if _, isFinal := errors.AsType[refusal](err); err != nil && !isFinal {
			return unknown(err), nil
		}
		return left, err
	})
}

// replicaWeight is what a replica counts in the remaining amount, beside the bytes to copy. It is so large that each moved replica is
// progress, even while the others grow.
const replicaWeight = 1 << 40

// advanceDrain is one look at a drain. It has the balancer mark the nodes as leaving if they lack that mark, or starts the moves itself
// if the balancer is off.
func advanceDrain(ctx context.Context, admin *kafkaadmin.Admin, ids []int32) (remaining, error) {
	all, err := admin.Nodes(ctx)
	if err != nil {
		return remaining{}, err
	}
	nodes := lists.Filter(all, func(n kafkaadmin.Node) bool { return slices.Contains(ids, n.ID) })
	change := balance.Change{By: drainMark, Drain: lists.Map(nodes, func(n kafkaadmin.Node) int32 { return n.ID })}
	replicas := lists.Sum(nodes, func(n kafkaadmin.Node) int64 { return int64(n.Replicas) })
	status, err := admin.Balancer(ctx, nil, 1)
	if err != nil {
		return remaining{}, err
	}
	left := remaining{replicas * replicaWeight, phrase.Count(replicas, "replica") + " left"}
	if status.Mode == balance.Off {
		return left, moveWithoutBalancer(ctx, admin, change)
	}
	// Even an empty node needs the mark, or it could get a new replica before it stops.
	if lacksMark(&status, change) {
		return remaining{left.amount + replicaWeight, left.text}, markAsLeaving(ctx, admin, change)
	}
	if replicas > 0 {
		left.amount += status.BytesToCopy()
		left.text += ", " + phrase.Size(status.BytesToCopy()) + " to copy" + hindrance(&status)
	}
	return left, nil
}

func hindrance(status *balance.Status) string {
	if status.Paused {
		return "; the balancer is paused, so run 'chancery balancer resume'"
	}
	if o, found := lists.Find(status.Obstacles, func(o balance.Obstacle) bool { return o.Lack != balance.Waiting }); found {
		return "; " + o.Text
	}
	return ""
}

func markAsLeaving(ctx context.Context, admin *kafkaadmin.Admin, change balance.Change) error {
	if err := tryDrain(ctx, admin, change); err != nil {
		return err
	}
	_, err := admin.ChangeBalancer(ctx, change)
	return err
}

// tryDrain changes nothing.
func tryDrain(ctx context.Context, admin *kafkaadmin.Admin, change balance.Change) error {
	preview, err := admin.Balancer(ctx, &balance.Preview{Change: change}, 1)
	if err != nil || preview.Refusal == "" {
		return err
	}
	return refusal{fmt.Errorf("%s\nAdd a storage node, or begin the drain yourself with 'chancery nodes drain' and the flags that it needs", preview.Refusal)}
}

// precheckDrain returns the refusal that the drain of some nodes would meet, so that a run does not end halfway. The step finds any other failure.
func (r *run) precheckDrain(ctx context.Context, nodes []plan.Process) error {
	if len(nodes) == 0 {
		return nil
	}
	err := r.cluster.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		status, err := admin.Balancer(ctx, nil, 1)
		change := balance.Change{By: drainMark, Drain: lists.Map(nodes, idOf)}
		if err != nil || status.Mode == balance.Off || !lacksMark(&status, change) {
			return err
		}
		return tryDrain(ctx, admin, change)
	})
	if _, isFinal := errors.AsType[refusal](err); isFinal {
		return fmt.Errorf("the cluster refuses the drain: %w", err)
	}
	return nil
}

func lacksMark(status *balance.Status, change balance.Change) bool {
	return slices.ContainsFunc(status.Nodes, func(n balance.NodeBalance) bool {
		return slices.Contains(change.Drain, n.ID) && n.State != balance.NodeLeaving
	})
}

func moveWithoutBalancer(ctx context.Context, admin *kafkaadmin.Admin, change balance.Change) error {
	running, err := admin.Reassignments(ctx)
	if err != nil || len(running) > 0 || len(change.Drain) == 0 {
		return err
	}
	moves, _, err := admin.PlanChange(ctx, change)
	if err != nil || len(moves) == 0 {
		return err
	}
	return admin.Reassign(ctx, moves)
}

func (r *run) undrain(ctx context.Context, s plan.Step) error {
	return r.request(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		_, err := admin.ChangeBalancer(ctx, balance.Change{By: drainMark, Undrain: lists.Map(s.Processes, idOf)})
		return err
	})
}

func (r *run) giveUp(ctx context.Context, s plan.Step) error {
	return r.request(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		_, err := admin.ChangeBalancer(ctx, balance.Change{GiveUp: []balance.LostDirs{{Node: idOf(s.Processes[0]), All: s.AllDirs}}})
		return err
	})
}

func (r *run) unregister(ctx context.Context, s plan.Step) error {
	id := idOf(s.Processes[0])
	return r.request(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		nodes, err := admin.Nodes(ctx)
		switch node, found := lists.Find(nodes, func(n kafkaadmin.Node) bool { return n.ID == id }); {
		case err != nil || !found:
			return err
		case node.Replicas > 0:
			return fmt.Errorf("node %d has got %s since its drain", id, phrase.Count(node.Replicas, "replica"))
		case !node.Fenced:
			return fmt.Errorf("node %d is still live", id)
		}
		return admin.Unregister(ctx, id)
	})
}

// elect only hastens what the controller does in time, so its failure is no failure of the run.
func (r *run) elect(ctx context.Context, _ plan.Step) error {
	err := r.cluster.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		_, err := admin.ElectLeaders(ctx, false)
		return err
	})
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		fmt.Fprintf(r.Warnings, "      warning: some leaders stay where they are for now: %s\n", first)
	}
	return ctx.Err()
}

// offlineDirs returns the log directories that their nodes run without.
func (c *cluster) offlineDirs(ctx context.Context) []kafkaadmin.LogDir {
	var dirs []kafkaadmin.LogDir
	_ = c.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) (err error) { // The notes say if the cluster does not answer.
		dirs, err = admin.LogDirs(ctx)
		return err
	})
	return lists.Filter(dirs, func(dir kafkaadmin.LogDir) bool { return dir.Error != "" })
}

// lackingDirs names those directories. Such a node is ready, so no step notices.
func (r *run) lackingDirs(ctx context.Context) error {
	var errs []error
	for _, dir := range r.cluster.offlineDirs(ctx) {
		if p, found := lists.Find(r.plan.Survey().Processes, func(p plan.Process) bool { return p.IsNode() && idOf(p) == dir.Node }); found {
			errs = append(errs, fmt.Errorf("%s runs without its directory %s, and 'journalctl -u %s' there says why: mount or replace its disk, and add "+
				"--gone %s; or remove the directory from log.dirs", p, dir.Path, p.Unit(), p.Host))
		}
	}
	return errors.Join(errs...)
}

// request sends requests to the cluster, and repeats them after a failure.
func (r *run) request(ctx context.Context, requests func(context.Context, *kafkaadmin.Admin) error) error {
	return r.insist(ctx, func(ctx context.Context) error { return r.cluster.do(ctx, requests) })
}
