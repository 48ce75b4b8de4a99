// Package lag turns the positions of groups into their lag, with one call to each leader's node.
//
// It owns the arithmetic. It must never keep anything, or report an unknown lag as zero.
package lag

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/group"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// Leaders measure backlogs; *reportrpc.Client is one.
type Leaders interface {
	Measure(ctx context.Context, image metadata.Reader, node int32, req *reportv1.MeasureRequest) (*reportv1.MeasureResponse, error)
}

// partition has the distinct offsets of all groups in one partition, sorted, and the leader's answer if there is one.
type partition struct {
	asked  reportv1.PartitionOffsets
	answer *reportv1.PartitionBacklogs
}

// reader is a partition at one isolation level.
type reader struct {
	kafka.TopicPartition
	uncommitted bool
}

// noPosition is the offset of a group that has not committed in a partition, or not fetched from it.
const noPosition = -1

// countsFromStart reports whether all records of a partition in which a group has no position are its lag. They are for an autoscaler,
// which asks for whole topics, and for a queue that starts at the earliest offset.
func countsFromStart(g *group.Positions, q report.LagQuery) bool {
	return q.WholeTopics || g.FromEarliest
}

// positionsOf returns a group's positions in partitions that exist. If the partitions without one matter, it has an entry for each
// partition of the topics that the group reads. For q.WholeTopics, those include the topics that it has left and that the query names.
func positionsOf(g *group.Positions, image metadata.Reader, q report.LagQuery) []group.Position {
	wantsAll := q.NotBegun || countsFromStart(g, q)
	// A committed offset of -1, in which 'topics copy' keeps its notes, does not make a group a reader of the topic.
	keepsUnset := q.WholeTopics || wantsAll && len(g.Shared) > 0
	positions := slices.DeleteFunc(g.Offsets, func(o group.Position) bool {
		t := metadata.ReadableTopic(image, o.Topic)
		return o.Offset < 0 && !keepsUnset || t == nil || o.Partition < 0 || int(o.Partition) >= len(t.Partitions)
	})
	if !wantsAll {
		return positions
	}
	known := map[kafka.TopicPartition]bool{}
	topics := g.Subscribed
	if q.WholeTopics {
		topics = slices.Concat(topics, q.Topics)
	}
	for _, o := range positions {
		known[o.TopicPartition] = true
		if q.WholeTopics || !o.Unsubscribed {
			topics = append(topics, o.Topic)
		}
	}
	slices.Sort(topics)
	for _, name := range slices.Compact(topics) {
		t := metadata.ReadableTopic(image, name)
		if t == nil || !q.Tenant.Owns(name) {
			continue
		}
		for i := range t.Partitions {
			if p := (kafka.TopicPartition{Topic: name, Partition: int32(i)}); !known[p] {
				positions = append(positions, group.Position{TopicPartition: p, Offset: noPosition})
			}
		}
	}
	return positions
}

// Measure returns each group's row of the lag report. It gathers the offsets of all groups by partition, asks each leader once how many
// records lie beyond them, and sums the answers by topic. The partitions of a leader that does not answer count as unknown.
func Measure(
	ctx context.Context, leaders Leaders, image metadata.Reader, groups []group.Positions, q report.LagQuery, now func() time.Time,
) (out report.Result[report.GroupLag]) {
	partitions := map[reader]*partition{}
	byLeader := map[int32][]*partition{}
	for i := range groups {
		g := &groups[i]
		g.Offsets = positionsOf(g, image, q)
		for _, o := range g.Offsets {
			r := reader{o.TopicPartition, g.ReadUncommitted}
			p := partitions[r]
			if p == nil {
				t := metadata.ReadableTopic(image, o.Topic)
				p = &partition{asked: reportv1.PartitionOffsets{TopicId: t.ID[:], Partition: o.Partition, ReadUncommitted: r.uncommitted}}
				leader := t.Partitions[o.Partition].Leader
				partitions[r] = p
				byLeader[leader] = append(byLeader[leader], p)
			}
			p.asked.Offsets = append(p.asked.Offsets, o.Offset)
		}
	}
	delete(byLeader, metadata.NoLeader)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for node, led := range byLeader {
		wg.Go(func() {
			if err := ask(ctx, leaders, image, node, led); err != nil {
				mu.Lock()
				defer mu.Unlock()
				out.AddUnanswered(metadata.StorageNode(node).String(), reportrpc.SilenceOf(err))
			}
		})
	}
	wg.Wait()
	nowMs := now().UnixMilli()
	for _, g := range groups {
		out.Rows = append(out.Rows, sum(g, partitions, nowMs, q))
	}
	return out
}

// ask sends a node the offsets of the partitions that it leads, and stores its answers in them.
func ask(ctx context.Context, leaders Leaders, image metadata.Reader, node int32, led []*partition) error {
	req := &reportv1.MeasureRequest{}
	for _, p := range led {
		slices.Sort(p.asked.Offsets)
		p.asked.Offsets = slices.Compact(p.asked.Offsets)
		req.Partitions = append(req.Partitions, &p.asked)
	}
	resp, err := leaders.Measure(ctx, image, node, req)
	for i, answer := range resp.GetPartitions() {
		if i < len(led) && len(answer.GetBacklogs()) == len(led[i].asked.Offsets) {
			led[i].answer = answer
		}
	}
	return err
}

// sum adds up partitions to topics. The gateway adds up the topics that its client may see.
func sum(g group.Positions, partitions map[reader]*partition, nowMs int64, q report.LagQuery) report.GroupLag {
	slices.SortFunc(g.Offsets, func(a, b group.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for i, o := range g.Offsets {
		if i == 0 || g.Offsets[i-1].Topic != o.Topic {
			g.Topics = append(g.Topics, report.TopicLag{Topic: o.Topic, Unsubscribed: o.Unsubscribed})
		}
		t := &g.Topics[len(g.Topics)-1]
		row := partitions[reader{o.TopicPartition, g.ReadUncommitted}].lagAt(o, nowMs)
		if q.WholeTopics && row.Unknown == 0 && row.End > row.LogStart && o.Offset > row.End+row.Blocked {
			// The offset is beyond the log. Only a running consumer can reset it, and it decides how much it then reads.
			row.Records = 1
			row.Estimated = true
		}
		if o.Offset < 0 && !countsFromStart(&g, q) {
			row.Backlog = report.Backlog{NotBegun: 1, NotBegunRecords: row.Records, Unknown: row.Unknown}
		}
		t.Add(row.Backlog)
		if q.Partitions {
			t.Partitions = append(t.Partitions, row)
		}
	}
	return g.GroupLag
}

// lagAt returns the lag of one position in the partition. Blocked counts the offsets behind an open transaction, and Expired those that
// were deleted before the group read them.
func (p *partition) lagAt(o group.Position, nowMs int64) report.PartitionLag {
	row := report.PartitionLag{Partition: o.Partition, Committed: o.Offset, LogStart: -1, End: -1, Finished: o.Completed}
	if p.answer == nil {
		row.Unknown = 1
		return row
	}
	i, _ := slices.BinarySearch(p.asked.Offsets, o.Offset)
	b := p.answer.GetBacklogs()[i]
	high := p.answer.GetHighWatermark()
	row.LogStart = p.answer.GetLogStartOffset()
	row.End = p.answer.GetLastStableOffset()
	row.Records = b.GetRecords()
	row.Estimated = b.GetEstimated()
	row.Blocked = max(0, high-max(row.End, o.Offset))
	if o.Offset >= 0 {
		row.Records = min(row.Records, max(0, high-o.Offset-o.Completed))
		row.Expired = max(0, row.LogStart-o.Offset)
	}
	if row.Records > 0 && b.GetTimestampMs() >= 0 {
		row.Seconds = float64(max(0, nowMs-b.GetTimestampMs())) / 1000
	}
	if o.MovedMs > 0 {
		row.StalledSeconds = min(row.Seconds, float64(max(0, nowMs-o.MovedMs))/1000)
	}
	return row
}
