package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A mirror is a copy of a topic of another cluster, its source, with the same offsets. This file plans the two operations that make a
// local log fit a source's log, so that copying can go on from there:
//   - A resync repairs a mirror whose partitions have stopped, for example because the source has lost records that were already
//     copied.
//   - A reversal swaps the roles after a promotion or a failover. It runs on the old primary, and turns the ordinary topic there into a
//     mirror of the cluster that has taken over, the new primary. The topic is fenced first, which means that it takes no more writes.
//
// Both begin with a report.Comparison for each partition. It has the bounds of the two logs, and CommonOffset: the logs are equal below
// that offset, and part there. A plan has the change to send to the controller, and a Repair for each partition, which tells the user
// what will be dropped. Planning changes nothing.
//
// The file ends with VerifyMirror, which compares the batches of a mirror with its source's.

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
	// Delete deletes a tenant's topic that the new primary does not have.
	Delete Remedy = "delete"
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
	// fork is set for a reversal, and is the offset at which this log and the new primary's part. Records below it may be dropped too, but
	// the new primary had them, so they do not count as lost.
	fork int64
	// aborted are the transactions that the source's failover has aborted, in the order of their first offsets. The source lists only the
	// first ones if there are many. allAborted means that the list is complete.
	aborted    []mirror.Transaction
	allAborted bool
}

// LosesAny reports whether records are dropped that must be saved.
func (r *Repair) LosesAny() bool { return max(r.DropFrom, r.fork) < r.DropTo }

// LostFrom returns the first offset that Loses can be true for.
func (r *Repair) LostFrom() int64 {
	from := max(r.DropFrom, r.fork)
	if len(r.aborted) == 0 {
		return from
	}
	return min(from, r.aborted[0].FirstOffset)
}

// Loses reports whether a record that is committed here will be gone for readers after the repair. That happens in two ways:
//   - The record is dropped.
//   - The record stays, but its transaction's commit marker is dropped, and the source's failover has aborted that transaction.
//
// If the list of aborted transactions is incomplete, a transactional record after the start of the last listed one counts as lost, and sure
// is false.
func (r *Repair) Loses(offset, producerID int64, transactional bool) (lost, sure bool) {
	switch {
	case offset >= max(r.DropFrom, r.fork):
		return true, true
	case !transactional || len(r.aborted) == 0:
		return false, true
	case slices.ContainsFunc(r.aborted, func(t mirror.Transaction) bool { return t.ProducerID == producerID && t.FirstOffset <= offset }):
		return true, true
	}
	unlisted := !r.allAborted && offset > r.aborted[len(r.aborted)-1].FirstOffset
	return unlisted, !unlisted
}

// RepairPlan is a resync or a reversal of one topic.
type RepairPlan struct {
	Change  mirror.Change
	Repairs []Repair
	// SourceRetention has the configs that a reversal does not take over, because the new primary had overridden them as a mirror.
	SourceRetention []string
	// Configs are those that are set on a topic which is deleted.
	Configs map[string]string
}

// comparisonsAtOnce keeps a request small.
const comparisonsAtOnce = 1000

// compareMirror returns a row for every partition, in order.
func (a *Admin) compareMirror(ctx context.Context, topic, link string) ([]report.Comparison, error) {
	topics, err := a.Topics(ctx, topic)
	if err != nil {
		return nil, err
	}
	rows, err := whole(report.MirrorComparisons.Get(ctx, a.client, report.ComparisonQuery{Topics: []string{topic}, Link: link}))
	slices.SortFunc(rows, func(a, b report.Comparison) int { return cmp.Compare(a.Partition, b.Partition) })
	rows = slices.CompactFunc(rows, func(a, b report.Comparison) bool { return a.Partition == b.Partition })
	if want := len(topics[0].Partitions); err == nil && len(rows) < want {
		err = fmt.Errorf("only %d of %d partitions were compared with the source; try again", len(rows), want)
	}
	if err == nil {
		err = completeComparisons(rows, func(left []report.Position) ([]report.Comparison, error) {
			return whole(report.MirrorComparisons.Get(ctx, a.client, report.ComparisonQuery{Topics: []string{topic}, Link: link, Positions: left}))
		})
	}
	return rows, about("topic", topic, err)
}

// completeComparisons asks again for the rows that a report had no time for, as happens with a distant or busy source, and replaces them. The
// index of a row is its partition. It gives up after maxReportsInVain reports in a row that complete none.
func completeComparisons(rows []report.Comparison, ask func([]report.Position) ([]report.Comparison, error)) error {
	for inVain := 0; inVain < maxReportsInVain; {
		left := lists.Pick(rows, func(row report.Comparison) (report.Position, bool) {
			return report.Position{Partition: row.Partition}, row.IsLeft()
		})
		if len(left) == 0 {
			break
		}
		more, err := ask(left[:min(len(left), comparisonsAtOnce)])
		if err != nil {
			return err
		}
		inVain++
		for _, row := range more {
			if row.Partition < 0 || int(row.Partition) >= len(rows) {
				continue
			}
			if rows[row.Partition].IsLeft() && !row.IsLeft() {
				inVain = 0
			}
			rows[row.Partition] = row
		}
	}
	return nil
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

// planResync aligns each stopped partition. If one of them is beyond repair, or with recreate, the plan deletes the whole topic
// instead.
func planResync(m *Mirror, comparisons []report.Comparison, recreate bool) (RepairPlan, error) {
	halted := lists.Filter(m.Copies, func(c report.Copy) bool { return c.Stop != nil })
	stops := lists.Index(halted, func(c report.Copy) (int32, mirror.Reason) { return c.Number, c.Stop.Reason })
	for _, c := range comparisons {
		reason, stopped := stops[c.Partition]
		if c.Error != "" && (stopped || recreate) {
			return RepairPlan{}, fmt.Errorf("partition %d cannot be compared with the source: %s", c.Partition, c.Error)
		}
		// Truncating cannot repair a log that has another topic's records, or other keys than the source.
		isBeyondRepair := c.Unrelated != "" || reason == mirror.Recreated || reason == mirror.Compacted
		if stopped && isBeyondRepair {
			recreate = true
		}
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

// align plans how one partition gets to an offset from which its source can be copied. With a local log that ends at 100:
//   - If the source has all of it, copying continues at 100.
//   - If the logs part at 90, the offsets from 90 on are truncated.
//   - If the source's retention has moved its start to 120, the 20 offsets in between are skipped.
func (p *RepairPlan) align(c report.Comparison) {
	// The local log is kept up to cut, and copying goes on at next. The cut is where the logs part, unless the comparison has set
	// CopyFrom to a lower offset. It does so, for example, if the source has older records than this log, which cannot grow at its
	// start.
	cut := *cmp.Or(c.CopyFrom, &c.CommonOffset)
	next := max(cut, c.SourceStart)
	repair := Repair{
		TopicPartition: TopicPartition{Topic: p.Change.Topic, Partition: c.Partition}, Remedy: Continue,
		DropFrom: c.CommonOffset, DropTo: c.EndOffset, Skipped: next - cut, ToCopy: max(c.SourceEnd-next, 0),
	}
	if end := c.SourceEnded; end != nil && c.CommonOffset <= end.Offset { // Otherwise this log has those aborts already.
		repair.aborted = end.Aborted
		repair.allAborted = end.AbortedCount <= len(end.Aborted)
	}
	change := mirror.PartitionChange{Number: c.Partition}
	if p.Change.Action == mirror.Reverse {
		repair.fork = c.CommonOffset
		// If this link has mirrored the topic before, it may have skipped the records below SkippedBelow on purpose. The new mirror may
		// lack them too.
		change.StartOffset = min(c.SkippedBelow, cut)
	}
	if repair.Skipped > 0 {
		repair.Remedy = Skip
		change.StartOffset = next
		// The log's start follows the source's across the gap, which drops all records before it. With KeepsOlder the topic has a
		// retention of its own, and they stay.
		if !c.KeepsOlder {
			repair.DropFrom = min(c.StartOffset, c.CommonOffset)
		}
	}
	if cut < c.EndOffset {
		repair.Remedy = Truncate
	}
	// Transaction markers can still extend the log of a fenced topic, so a reversal always cuts.
	if repair.Remedy == Truncate || p.Change.Action == mirror.Reverse {
		change.CutOffset = &cut
		// Recopy tells the cluster that the cut drops records which will be copied again, so that no replica may miss the cut.
		change.Recopy = cut < c.CommonOffset
	}
	p.Repairs = append(p.Repairs, repair)
	p.Change.Partitions = append(p.Change.Partitions, change)
}

// PlanReversals compares ordinary topics with the topics that have taken over from them at a link's source, and plans to make them mirrors of
// those. It handles only as many topics as one report can compare, but at least one, so the caller repeats it for the rest. Each topic that
// it has handled is either among the plans or among the errors. A plan stays true only while its topic is fenced.
func (a *Admin) PlanReversals(ctx context.Context, topics []string, link string) (map[string]RepairPlan, map[string]error) {
	plans := map[string]RepairPlan{}
	failures := map[string]error{}
	compared := a.compareTogether(ctx, topics[:min(len(topics), report.MaxComparedTopics)], link)
	if len(compared) == 0 {
		rows, err := a.compareMirror(ctx, topics[0], link)
		if err != nil {
			return plans, map[string]error{topics[0]: err}
		}
		if first := rows[0]; first.TimedOut && first.SourceID == "" { // The others would wait for the silent source just as long.
			silent := func(topic string) (string, error) { return topic, about("topic", topic, errors.New(first.Error)) }
			return plans, lists.Index(topics, silent)
		}
		compared = map[string][]report.Comparison{topics[0]: rows}
	}
	for topic, rows := range compared {
		if plan, err := planReverse(topic, link, rows); err != nil {
			failures[topic] = err
		} else {
			plans[topic] = plan
		}
	}
	return plans, failures
}

// compareTogether returns the topics that one report has compared completely. There are none if the first is too large for that, or if
// one is refused.
func (a *Admin) compareTogether(ctx context.Context, names []string, link string) map[string][]report.Comparison {
	if len(names) == 1 {
		return nil
	}
	topics, _, _ := a.metadata(ctx, names) // The comparison of a single topic says what is wrong.
	rows, err := whole(report.MirrorComparisons.Get(ctx, a.client, report.ComparisonQuery{Topics: names, Link: link}))
	if err != nil {
		return nil
	}
	compared := map[string][]report.Comparison{}
	for _, t := range topics {
		own := lists.Filter(rows, func(row report.Comparison) bool { return row.Topic == t.Name && !row.IsLeft() })
		if len(own) > 0 && len(own) == len(t.Partitions) {
			compared[t.Name] = own
		}
	}
	return compared
}

// UnmatchedError is about a topic that the new primary lacks, or in whose place it has another.
type UnmatchedError struct {
	// IsReplaced means that it has another. IsDeleted means that it has the deletion of this one on record.
	IsReplaced, IsDeleted bool
	text                  string
}

func (e *UnmatchedError) Error() string { return e.text }

// PlanDrop plans to delete a topic in the reversal of its tenant. All its records count as lost. The plan stays true only while the topic is
// fenced.
func (a *Admin) PlanDrop(ctx context.Context, name string, isDeletedAtSource bool) (RepairPlan, error) {
	topics, err := a.Topics(ctx, name)
	if err != nil {
		return RepairPlan{}, err
	}
	t := topics[0]
	starts, startsErr := a.listOffsets(ctx, t.Partitions, earliestTimestamp, ReadUncommitted)
	ends, endsErr := a.listOffsets(ctx, t.Partitions, latestTimestamp, ReadUncommitted)
	configs, configsErr := a.Configs(ctx, Resource{Kind: TopicResource, Name: name})
	own := lists.Filter(configs, func(c Config) bool { return c.Source == TopicResource })
	plan := RepairPlan{Change: mirror.Change{Action: mirror.Drop, Topic: name, TopicID: t.ID, DeletedAtSource: isDeletedAtSource}, Configs: Values(own)}
	for _, p := range t.Partitions {
		plan.Repairs = append(plan.Repairs, Repair{TopicPartition: p.key(), Remedy: Delete, DropFrom: starts[p.key()], DropTo: ends[p.key()]})
	}
	return plan, about("topic", name, errors.Join(startsErr, endsErr, configsErr))
}

// planReverse aligns every partition of a topic with the new primary's. It fails if one cannot be compared, or is not a continuation of
// the local one.
func planReverse(topic, link string, comparisons []report.Comparison) (RepairPlan, error) {
	if first := comparisons[0]; first.Absent || first.Replaced {
		why := cmp.Or(first.Unrelated, "the source has no such topic, so this may be the last copy; name the others")
		text := fmt.Sprintf("topic %q cannot be replicated from the source of link %q: %s", topic, link, why)
		return RepairPlan{}, &UnmatchedError{IsReplaced: first.Replaced, IsDeleted: first.DeletedAtSource, text: text}
	}
	plan := RepairPlan{Change: mirror.Change{Action: mirror.Reverse, Topic: topic, LinkName: link, SourceID: comparisons[0].SourceID}}
	plan.SourceRetention = comparisons[0].SourceRetention
	// A mirror normally takes over its source's retention and log start. The topic keeps its own if that would delete records that only
	// this cluster has, or if the new primary's retention was set only for its time as a mirror.
	onlyHere := slices.ContainsFunc(comparisons, func(c report.Comparison) bool { return c.OnlyHere })
	plan.Change.KeepHistory = onlyHere || len(plan.SourceRetention) > 0
	plan.Change.KeepPolicy = slices.Contains(plan.SourceRetention, mirror.CleanupPolicy)
	for _, c := range comparisons {
		c.KeepsOlder = c.KeepsOlder || plan.Change.KeepHistory
		if problem := cmp.Or(c.Error, c.Unrelated); problem != "" {
			return RepairPlan{}, fmt.Errorf("topic %q cannot be replicated from the source of link %q: partition %d: %s", topic, link, c.Partition, problem)
		}
		plan.align(c)
	}
	return plan, nil
}

// CheckReverse finds out, before anything is fenced, whether the user may reverse the topics.
func (a *Admin) CheckReverse(ctx context.Context, plans []RepairPlan) error {
	changes := lists.Map(plans, func(p RepairPlan) mirror.Change { return p.Change })
	// The controller refuses a topic that is not fenced yet, but only after the gateway has checked the rights.
	if _, err := a.ChangeMirrors(ctx, true, changes...); errors.Is(err, errcode.ClusterAuthorizationFailed.Err()) {
		return err
	}
	return nil
}

// AwaitTransactions waits until fenced topics have no open transaction. Until then, nobody knows which of their records are committed. It
// returns why it has given up on some of them.
func (a *Admin) AwaitTransactions(ctx context.Context, topics []string) (map[string]error, error) {
	for {
		partitions, err := a.Partitions(ctx, Whole(topics...)...)
		if err != nil {
			return nil, err
		}
		ends, endsErr := a.listOffsets(ctx, partitions, latestTimestamp, ReadUncommitted)
		stable, stableErr := a.listOffsets(ctx, partitions, latestTimestamp, ReadCommitted)
		failures := map[string]error{}
		for _, p := range partitions {
			end, hasEnd := ends[p.key()]
			switch first, hasStable := stable[p.key()]; {
			case !hasEnd || !hasStable:
				failures[p.Topic] = fmt.Errorf("the offsets of partition %q are not known: %w", p.Name(), cmp.Or(endsErr, stableErr))
			case first < end:
				failures[p.Topic] = fmt.Errorf("partition %q still has an open transaction from offset %d, which "+
					"'chancery runbook hanging-transaction' helps to end", p.Name(), first)
			}
		}
		// Giving up shortly before the deadline yields errors that name the transactions, instead of a request's timeout.
		deadline, hasDeadline := ctx.Deadline()
		isOutOfTime := hasDeadline && time.Until(deadline) < time.Second
		if len(failures) == 0 || isOutOfTime || lifecycle.Sleep(ctx, 200*time.Millisecond) != nil {
			return failures, nil //nolint:nilerr // The failures say what the time has not sufficed for.
		}
		topics = slices.Collect(maps.Keys(failures))
	}
}

// VerifyMirror compares the batches of a mirror with its source's, up to what is copied when it begins. It returns the totals of each
// partition, and calls progress with the offsets that are left.
func (a *Admin) VerifyMirror(ctx context.Context, m *Mirror, progress func(left int64)) ([]report.Check, error) {
	totals := make([]report.Check, len(m.Copies))
	v := verification{totals: totals}
	for i, c := range m.Copies {
		// An EndOffset of -1 asks the first report to say where the comparison ends.
		totals[i].Position = report.Position{Partition: c.Number, EndOffset: -1}
	}
	for {
		var open []report.Position
		var left int64
		for _, t := range totals {
			// Compaction may leave different records in the two logs. The cluster then compares their keys in the background, and
			// KeysRunning is set until a report has the result.
			hasWorkLeft := t.Offset != t.EndOffset || t.KeysRunning
			if hasWorkLeft && t.Difference == "" && t.Error == "" {
				open = append(open, t.Position)
				left += max(t.EndOffset-t.Offset, 0)
			}
		}
		if len(open) == 0 {
			return totals, nil
		}
		progress(left)
		open = open[:min(len(open), checksAtOnce)]
		checks, err := whole(report.MirrorChecks.Get(ctx, a.client, report.ComparisonQuery{Topics: []string{m.Name}, Positions: open}))
		if err == nil && !v.isWorthRepeating(checks) {
			err = fmt.Errorf("the comparison does not advance at offset %d of partition %d: the source answers too slowly, "+
				"or records are deleted faster than they can be compared", open[0].Offset, open[0].Partition)
		}
		if err != nil {
			return nil, about("topic", m.Name, err)
		}
	}
}

// checksAtOnce keeps a request far below the limit of reports.
const checksAtOnce = 256

// maxReportsInVain is how many reports in a row may bring no progress. With a distant or busy source, each login there may use up the time of
// a whole report: one to find the leaders, one to ask them for offsets, and one to fetch.
const maxReportsInVain = 3

// verification adds up the reports about one mirror.
type verification struct {
	totals []report.Check
	// inVain counts the reports since one has advanced.
	inVain int
}

// isWorthRepeating takes in a report, and says whether another is worth asking for.
func (v *verification) isWorthRepeating(checks []report.Check) bool {
	v.inVain++
	if addChecks(v.totals, checks) {
		v.inVain = 0
	}
	return v.inVain <= maxReportsInVain
}

// addChecks adds one report's checks to the totals, which are sorted by partition. It reports whether any partition has advanced.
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
		c.Batches += before.Batches
		c.Bytes += before.Bytes
		c.Uncompared += before.Uncompared
		totals[i] = c
		advanced = advanced || c != before || c.KeysRunning
	}
	return advanced
}
