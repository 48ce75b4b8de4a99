package deploy

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// This file has the steps that start, restart and remove processes. A process is stopped only when clients can do without it, and the
// next step begins only when it serves again.
//
// A wait looks at the processes again and again. Each look returns what is remaining, as an amount and a text. The wait ends when the
// amount is 0, and has stalled if the amount does not shrink for Options.Patience.

func (r *run) start(ctx context.Context, s plan.Step) error {
	if err := r.startUnits(ctx, s.Processes); err != nil {
		return err
	}
	return r.awaitProcesses(ctx, s.Processes, true, r.isReady)
}

// startUnits starts or restarts processes. A joined gateway's own unit must end first, and for good, because it would have the same ports.
func (r *run) startUnits(ctx context.Context, processes []plan.Process) error {
	joined := lists.Filter(processes, func(p plan.Process) bool { return p.Joined })
	err := forEach(joined, func(p plan.Process) error {
		return r.change(ctx, p.Host, "systemctl", nil, "disable", "--now", p.OwnUnit())
	})
	if err != nil {
		return err
	}
	return r.onEachMachine(ctx, processes, "start")
}

func (r *run) enable(ctx context.Context, s plan.Step) error {
	return r.onEachMachine(ctx, s.Processes, "systemctl", "enable")
}

func (r *run) awaitOthers(ctx context.Context, s plan.Step) error {
	return r.awaitProcesses(ctx, s.Processes, false, r.isReady)
}

func (r *run) verify(ctx context.Context, s plan.Step) error {
	return r.awaitProcesses(ctx, s.Processes, false, r.isInSync)
}

func (r *run) restart(ctx context.Context, s plan.Step) error {
	if err := r.awaitSpares(ctx, s); err != nil {
		return err
	}
	if gateway, found := lists.Find(s.Processes, plan.Process.IsGateway); found {
		return r.changeGateway(ctx, gateway, func() error { return r.startAndSync(ctx, s.Processes) })
	}
	return r.startAndSync(ctx, s.Processes)
}

// storeCheckTime is how long a new instance of tiering takes to report that the store refuses it, if it cannot say that it still waits.
const storeCheckTime = 3 * time.Second

// startAndSync starts or restarts processes, and waits until they are ready and their replicas are in sync.
func (r *run) startAndSync(ctx context.Context, processes []plan.Process) error {
	r.cluster.disconnect() // A gateway would wait for this connection too.
	if err := r.startUnits(ctx, processes); err != nil {
		return err
	}
	if err := r.awaitProcesses(ctx, processes, true, r.isInSync); err != nil {
		return err
	}
	if processes[0].Service == plan.Tiering && clustersettings.FirstStoreAnswer.IsMissingIn(r.steps.To) {
		return lifecycle.Sleep(ctx, storeCheckTime)
	}
	return nil
}

func (r *run) remove(ctx context.Context, s plan.Step) error {
	p := s.Processes[0]
	if !p.IsController() { // It is no voter any more.
		if err := r.awaitSpares(ctx, s); err != nil {
			return err
		}
	}
	r.cluster.disconnect()
	return r.setAside(ctx, p, p.OwnFiles())
}

// setAside stops a process, and moves its data and the given files out of the way. It deletes no data.
func (r *run) setAside(ctx context.Context, p plan.Process, files []string) error {
	args := append([]string{p.Unit()}, lists.Map(p.Dirs, func(dir string) string { return "dir:" + dir })...)
	args = append(args, lists.Map(files, func(name string) string { return "file:" + name })...)
	places, err := r.askInTurn(ctx, p.Host, []string{"aside"}, nil, args...)
	for _, place := range places {
		r.say("      The data of %s is now in %s.", p, place)
	}
	return err
}

// silencePatience is how long a cluster that does not answer may hold a restart up.
const silencePatience = 30 * time.Second

// awaitSpares waits for each process that a step stops. A node's guard comes last, because what it sees is out of date soonest.
func (r *run) awaitSpares(ctx context.Context, s plan.Step) error {
	for _, p := range slices.Backward(s.Stopped()) {
		if err := r.awaitSpare(ctx, s, p); err != nil {
			return err
		}
	}
	return nil
}

// awaitSpare returns when clients can do without a process, or the operator has accepted this outage. Even then it waits for
// what is still recovering, so that the outage is no larger than it has to be.
func (r *run) awaitSpare(ctx context.Context, s plan.Step, p plan.Process) error {
	var present plan.Outage
	var silentSince time.Time
	err := r.await(ctx, func(ctx context.Context) (remaining, error) {
		now := r.present(ctx, p)
		var least plan.Outage
		present, least = r.steps.Cost(s, p, now)
		switch {
		case now.Cluster != nil || !p.IsNode():
			silentSince = time.Time{}
		case silentSince.IsZero():
			silentSince = time.Now()
		case time.Since(silentSince) > silencePatience:
			return remaining{}, nil
		}
		return remaining{int64(max(0, present.Size-least.Size)), present.Text}, nil
	})
	switch _, isStalled := errors.AsType[stalled](err); {
	case err != nil && !isStalled, present.Size == 0:
		return err
	case !r.AcceptOutage:
		return fmt.Errorf("%s. Repair that, or add --accept-outage", present.Text)
	case !r.steps.Accepts(p, present):
		return fmt.Errorf("%s. That was not so before the first step, so it is not accepted: repair it, or run the command again", present.Text)
	}
	fmt.Fprintf(r.Warnings, "      warning: %s\n", present.Text)
	return nil
}

func (r *run) present(ctx context.Context, p plan.Process) plan.Present {
	peers := r.steps.Peers(p.Service)
	now := plan.Present{Health: r.cluster.healthOf(ctx, peers), CutOff: r.cutOff(ctx, p.Service, peers)}
	if p.IsNode() || p.IsController() {
		var err error
		now.Cluster, err = r.cluster.facts(ctx, r.Version)
		if err != nil {
			now.Silence = err.Error()
		}
	}
	return now
}

// condition returns what remains until a process is in some state. The amount is 0 once it is.
type condition func(context.Context, plan.Process) remaining

// notReady outweighs any number of bytes to copy, so that becoming ready is progress. The sum for a thousand processes still fits.
const notReady = 1 << 52

func (r *run) isReady(ctx context.Context, p plan.Process) remaining {
	if health, text := r.cluster.probe(ctx, p, readyPage); health != plan.Ready {
		return remaining{notReady, text}
	}
	return remaining{}
}

// isInSync is the condition that a process is ready, and a storage node also in sync. For a node that is catching up, the amount is the
// bytes that it lacks, so that a long copy counts as progress. It is at least 1 until the node itself says that it is in sync.
func (r *run) isInSync(ctx context.Context, p plan.Process) remaining {
	health, text := r.cluster.probe(ctx, p, inSyncPage)
	if health == plan.Ready {
		return remaining{}
	}
	if !p.IsNode() || r.isReady(ctx, p).amount > 0 {
		return remaining{notReady, text}
	}
	behind, err := r.bytesBehind(ctx, p)
	if err != nil {
		return remaining{notReady - 1, text}
	}
	return remaining{behind + 1, fmt.Sprintf("%s, about %s behind", text, phrase.Size(behind))}
}

// bytesBehind compares a node's replicas with the largest of each partition.
func (r *run) bytesBehind(ctx context.Context, node plan.Process) (behind int64, err error) {
	err = r.cluster.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		dirs, err := admin.LogDirs(ctx)
		if len(dirs) == 0 { // With a dead node, there is an error beside the others' directories.
			return err
		}
		byPartition := lists.Group(kafkaadmin.ReplicasOf(dirs), func(replica kafkaadmin.Replica) kafkaadmin.TopicPartition { return replica.TopicPartition })
		for _, replicas := range byPartition {
			own, found := lists.Find(replicas, func(replica kafkaadmin.Replica) bool { return int(replica.Node) == node.ID })
			var gap int64
			for _, replica := range replicas {
				gap = max(gap, replica.SizeBytes-own.SizeBytes)
			}
			if found {
				behind += gap
			}
		}
		return nil
	})
	return behind, err
}

// awaitProcesses waits until a condition holds for all processes. It fails with the log of a process that stalls, or with justStarted,
// of one that has exited.
func (r *run) awaitProcesses(ctx context.Context, pending []plan.Process, justStarted bool, done condition) error {
	err := r.await(ctx, func(ctx context.Context) (all remaining, _ error) {
		var still []plan.Process
		for _, p := range pending {
			if left := done(ctx, p); left.amount > 0 {
				if len(still) == 0 {
					all.text = fmt.Sprintf("%s: %s", p, left.text)
				}
				all.amount += left.amount
				still = append(still, p)
			}
		}
		pending = still
		if !justStarted {
			return all, nil
		}
		return all, forEach(pending, func(p plan.Process) error {
			if log := r.logOf(ctx, p, "exited"); log != "" {
				return fmt.Errorf("%s has exited.%s", p, log)
			}
			return nil
		})
	})
	if _, isStalled := errors.AsType[stalled](err); isStalled {
		return fmt.Errorf("%w%s", err, r.logOf(ctx, pending[0], "always"))
	}
	return err
}

// logOf is empty unless scripts/failure.sh has printed the log.
func (r *run) logOf(ctx context.Context, p plan.Process, when string) string {
	lines, err := r.ask(ctx, p.Host, []string{"failure"}, nil, p.Unit(), when)
	if err != nil || len(lines) == 0 { // The wait ends by itself if the machine stays away.
		return ""
	}
	log, _ := base64.StdEncoding.DecodeString(lines[0])
	indented := strings.ReplaceAll(strings.TrimSpace(string(log)), "\n", "\n  ")
	return fmt.Sprintf("\nThe end of its log, from 'journalctl -u %s' on %s:\n  %s", p.Unit(), p.Host, indented)
}
