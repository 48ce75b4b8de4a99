package points

import (
	"fmt"
	"maps"
	"slices"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// A step ends after stepBytes or stepRanges. That bounds the messages, and what is lost with an instance that dies.
	stepBytes  = 128 << 20
	stepRanges = 3000
)

// cut is the ends of all logs. If nothing in it has a doubt, each transaction is committed in all its partitions or in none, no
// group is ahead of its input or its output, and each record has its schema.
type cut struct {
	id ID
	// topics are sorted by name, and so by tenant.
	topics []cutTopic
	// doubts are those that do not belong to one log.
	doubts []doubt
}

// cutTopic is a topic as a cut has found it. The Topic has neither times nor logs.
type cutTopic struct {
	Topic
	rules rules
	logs  []cutLog
}

// draft is a point between its cut and its manifest. It hands the copying out in steps, and takes their results. It does no IO, and
// is not safe for concurrent use.
type draft struct {
	cut    *cut
	parent *Point
	// tasks has those of each topic, by partition.
	tasks map[uuid.UUID][]*task
	// queues has the tasks with work left, by the storage node to read from.
	queues map[int32][]*task
}

// newDraft plans a point. copied has the logs to go on from: it is the parent, or the checkpoint of an interrupted attempt.
func newDraft(c *cut, parent, copied *Point, u upkeep) *draft {
	d := &draft{cut: c, parent: parent, tasks: map[uuid.UUID][]*task{}, queues: map[int32][]*task{}}
	var all []*task
	for _, topic := range c.topics {
		for number, at := range topic.logs {
			stored := copied.log(topic.Name, topic.ID, number)
			// The store has lost one of the log's packs, so the log is copied from its beginning.
			if anyIn(stored.Pieces, u.missing) {
				stored = Log{}
			}
			t := plan(c.id, stored, at, topic.rules)
			t.partition = partition{topic.Name, topic.ID, int32(number)}
			d.tasks[topic.ID] = append(d.tasks[topic.ID], t)
			all = append(all, t)
		}
	}
	u.schedule(all)
	for _, t := range all {
		if t.hasWork() {
			d.queues[t.at.node] = append(d.queues[t.at.node], t)
		}
	}
	return d
}

// nodes returns the storage nodes from which there is something to copy.
func (d *draft) nodes() []int32 { return slices.Sorted(maps.Keys(d.queues)) }

// nextStep returns what to copy from a node now; nil for nothing. Its response must be applied before that node's next step.
func (d *draft) nextStep(node int32) *tieringv1.PackRequest {
	queue := d.queues[node]
	if len(queue) == 0 {
		return nil
	}
	req := &tieringv1.PackRequest{Point: int64(d.cut.id), Node: node, MaxBytes: stepBytes}
	for _, t := range queue[:min(len(queue), stepRanges)] {
		req.Ranges = append(req.Ranges, t.next())
	}
	return req
}

// apply takes the results of a step. now is shifted as the ids are.
func (d *draft) apply(req *tieringv1.PackRequest, resp *tieringv1.PackResponse, now time.Time) error {
	if len(resp.GetRanges()) != len(req.GetRanges()) {
		return fmt.Errorf("a tiering instance has answered for %d of %d partitions", len(resp.GetRanges()), len(req.GetRanges()))
	}
	queue := d.queues[req.GetNode()]
	keys := map[string]string{} // All pieces of a pack share one string, which is larger than a piece.
	for i, result := range resp.GetRanges() {
		var pieces []Piece
		for _, p := range result.GetPieces() {
			if keys[p.GetKey()] == "" {
				keys[p.GetKey()] = p.GetKey()
			}
			pieces = append(pieces, Piece{
				Key: keys[p.GetKey()], Position: p.GetPosition(), Bytes: p.GetSizeBytes(), CRC32C: p.GetCrc32C(), Next: p.GetNextOffset(),
			})
		}
		queue[i].apply(result, pieces, ID(now.UnixMilli()))
	}

	// New records go first, because a hold that is lost would cost the point its atomicity.
	var behind, again []*task
	for _, t := range queue {
		if t.isBehind() {
			behind = append(behind, t)
		} else if t.hasWork() {
			again = append(again, t)
		}
	}
	d.queues[req.GetNode()] = slices.Concat(behind, again)
	return nil
}

// progress reports how far the copying has come: the bytes stored since the parent point, and the share of the new offsets that they
// cover.
func (d *draft) progress() *report.PointProgress {
	out := new(report.PointProgress)
	var done, left float64
	for _, tasks := range d.tasks {
		for _, t := range tasks {
			l := &t.log
			first := len(l.Pieces)
			for first > 0 && writtenBy(l.Pieces[first-1]) > d.parent.ID {
				first--
			}
			out.Bytes += bytesOf(l.Pieces[first:])
			done += float64(l.offsetOf(len(l.Pieces)) - l.offsetOf(first))
			if t.isBehind() {
				out.PartitionsLeft++
				left += float64(t.at.GetHighWatermark() - l.End)
			}
		}
	}
	out.Percent = 100
	if left > 0 {
		out.Percent = int(100 * done / (done + left))
	}
	return out
}

// begin returns the point without its topics.
func (d *draft) begin(now time.Time) *Point {
	return &Point{ID: d.cut.id, Parent: d.parent.ID, Time: now.UTC().Truncate(time.Millisecond), RestoreEpoch: d.parent.RestoreEpoch}
}

// describe returns a topic of the cut for a point, without its logs.
func (d *draft) describe(topic cutTopic, p *Point) Topic {
	t := topic.Topic
	t.From = p.Time
	if before := d.parent.topic(t.Name); before != nil && before.ID == t.ID && !before.Restoring {
		t.From = earlier(before.From, p.Time)
	}
	t.Logs = make([]Log, len(topic.logs))
	return t
}

// checkpoint returns all that has been copied so far. Another draft can go on from that, but it cannot be restored.
func (d *draft) checkpoint(now time.Time) *Point {
	p := d.begin(now)
	p.Deleted = d.parent.Deleted
	for _, topic := range d.cut.topics {
		out := d.describe(topic, p)
		for number, t := range d.tasks[topic.ID] {
			out.Logs[number] = t.log
		}
		p.Topics = append(p.Topics, out)
	}
	return p
}

// finish returns the point once no node has a step left. exists reports whether the cluster still has a topic, and oldest is the
// Time of the oldest point in the store.
func (d *draft) finish(now time.Time, exists func(uuid.UUID) bool, oldest time.Time) *Point {
	p := d.begin(now)
	var doubts []doubt
	for _, topic := range d.cut.topics {
		out := d.describe(topic, p)
		whole := true
		for number, t := range d.tasks[topic.ID] {
			out.Logs[number] = t.outcome(d.parent.log(topic.Name, topic.ID, number))
			if t.failed {
				whole = false
			}
			if t.doubt != "" && !topic.rules.excluded {
				doubts = append(doubts, doubt{topic.Name, fmt.Sprintf("%s: %s", t.partition, t.doubt)})
			}
		}
		// A deleted topic is restored from the last point that has it, which must not be one that its deletion has cut short.
		if whole || exists(topic.ID) {
			p.Topics = append(p.Topics, out)
		}
	}
	p.Deleted = deletedTopics(d.parent, p, oldest)
	p.judge(d.parent, slices.Concat(doubts, d.cut.doubts))
	return p
}

// deletedTopics returns the topics that p lacks, but that can still be restored from an earlier point. oldest is the Time of the oldest
// point in the store. A topic whose last point is older is forgotten.
func deletedTopics(parent, p *Point, oldest time.Time) (deleted []Topic) {
	add := func(t Topic) {
		if t.To.After(p.Time) { // A wrong clock has dated its last point.
			t.To = p.Time.Add(-time.Millisecond)
			t.From = earlier(t.From, t.To)
		}
		present := p.topic(t.Name)
		if (present == nil || present.ID != t.ID) && !t.To.Before(oldest) {
			deleted = append(deleted, t)
		}
	}
	for _, t := range parent.Deleted {
		add(t)
	}
	for _, t := range parent.Topics {
		add(Topic{Name: t.Name, ID: t.ID, Restoring: t.Restoring, From: t.From, To: parent.Time})
	}
	return deleted
}

// afterRestore returns the parent for the first point of a restored cluster.
//
// The newest point in the store belongs to the history that the restore has abandoned. Even where its leader epochs equal ours, its
// logs may lack records that we have, because later ones had replaced them there. So the logs come from the restored point, which
// is empty if it cannot be used. The names of topics still come from the newest one, so that those can be restored and purged.
func afterRestore(newest, restored *Point, restoreEpoch int32) *Point {
	p := newest.withoutLogs()
	p.ID = restored.ID
	p.RestoreEpoch = restoreEpoch
	p.index = index{}
	if restored.ID != 0 {
		p.Atomic = restored.Atomic
		p.Tenants = restored.Tenants
	}
	for i, t := range p.Topics {
		if ours := restored.topic(t.Name); ours != nil && ours.ID == t.ID {
			p.Topics[i].Logs = ours.Logs
		}
	}
	return p
}
