package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/rules"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// This file follows the moves that the balancer has started: it measures their progress from the load reports of their targets, and cancels
// those that cannot finish or are no longer needed. Each running move has a mark in the metadata, which tells it from another tool's
// reassignment, and from which a new controller learns of it.

// overflowing is the fill of a target's directory at which its moves are cancelled, unless the high mark is above it.
const overflowing = 0.95

// rateWindow is the time over which a move's rate is averaged, because a slow copy arrives in bursts.
const rateWindow = time.Minute

// running is a move of the balancer, with its progress as the target has reported it.
type running struct {
	move      balance.Move
	startedMs int64
	// source is the directory that gets sizeBytes back when the move has ended.
	source    uuid.UUID
	sizeBytes int64

	// copiedBytes and endOffset are those of the new replica. copiedBytes is -1 for a move that was found in the image, until its first
	// report.
	copiedBytes, endOffset int64
	// bytesPerSec is an average over about measuredFor.
	bytesPerSec float64
	measuredFor time.Duration
	// observed is the time of the last report, progressed that of the last one with a change.
	observed, progressed time.Time
}

func newRunning(now time.Time, image *metadata.Image, k kafka.TopicIDPartition, m balance.Move, startedMs, sizeBytes int64) *running {
	source, _ := m.Source()
	return &running{
		move: m, startedMs: startedMs, source: directoryOf(image.Partition(k.TopicID, k.Partition), source), sizeBytes: sizeBytes,
		observed: now, progressed: now,
	}
}

// observe takes a node's report on its replica of the partition, and updates the progress if that node is the move's target.
func (run *running) observe(at time.Time, node int32, load *controllerv1.ReplicaLoad) {
	if target, _ := run.move.Target(); node != target || !at.After(run.observed) {
		return
	}
	copied := load.GetLocalBytes()
	end := load.GetLogEndOffset()
	if run.move.Dir != nil {
		copied = load.GetFutureBytes()
		end = 0
	}
	if copied != run.copiedBytes || end != run.endOffset {
		run.progressed = at
	}
	// A move that an earlier controller started has copied bytes before the first report.
	if elapsed := at.Sub(run.observed); run.copiedBytes >= 0 {
		run.measuredFor = min(run.measuredFor+elapsed, max(rateWindow, elapsed))
		latest := float64(max(copied-run.copiedBytes, 0)) / elapsed.Seconds()
		run.bytesPerSec += (latest - run.bytesPerSec) * elapsed.Seconds() / run.measuredFor.Seconds()
	}
	run.copiedBytes = copied
	run.endOffset = end
	run.observed = at
}

// stalledFor counts only time that reports cover, so that a move to a node that sends none is never taken for stalled.
func (run *running) stalledFor() time.Duration { return run.observed.Sub(run.progressed) }

// bytesLeft estimates what a move has yet to copy. A new replica usually skips the part that is in the remote tier.
func (r *round) bytesLeft(k kafka.TopicIDPartition, run *running) int64 {
	p := r.partition(k)
	total := p.sizeBytes - p.remoteBytes
	if _, copies := run.move.Target(); !copies {
		return 0
	}
	if run.move.Dir != nil || run.copiedBytes > total { // The target copies everything if the remote tier does not answer.
		total = p.sizeBytes
	}
	return max(total-max(run.copiedBytes, 0), 0)
}

// followMoves forgets the moves whose marks are gone from the image, and adopts those that have a mark but are unknown, as after a
// failover.
func (r *round) followMoves() {
	marks := maps.Collect(metadata.BalancerMoves(r.image))
	for k, run := range r.running {
		if mark := marks[k]; mark != nil && slices.Equal(mark.To, run.move.To) {
			run.startedMs = mark.StartedMs
			continue
		}
		delete(r.running, k)
		if p := r.image.Partition(k.TopicID, k.Partition); p != nil && !slices.Contains(p.Directories, run.source) {
			// The replica has left its directory. Its space shows as free only after its files are deleted and the node has reported again.
			until := r.now.Add(r.settings.FileDeleteDelay).Add(2 * r.settings.Interval)
			r.freeing = append(r.freeing, amount{run.source, run.sizeBytes, until})
			r.partition(k).restsUntil = r.now.Add(r.settings.Cooldown)
		}
	}
	for k, mark := range marks {
		if r.running[k] == nil {
			p := r.image.Partition(k.TopicID, k.Partition)
			r.running[k] = newRunning(r.now, r.image, k, balance.Move{
				Topic: r.image.Topic(k.TopicID).Name, Partition: k.Partition, From: balance.Settled(p.Replicas, p.AddingReplicas), To: mark.To,
				Dir: mark.Dir, Goal: mark.Goal, Urgency: mark.Urgency, Reason: mark.Reason,
			}, mark.StartedMs, 0)
			r.running[k].copiedBytes = -1
		}
	}
}

// inOrder returns the partitions with running moves, the oldest move first.
func (r *round) inOrder() []kafka.TopicIDPartition {
	return slices.SortedFunc(maps.Keys(r.running), func(a, b kafka.TopicIDPartition) int {
		x := r.running[a]
		y := r.running[b]
		return cmp.Or(cmp.Compare(x.startedMs, y.startedMs), cmp.Compare(x.move.Topic, y.move.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

func (r *round) cancellations() (steps []rules.Step) {
	for _, k := range r.inOrder() {
		if why := r.whyCancel(k, r.running[k]); why != "" {
			step := rules.Step{Key: k, Move: r.running[k].move}
			step.Reason = why
			steps = append(steps, step)
		}
	}
	return steps
}

// whyCancel returns why a move should be taken back, or "".
func (r *round) whyCancel(k kafka.TopicIDPartition, run *running) string {
	p := r.image.Partition(k.TopicID, k.Partition)
	id, copies := run.move.Target()
	target := r.planned(id)
	if !copies || target == nil {
		// Removing replicas waits until the others are in sync, which a dead one never is.
		if slices.ContainsFunc(run.move.To, func(id int32) bool { return r.isGone(r.planned(id)) }) {
			return "a replica that would stay is down"
		}
		return ""
	}
	dir := directoryOf(p, id)
	if run.move.Dir != nil {
		dir = run.move.Dir.Directory()
	}
	switch {
	case r.isGone(target):
		return fmt.Sprintf("node %d is down", id)
	case run.move.Dir == nil && !target.Unregistered && target.Pool != metadata.TopicPool(r.image, run.move.Topic):
		return fmt.Sprintf("node %d is not in the topic's pool", id)
	case target.Draining:
		return fmt.Sprintf("node %d is leaving", id)
	case hasLostDirectory(r.image, p, id) || run.move.Dir != nil && !target.Down && !slices.Contains(r.image.Broker(id).Directories, dir):
		return fmt.Sprintf("a log directory of node %d has failed", id)
	case slices.ContainsFunc(target.Dirs, func(d planner.Dir) bool { return d.ID == dir && fill(d) >= max(overflowing, r.settings.DiskHigh) }):
		return fmt.Sprintf("node %d is running out of space", id)
	case run.stalledFor() >= r.settings.StallTimeout:
		return fmt.Sprintf("it has made no progress for %s", r.settings.StallTimeout)
	}
	return r.whyNeedless(k, p, run)
}

// isGone reports whether a node has been down for longer than a restart takes.
func (r *round) isGone(n *planner.Node) bool {
	return n != nil && n.Down && n.For >= min(r.settings.StallTimeout, r.settings.RebuildDelay)
}

// whyNeedless returns why the replica that a move replaces can stay after all, or "". A move that has copied half of its bytes is left to
// finish.
func (r *round) whyNeedless(k kafka.TopicIDPartition, p *metadata.Partition, run *running) string {
	id, _ := run.move.Source()
	source := r.planned(id)
	switch {
	// In the three empty cases the move goes on: the source is still unusable, it is in the wrong pool, or the move may be past its half.
	case source == nil || source.Down || source.Draining || hasLostDirectory(r.image, p, id):
	case source.Pool != metadata.TopicPool(r.image, run.move.Topic):
	case run.copiedBytes < 0 || run.copiedBytes >= r.bytesLeft(k, run):
	case run.move.Goal == balance.Rebuild:
		return fmt.Sprintf("node %d is back", id)
	case run.move.Goal == balance.Drain:
		return fmt.Sprintf("node %d is no longer leaving", id)
	}
	return ""
}
