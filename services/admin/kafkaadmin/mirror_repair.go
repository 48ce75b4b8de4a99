package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
)

// Remedy is what brings a partition back in line with its source.
type Remedy string

// The remedies.
const (
	// Continue changes no record.
	Continue Remedy = "continue"
	// Truncate drops the records that the source does not have.
	Truncate Remedy = "truncate"
	// Skip goes on after a gap. The records before it are dropped if the log's start follows the source's.
	Skip Remedy = "skip"
	// Recreate deletes the topic, which the link then mirrors from its start.
	Recreate Remedy = "recreate"
)

// Repair is the remedy for one partition.
type Repair struct {
	TopicPartition
	Remedy Remedy `json:"remedy"`
	// The local offsets from DropFrom up to DropTo are dropped.
	DropFrom int64 `json:"drop_from"`
	DropTo   int64 `json:"drop_to"`
	// Skipped counts the offsets that neither side has any more, and ToCopy those that the source has beyond them.
	Skipped int64 `json:"skipped"`
	ToCopy  int64 `json:"to_copy"`
}

// RepairPlan is a resync or a reversal of one topic.
type RepairPlan struct {
	Change  mirror.Change
	Repairs []Repair
}

// comparisonsAtOnce keeps a request small.
const comparisonsAtOnce = 1000

// compareMirror returns a row for every partition, in order.
func (a *Admin) compareMirror(ctx context.Context, topic, link string) ([]report.Comparison, error) {
	topics, err := a.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	rows, err := whole(report.MirrorComparisons.Get(ctx, a.client, report.Query{Topics: []string{topic}, Link: link}))
	slices.SortFunc(rows, func(a, b report.Comparison) int { return cmp.Compare(a.Partition, b.Partition) })
	rows = slices.CompactFunc(rows, func(a, b report.Comparison) bool { return a.Partition == b.Partition })
	if want := len(topics[0].Partitions); err == nil && len(rows) < want {
		err = fmt.Errorf("only %d of %d partitions were compared with the source; try again", len(rows), want)
	}
	// A report is too short for many partitions of a distant source.
	for left := len(rows); err == nil; {
		q := report.Query{Topics: []string{topic}, Link: link}
		for _, row := range rows {
			if row.Error == report.NotCompared {
				q.Positions = append(q.Positions, report.Position{Partition: row.Partition})
			}
		}
		if len(q.Positions) == 0 || len(q.Positions) >= left {
			break
		}
		var more []report.Comparison
		left, q.Positions = len(q.Positions), q.Positions[:min(len(q.Positions), comparisonsAtOnce)]
		more, err = whole(report.MirrorComparisons.Get(ctx, a.client, q))
		for _, row := range more {
			if row.Partition >= 0 && int(row.Partition) < len(rows) {
				rows[row.Partition] = row
			}
		}
	}
	return rows, about("topic", topic, err)
}

// PlanResync compares a mirror with its source, and plans the repair of its stopped partitions. With recreate, or if records of
// the old topic or stale keys could otherwise stay, it plans to mirror the whole topic again.
func (a *Admin) PlanResync(ctx context.Context, m *Mirror, recreate bool) (RepairPlan, error) {
	comparisons, err := a.compareMirror(ctx, m.Name, "")
	if err != nil {
		return RepairPlan{}, err
	}
	plan, err := planResync(m, comparisons, recreate)
	return plan, about("topic", m.Name, err)
}

func planResync(m *Mirror, comparisons []report.Comparison, recreate bool) (RepairPlan, error) {
	stops := map[int32]mirror.Reason{}
	for _, c := range m.Copies {
		if c.Stop != nil {
			stops[c.Number] = c.Stop.Reason
		}
	}
	for _, c := range comparisons {
		reason, stopped := stops[c.Partition]
		if c.Error != "" && (stopped || recreate) {
			return RepairPlan{}, fmt.Errorf("partition %d cannot be compared with the source: %s", c.Partition, c.Error)
		}
		recreate = recreate || stopped && (c.Unrelated != "" || reason == mirror.Recreated || reason == mirror.Compacted)
	}
	plan := RepairPlan{Change: m.Change(mirror.Resync)}
	plan.Change.Recreate = recreate
	for _, c := range comparisons {
		if _, stopped := stops[c.Partition]; recreate {
			plan.Repairs = append(plan.Repairs, Repair{
				TopicPartition: TopicPartition{Topic: m.Name, Partition: c.Partition}, Remedy: Recreate,
				DropFrom: c.StartOffset, DropTo: c.EndOffset, ToCopy: max(c.SourceEnd-c.SourceStart, 0),
			})
		} else if stopped {
			plan.align(c)
		}
	}
	return plan, nil
}

// align adds what makes a partition continue at an offset that its source has.
func (p *RepairPlan) align(c report.Comparison) {
	next := max(c.CommonOffset, c.SourceStart)
	repair := Repair{
		TopicPartition: TopicPartition{Topic: p.Change.Topic, Partition: c.Partition}, Remedy: Continue,
		DropFrom: c.CommonOffset, DropTo: c.EndOffset, Skipped: next - c.CommonOffset, ToCopy: max(c.SourceEnd-next, 0),
	}
	change := mirror.PartitionChange{Number: c.Partition}
	if repair.Skipped > 0 {
		repair.Remedy, change.StartOffset = Skip, next
		if !c.KeepsOlder {
			repair.DropFrom = min(c.StartOffset, c.CommonOffset)
		}
	}
	if c.CommonOffset < c.EndOffset {
		repair.Remedy = Truncate
	}
	// Transaction markers can still extend the log of a fenced topic, so a reversal always cuts.
	if repair.Remedy == Truncate || p.Change.Action == mirror.Reverse {
		change.CutOffset = &c.CommonOffset
	}
	p.Repairs, p.Change.Partitions = append(p.Repairs, repair), append(p.Change.Partitions, change)
}

// PlanReverse compares an ordinary topic with the one that has taken over from it at a link's source, and plans to make it a
// mirror of that one. The plan stays true only while the topic is fenced.
func (a *Admin) PlanReverse(ctx context.Context, topic, link string) (RepairPlan, error) {
	comparisons, err := a.compareMirror(ctx, topic, link)
	if err != nil {
		return RepairPlan{}, err
	}
	plan := RepairPlan{Change: mirror.Change{Action: mirror.Reverse, Topic: topic, LinkName: link, SourceID: comparisons[0].SourceID}}
	for _, c := range comparisons {
		if problem := cmp.Or(c.Error, c.Unrelated); problem != "" {
			return RepairPlan{}, fmt.Errorf("topic %q cannot follow the source of link %q: partition %d: %s", topic, link, c.Partition, problem)
		}
		plan.align(c)
	}
	return plan, nil
}

// VerifyMirror compares the batches of a mirror with its source's, up to what is copied when it begins. It returns the totals of each
// partition, and calls progress with the offsets that are left.
func (a *Admin) VerifyMirror(ctx context.Context, m *Mirror, progress func(left int64)) ([]report.Check, error) {
	totals := make([]report.Check, len(m.Copies))
	for i, c := range m.Copies {
		totals[i].Position = report.Position{Partition: c.Number, EndOffset: -1}
	}
	for {
		var open []report.Position
		var left int64
		for _, t := range totals {
			if t.Offset != t.EndOffset && t.Difference+t.Error == "" {
				open, left = append(open, t.Position), left+max(t.EndOffset-t.Offset, 0)
			}
		}
		if len(open) == 0 {
			return totals, nil
		}
		progress(left)
		open = open[:min(len(open), checksAtOnce)]
		checks, err := whole(report.MirrorChecks.Get(ctx, a.client, report.Query{Topics: []string{m.Name}, Positions: open}))
		if err == nil && !addChecks(totals, checks) {
			err = fmt.Errorf("the comparison does not advance at offset %d of partition %d", open[0].Offset, open[0].Partition)
		}
		if err != nil {
			return nil, about("topic", m.Name, err)
		}
	}
}

// checksAtOnce keeps a request far below the limit of reports.
const checksAtOnce = 256

// addChecks reports whether any partition has advanced.
func addChecks(totals, checks []report.Check) (advanced bool) {
	for _, c := range checks {
		i, found := slices.BinarySearchFunc(totals, c.Partition, func(t report.Check, n int32) int { return cmp.Compare(t.Partition, n) })
		if !found {
			continue
		}
		if c.EndOffset >= 0 {
			c.Offset = min(c.Offset, c.EndOffset)
		}
		before := totals[i]
		c.Batches, c.Bytes, c.Uncompared = c.Batches+before.Batches, c.Bytes+before.Bytes, c.Uncompared+before.Uncompared
		totals[i], advanced = c, advanced || c != before
	}
	return advanced
}
