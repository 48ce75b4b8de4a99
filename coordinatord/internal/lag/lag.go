// Package lag turns the positions of groups into their lag, with one call to each leader's node.
//
// It owns the arithmetic. It must never keep anything, or report an unknown lag as zero.
package lag

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/group"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/reportrpc"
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

// Measure completes the rows of groups. It leaves out negative offsets, and partitions that do not exist.
func Measure(ctx context.Context, leaders Leaders, image metadata.Reader, groups []group.Positions, q report.Query) (out report.Result[report.GroupLag]) {
	partitions, byLeader := map[kafka.TopicPartition]*partition{}, map[int32][]*partition{}
	for i := range groups {
		groups[i].Offsets = slices.DeleteFunc(groups[i].Offsets, func(o group.Position) bool {
			t := image.TopicByName(o.Topic)
			return o.Offset < 0 || t == nil || o.Partition < 0 || int(o.Partition) >= len(t.Partitions)
		})
		for _, o := range groups[i].Offsets {
			p := partitions[o.TopicPartition]
			if p == nil {
				t := image.TopicByName(o.Topic)
				p = &partition{asked: reportv1.PartitionOffsets{TopicId: t.ID[:], Partition: o.Partition}}
				leader := t.Partitions[o.Partition].Leader
				partitions[o.TopicPartition], byLeader[leader] = p, append(byLeader[leader], p)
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
				out.Missing = append(out.Missing, fmt.Sprintf("node %d %s", node, reportrpc.Explain(err)))
			}
		})
	}
	wg.Wait()
	nowMs := time.Now().UnixMilli()
	for _, g := range groups {
		out.Rows = append(out.Rows, sum(g, partitions, nowMs, q.Partitions))
	}
	return out
}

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
func sum(g group.Positions, partitions map[kafka.TopicPartition]*partition, nowMs int64, detailed bool) report.GroupLag {
	slices.SortFunc(g.Offsets, func(a, b group.Position) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for i, o := range g.Offsets {
		if i == 0 || g.Offsets[i-1].Topic != o.Topic {
			g.Topics = append(g.Topics, report.TopicLag{Topic: o.Topic, Unsubscribed: o.Unsubscribed})
		}
		t, row := &g.Topics[len(g.Topics)-1], partitions[o.TopicPartition].lagAt(o, nowMs)
		t.Add(row.Backlog)
		if detailed {
			t.Partitions = append(t.Partitions, row)
		}
	}
	return g.GroupLag
}

func (p *partition) lagAt(o group.Position, nowMs int64) report.PartitionLag {
	row := report.PartitionLag{Partition: o.Partition, Committed: o.Offset, LogStart: -1, End: -1}
	if p.answer == nil {
		row.Unknown = 1
		return row
	}
	i, _ := slices.BinarySearch(p.asked.Offsets, o.Offset)
	b, high := p.answer.GetBacklogs()[i], p.answer.GetHighWatermark()
	row.LogStart, row.End = p.answer.GetLogStartOffset(), p.answer.GetLastStableOffset()
	row.Records, row.Estimated = min(b.GetRecords(), max(0, high-o.Offset-o.Completed)), b.GetEstimated()
	row.Expired, row.Blocked = max(0, row.LogStart-o.Offset), max(0, high-max(row.End, o.Offset))
	if row.Records > 0 && b.GetTimestampMs() >= 0 {
		row.Seconds = float64(max(0, nowMs-b.GetTimestampMs())) / 1000
	}
	if o.MovedMs > 0 {
		row.StalledSeconds = min(row.Seconds, float64(max(0, nowMs-o.MovedMs))/1000)
	}
	return row
}
