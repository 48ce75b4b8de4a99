package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// groupState is what a worker has in memory about group offsets. Losing it costs only a wait.
type groupState struct {
	// trails are by whole tenant, so that one which lags holds back no other's offsets. The link's other groups have no prefix.
	trails           map[tenant.Prefix]*trails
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
	// ledBack has the shared topics that the source was last seen to mirror from here.
	ledBack map[string]bool
}

func newGroupState() groupState {
	return groupState{
		trails: map[tenant.Prefix]*trails{}, transactional: map[plan.Group]bool{}, handled: plan.GroupOffsets{}, hadMembers: map[plan.Group]bool{},
		ledBack: map[string]bool{},
	}
}

// trails has the strict one for the groups that may commit in transactions, and the plain one for the others.
type trails struct{ plain, strict trail }

func (g *groupState) allTrails() (all []*trail) {
	for _, t := range g.trails {
		all = append(all, &t.plain, &t.strict)
	}
	return all
}

// completeness says whether all groups were listed, and every selected topic that can be mirrored is.
type completeness struct {
	all    bool
	except map[tenant.Prefix]bool
}

type trail struct {
	plan.Trail
	// groups counts those that the last reading has committed. refused and troubles are those of the last attempt.
	groups   int
	refused  reasons
	troubles map[kafka.TopicPartition]string
}

// addReading reads the source's ends, which completes a reading of its groups at a time.
func (w *worker) addReading(ctx context.Context, at time.Time, v *groupView, topics sourceTopics, c completeness, checkTransactions bool) error {
	intact := w.intact(topics)
	g := &w.groups
	isShared := w.sharedTest()
	follows := func(group plan.Group, p kafka.TopicPartition) bool {
		if w.link.TenantOf(group.Name) != w.link.TenantOf(p.Topic) {
			return isShared(group, p) && (intact[p.Topic].Local != nil || !w.mirrors[p.Topic].IsMirror())
		}
		return intact[p.Topic].Local != nil
	}
	all := v.offsets.Where(follows)
	complete := c.all && len(c.except) == 0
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
			return follows(group, p) && (all[group] != nil || v.failures[group] != nil)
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
	return w.addToTrails(ctx, at, all, topics, c)
}

// addToTrails gives each tenant a reading of its own, with the ends of the partitions to which its applications can write.
func (w *worker) addToTrails(ctx context.Context, at time.Time, all plan.GroupOffsets, topics sourceTopics, c completeness) error {
	g := &w.groups
	groups := lists.Group(slices.Collect(maps.Keys(all)), func(group plan.Group) tenant.Prefix { return w.link.TenantOf(group.Name) })
	writable := w.mirrors.Running()
	maps.DeleteFunc(writable, func(name string, _ plan.Mirror) bool { return groups[w.link.TenantOf(name)] == nil })
	ends, err := w.readEnds(ctx, topics, writable)
	endsOf := map[tenant.Prefix]offsets{}
	for p := range groups {
		endsOf[p] = offsets{}
	}
	for p, end := range ends {
		endsOf[w.link.TenantOf(p.Topic)][p] = end
	}
	limits := w.sharedLimits(ctx, all.Where(func(group plan.Group, p kafka.TopicPartition) bool {
		return w.link.TenantOf(group.Name) != w.link.TenantOf(p.Topic)
	}))
	maps.DeleteFunc(g.trails, func(p tenant.Prefix, _ *trails) bool { return groups[p] == nil && c.all })
	var troubled []kafka.TopicPartition
	for _, t := range g.trails {
		troubled = slices.AppendSeq(troubled, maps.Keys(t.strict.troubles))
	}
	noTransactions := w.withoutTransactions(ctx, troubled)
	for p, own := range groups {
		if g.trails[p] == nil {
			plain := plan.Trail{MaxWait: w.offsetsMaxWait}
			strict := plan.Trail{MaxWait: w.offsetsMaxWait, Strict: true}
			g.trails[p] = &trails{trail{Trail: plain}, trail{Trail: strict}}
		}
		plain := plan.Reading{At: at, Ends: endsOf[p], Offsets: plan.GroupOffsets{}, Shared: offsets{}}
		strict := plan.Reading{At: at, Offsets: plan.GroupOffsets{}, Shared: plain.Shared, NoTransactions: noTransactions}
		for _, group := range own {
			if g.transactional[group] {
				strict.Offsets[group] = all[group]
				strict.Ends = endsOf[p]
			} else {
				plain.Offsets[group] = all[group]
			}
			for partition := range all[group] {
				if limit, known := limits[partition]; known && w.link.TenantOf(partition.Topic) != p {
					plain.Shared[partition] = limit
				}
			}
		}
		g.trails[p].plain.Add(plain)
		if c.all && !c.except[p] {
			g.trails[p].strict.Add(strict)
		}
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

// readEnds returns the source's end of every partition of some running mirrors.
func (w *worker) readEnds(ctx context.Context, topics sourceTopics, running plan.Mirrors) (offsets, error) {
	intact := w.intact(topics)
	var partitions []kafka.TopicPartition
	for name := range running {
		if intact[name].Local != nil {
			partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
		}
	}
	ends, err := w.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	for _, p := range slices.Concat(partitions, running.Partitions()) {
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
	needed := map[string]bool{}
	for _, t := range g.allTrails() {
		t.Topics(needed)
	}
	running := w.mirrors.Running()
	maps.DeleteFunc(running, func(name string, _ plan.Mirror) bool { return !needed[name] })
	stable := w.home.logs(ctx, running, (*storagev1.MirrorLog).GetLastStableOffset)
	w.look()
	maps.DeleteFunc(g.trails, func(p tenant.Prefix, _ *trails) bool { return p != "" && !w.copies(p) })
	readings := map[*trail]*plan.Reading{}
	arrived := plan.GroupOffsets{}
	for _, t := range g.allTrails() {
		if _, waits := t.Since(); !waits {
			continue
		}
		var reading *plan.Reading
		reading, t.troubles = t.Take(time.Now(), w.mirrors, stable)
		if reading != nil {
			readings[t] = reading
			for group, positions := range reading.Offsets {
				// A group that has just begun to use transactions is in both trails. The strict one, which comes second, has the later reading.
				arrived[group] = positions
			}
		}
		if since, waits := t.Since(); waits {
			if at := time.Now().Add(pollAfter(since, w.interval)); next.IsZero() || at.Before(next) {
				next = at
			}
		}
	}
	failures := w.commit(ctx, arrived)
	for t, reading := range readings {
		g.noteCommit(t, reading, failures)
	}
	w.reportGroups()
	return next
}

func (g *groupState) noteCommit(t *trail, reading *plan.Reading, failures map[plan.Group]error) {
	t.refused = reasons{}
	t.groups = 0
	for group := range reading.Offsets {
		if err := failures[group]; err != nil {
			t.refused[group.Name] = err.Error()
		} else {
			t.groups++
		}
	}
	for group, at := range reading.AsOf {
		if failures[group] == nil || errors.Is(failures[group], errMembers) {
			g.freshness.Reach(group, at)
		}
	}
}

func (w *worker) reportGroups() {
	g := &w.groups
	troubles := reasons{}
	refused := reasons{}
	followed := 0
	for _, t := range g.allTrails() {
		for p, why := range t.troubles {
			troubles[p.String()] = why
		}
		maps.Copy(refused, t.refused)
		followed += t.groups
	}
	maps.Copy(refused, g.unread)
	w.status.skip(report.SkippedOffsets, troubles)
	w.status.skip(report.SkippedGroup, refused)
	stale := g.freshness.Stale(w.offsetsMaxWait)
	w.status.update(func(row *report.MirrorLink) {
		row.GroupsFollowed = followed
		row.OffsetsMs = max(g.freshness.Oldest().UnixMilli(), 0)
		row.StaleGroups = stale[:min(len(stale), maxSkipped)]
	})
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
