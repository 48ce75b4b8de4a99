package copier

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
)

// changes are what the link's partitions ask the controller to store in the metadata: that a partition stops, that it may have missed
// tombstones (mirror.Review), or that its leader epoch must rise above the source's. They are collected, and one request is under way at
// a time. A partition is not fetched while its change is under way.
type changes struct {
	waiting []partitionChange
	busy    bool
}

// partitionChange is one waiting change. It is dropped if its claim is no longer current, which means that the partition has been reset.
type partitionChange struct {
	claim
	action mirror.Action
	change mirror.PartitionChange
}

// change queues a change of a partition for sendChanges.
func (l *link) change(p *partition, action mirror.Action) {
	p.busy = true
	c := mirror.PartitionChange{Number: p.number}
	switch action {
	case mirror.StopPartitions:
		c.Stop = p.stop
	case mirror.Review:
		if p.keysDiffer {
			c.CutOffset = new(int64) // A cut at offset 0 drops the whole log, which is then copied again.
		} else {
			c.Unproven = !p.suspectAt.IsZero()
		}
	default:
		c.SourceEpoch = p.sourceEpoch
	}
	l.changes.waiting = append(l.changes.waiting, partitionChange{claim{p, p.generation}, action, c})
}

// maxChanges keeps a request within the controller's limits.
const maxChanges = 2000

// sendChanges sends the controller the waiting changes that have the same action as the oldest one. The others wait for the next request, since a
// request may name a topic only once.
func (l *link) sendChanges() {
	if l.changes.busy || len(l.changes.waiting) == 0 {
		return
	}
	var (
		sent, later   []partitionChange
		request, cuts []mirror.Change
	)
	index := map[*topic]int{}
	cutIndex := map[*topic]int{}
	for _, c := range l.changes.waiting {
		switch {
		case !c.isCurrent():
		case (len(sent) > 0 && c.action != sent[0].action) || len(sent) == maxChanges:
			later = append(later, c)
		default:
			sent = append(sent, c)
			request = addToRequest(request, index, c.topic, c.action, c.change)
			if c.action != mirror.StopPartitions {
				continue
			}
			l.logger.Warn("a partition stops", "topic", c.topic.here.Name, "partition", c.number, "reason", c.stop.Reason, "detail", c.stop.Detail, "cut", c.cutAt >= 0)
			if c.cutAt >= 0 {
				cuts = addToRequest(cuts, cutIndex, c.topic, mirror.Resync, mirror.PartitionChange{Number: c.number, Partition: mirror.Partition{CutOffset: new(c.cutAt)}})
			}
		}
	}
	l.changes.waiting = later
	l.changes.busy = len(sent) > 0
	if len(sent) == 0 {
		return
	}
	l.start(func(ctx context.Context) func() {
		refusals, err := l.cluster.Change(ctx, request...)
		if err == nil && len(cuts) > 0 {
			l.cut(ctx, cuts)
		}
		return func() {
			l.changes.busy = false
			for _, c := range sent {
				if !c.isCurrent() {
					continue // The image with the change has come first.
				}
				failure := err
				if failure == nil {
					failure = refusals[index[c.topic]]
				}
				c.busy = false
				if failure != nil {
					l.fail(c.partition, fmt.Errorf("the change %s: %w", c.action, failure))
				} else {
					l.pauseUntil(c.partition, l.now.Add(time.Second)) // The image ends this pause.
				}
			}
		}
	})
}

// cut resyncs partitions that have just been stopped. If that fails they stay stopped, for an operator.
func (l *link) cut(ctx context.Context, cuts []mirror.Change) {
	refusals, err := l.cluster.Change(ctx, cuts...)
	err = errors.Join(append(refusals, err)...)
	if err != nil {
		l.logger.Warn("diverged partitions could not be cut", "error", err)
	}
}

// addToRequest adds a partition to its topic's entry of a request. index has the position of each topic's entry.
func addToRequest(request []mirror.Change, index map[*topic]int, t *topic, action mirror.Action, p mirror.PartitionChange) []mirror.Change {
	if _, ok := index[t]; !ok {
		index[t] = len(request)
		request = append(request, mirror.Change{Action: action, Topic: t.here.Name, TopicID: t.here.ID.String(), LinkName: t.state.Link})
	}
	request[index[t]].Partitions = append(request[index[t]].Partitions, p)
	return request
}
