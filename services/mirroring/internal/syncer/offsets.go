package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// groupState is what a worker has in memory about group offsets. Losing it costs only a wait.
type groupState struct {
	// strict is for the groups that may commit in transactions, and plain for the others.
	plain, strict    trail
	transactional    map[plan.Group]bool
	withTransactions map[kafka.TopicPartition]bool
	handled          plan.GroupOffsets
	// hadMembers has the groups that have been in use here.
	hadMembers map[plan.Group]bool
	// drained has the last ends at which share groups had no record left.
	drained plan.GroupOffsets
	// unread are the groups that the source did not give in the last round.
	unread    reasons
	freshness plan.Freshness
}

type trail struct {
	plan.Trail
	// groups counts those that the last reading has committed. refused and troubles are those of the last attempt.
	groups   int
	refused  reasons
	troubles map[kafka.TopicPartition]string
}

// addReading reads the source's ends, which completes a reading of its groups at a time. Complete says that all groups were listed
// and that every selected topic that can be mirrored is.
func (w *worker) addReading(ctx context.Context, at time.Time, v *groupView, topics sourceTopics, complete, checkTransactions bool) error {
	intact := w.intact(topics)
	g := &w.groups
	all := v.offsets.Where(func(_ plan.Group, p kafka.TopicPartition) bool { return intact[p.Topic].Local != nil })
	g.unread = v.unread()
	g.freshness.List(at, slices.AppendSeq(slices.Collect(maps.Keys(all)), maps.Keys(v.failures)), complete)
	// A group that stands still is up to date, whatever its trail waits for.
	moving := all.Where(func(group plan.Group, p kafka.TopicPartition) bool {
		handled, known := g.handled[group][p]
		return !known || handled != all[group][p]
	})
	for group := range all {
		if moving[group] == nil && v.failures[group] == nil {
			g.freshness.Reach(group, at)
		}
	}
	if complete {
		g.handled = g.handled.Where(func(group plan.Group, p kafka.TopicPartition) bool {
			return intact[p.Topic].Local != nil && (all[group] != nil || v.failures[group] != nil)
		})
		gone := func(group plan.Group, _ bool) bool { return all[group] == nil && v.failures[group] == nil }
		maps.DeleteFunc(g.transactional, gone)
		maps.DeleteFunc(g.hadMembers, gone)
	}
	// Each new group is checked before its first offset is committed.
	for group := range all {
		_, known := g.transactional[group]
		checkTransactions = checkTransactions || !known
	}
	if checkTransactions && len(all) > 0 {
		may := w.remote.mayUseTransactions(ctx, topics)
		for group := range all {
			g.transactional[group] = g.transactional[group] || may(group)
		}
	}
	for group := range v.unstable {
		g.transactional[group] = true
	}
	var ends offsets
	var err error
	if len(all) > 0 {
		ends, err = w.readEnds(ctx, topics, intact)
	}
	plain := plan.Reading{At: at, Ends: ends, Offsets: plan.GroupOffsets{}}
	strict := plan.Reading{At: at, Offsets: plan.GroupOffsets{}}
	for group, positions := range all {
		if g.transactional[group] {
			strict.Offsets[group] = positions
			strict.Ends = ends
		} else {
			plain.Offsets[group] = positions
		}
	}
	g.plain.Add(plain)
	if complete {
		strict.NoTransactions = w.withoutTransactions(ctx, slices.Collect(maps.Keys(g.strict.troubles)))
		g.strict.Add(strict)
	}
	return err
}

// withoutTransactions returns those of the partitions in trouble that the source knows to have no transactional producer. The source
// forgets idle producers, so one that was seen is remembered for as long as the trouble lasts.
func (w *worker) withoutTransactions(ctx context.Context, troubled []kafka.TopicPartition) map[kafka.TopicPartition]bool {
	earlier := w.groups.withTransactions
	without := map[kafka.TopicPartition]bool{}
	w.groups.withTransactions = map[kafka.TopicPartition]bool{}
	if len(troubled) == 0 {
		return without
	}
	found, _ := w.remote.producers(ctx, troubled)
	for _, p := range troubled {
		producers, known := found[p]
		w.groups.withTransactions[p] = earlier[p] || slices.ContainsFunc(producers, func(producer activeProducer) bool {
			return producer.CoordinatorEpoch >= 0 || producer.CurrentTxnStartOffset >= 0
		})
		without[p] = known && !w.groups.withTransactions[p]
	}
	return without
}

// readEnds returns the source's end of every partition to which an application can write.
func (w *worker) readEnds(ctx context.Context, topics sourceTopics, intact plan.Mirrors) (offsets, error) {
	var partitions []kafka.TopicPartition
	for name := range intact {
		partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
	}
	ends, err := w.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	for _, p := range slices.Concat(partitions, w.mirrors.Running().Partitions()) {
		_, known := ends[p]
		if gone := intact[p.Topic].Local == nil && w.mirrors[p.Topic].Partitions[p.Partition].Stop != nil; !known && !gone {
			ends[p] = plan.UnknownEnd
		}
	}
	return ends, err
}

// commitReadings commits the readings whose data has arrived. It needs no source. It returns when to look again, or the zero time.
func (w *worker) commitReadings(ctx context.Context) (next time.Time) {
	g := &w.groups
	var stable offsets
	if len(g.transactional) > 0 { // It has every group with offsets.
		stable = w.home.logs(ctx, w.mirrors.Running(), (*storagev1.MirrorLog).GetLastStableOffset)
	}
	w.look()
	for _, t := range []*trail{&g.plain, &g.strict} {
		reading, troubles := t.Take(time.Now(), w.mirrors, stable)
		t.troubles = troubles
		if reading != nil {
			failures := w.commit(ctx, reading.Offsets)
			t.groups = len(reading.Offsets) - len(failures)
			t.refused = reasons{}
			for group, err := range failures {
				t.refused[group.Name] = err.Error()
			}
			for group, at := range reading.AsOf {
				if failures[group] == nil || errors.Is(failures[group], errMembers) {
					g.freshness.Reach(group, at)
				}
			}
		}
		if since, waits := t.Since(); waits {
			if at := time.Now().Add(pollAfter(since, w.interval)); next.IsZero() || at.Before(next) {
				next = at
			}
		}
	}
	troubles := reasons{}
	for _, t := range []*trail{&g.plain, &g.strict} {
		for p, why := range t.troubles {
			troubles[p.String()] = why
		}
	}
	w.status.skip(report.SkippedOffsets, troubles)
	w.status.skip(report.SkippedGroup, merged(g.plain.refused, g.strict.refused, g.unread))
	stale := g.freshness.Stale(w.offsetsMaxWait)
	w.status.update(func(row *report.MirrorLink) {
		row.GroupsFollowed = g.plain.groups + g.strict.groups
		row.OffsetsMs = max(g.freshness.Oldest().UnixMilli(), 0)
		row.StaleGroups = stale[:min(len(stale), maxSkipped)]
	})
	return next
}

// commit writes those of the source's offsets that differ here, and returns the groups for which that failed.
func (w *worker) commit(ctx context.Context, wanted plan.GroupOffsets) map[plan.Group]error {
	groups := slices.Collect(maps.Keys(wanted))
	if len(groups) == 0 {
		return nil
	}
	err := w.home.needInternal(ctx, internaltopic.ConsumerOffsets)
	if err != nil {
		v := newGroupView(groups)
		v.unanswered(groups, err)
		return v.failures
	}
	if slices.ContainsFunc(groups, func(g plan.Group) bool { return g.Share }) {
		err = w.home.needInternal(ctx, internaltopic.ShareGroupState)
	}
	local := w.home.groups(ctx, groups)
	moved := w.groups.handled.Where(func(g plan.Group, _ kafka.TopicPartition) bool { return w.groups.hadMembers[g] })
	commits := plan.Commits(wanted, local.offsets, moved)
	maps.DeleteFunc(commits, func(g plan.Group, _ map[kafka.TopicPartition]plan.Committed) bool { return local.failures[g] != nil })
	failures := w.home.commit(ctx, commits)
	maps.Copy(failures, local.failures)
	for g, positions := range wanted {
		if errors.Is(failures[g], errMembers) {
			w.groups.hadMembers[g] = true
		}
		if failures[g] == nil || errors.Is(failures[g], errMembers) {
			w.groups.handled.Note(g, positions)
		} else if g.Share {
			failures[g] = cmp.Or(err, failures[g])
		}
	}
	return failures
}

func merged(all ...reasons) reasons {
	sum := reasons{}
	for _, some := range all {
		maps.Copy(sum, some)
	}
	return sum
}
