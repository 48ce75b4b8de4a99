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

// offsetFollower copies the offsets of groups. An offset must not arrive before the records that its group has read and written, so each
// round's offsets first wait in a trail: see plan.Trail. All of this is only in memory, and losing it costs only a wait.
type offsetFollower struct {
	*linkView
	// trails are by whole tenant, so that one which lags holds back no other's offsets. The link's other groups have no prefix.
	trails map[tenant.Prefix]*trails
	// transactional has each group that was checked, and whether it may commit in transactions.
	transactional map[plan.Group]bool
	// withTransactions has the partitions in trouble (stopped, paused or lagging), and whether a transactional producer was seen there.
	withTransactions map[kafka.TopicPartition]bool
	// handled has the last offsets that were committed here, or left alone because the group has members here.
	handled plan.GroupOffsets
	// hadMembers has the groups that have been in use here.
	hadMembers map[plan.Group]bool
	// drained has the last ends at which share groups had no record left.
	drained plan.GroupOffsets
	// unread are the groups that the source did not give in the last round.
	unread    reasons
	freshness plan.Freshness
	// reversalDone has the shared topics that the source mirrored from here, with no cut pending, when sharedLimits last asked.
	reversalDone map[string]bool
	deletions    groupDeletions
}

func newOffsetFollower(v *linkView) *offsetFollower {
	return &offsetFollower{
		linkView: v, trails: map[tenant.Prefix]*trails{}, transactional: map[plan.Group]bool{}, handled: plan.GroupOffsets{},
		hadMembers: map[plan.Group]bool{}, reversalDone: map[string]bool{},
		deletions: groupDeletions{copied: plan.GroupOffsets{}, examined: map[tenant.Prefix]bool{}},
	}
}

// trails has the strict one for the groups that may commit in transactions, and the plain one for the others.
type trails struct{ plain, strict trail }

func (f *offsetFollower) allTrails() (all []*trail) {
	for _, t := range f.trails {
		all = append(all, &t.plain, &t.strict)
	}
	return all
}

// forgetTopics keeps the offsets in deleted topics, which a round has read before it learned of that, from reaching the next topics of those names.
func (f *offsetFollower) forgetTopics(v *groupView, deleted map[string]bool) {
	if len(deleted) == 0 {
		return
	}
	stays := func(_ plan.Group, p kafka.TopicPartition) bool { return !deleted[p.Topic] }
	v.offsets = v.offsets.Where(stays)
	f.drained = f.drained.Where(stays)
	for _, t := range f.allTrails() {
		t.ForgetTopics(deleted)
	}
}

// completeness says whether a reading is complete. all means that every group was listed, and the controller has decided on every selected topic.
// except has the tenants of which a partition could not be created yet. The strict trail takes only complete readings, since a transaction's
// output may be in the missing partition.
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

// addReading takes the groups' offsets that were read from the source at a time, and keeps those that can follow. It finds out which groups may
// commit in transactions, reads the source's ends, and queues the result in the trails.
func (f *offsetFollower) addReading(ctx context.Context, at time.Time, v *groupView, topics sourceTopics, c completeness, checkTransactions bool) error {
	intact := f.intact(topics)
	isShared := f.sharedTest()
	follows := func(group plan.Group, p kafka.TopicPartition) bool {
		if f.link.TenantOf(group.Name) != f.link.TenantOf(p.Topic) {
			return isShared(group, p) && (intact[p.Topic].Local != nil || !f.mirrors[p.Topic].IsMirror())
		}
		return intact[p.Topic].Local != nil
	}
	all := v.offsets.Where(follows)
	complete := c.all && len(c.except) == 0
	f.unread = v.unread()
	f.freshness.List(at, slices.AppendSeq(slices.Collect(maps.Keys(all)), maps.Keys(v.failures)), complete)
	// A group that stands still is up to date, whatever its trail waits for.
	moving := all.Where(func(group plan.Group, p kafka.TopicPartition) bool {
		handled, known := f.handled[group][p]
		return !known || handled != all[group][p]
	})
	for group := range all {
		if moving[group] == nil && v.failures[group] == nil {
			f.freshness.Reach(group, at)
		}
	}
	if complete {
		f.handled = f.handled.Where(func(group plan.Group, p kafka.TopicPartition) bool {
			return follows(group, p) && (all[group] != nil || v.failures[group] != nil)
		})
		gone := func(group plan.Group, _ bool) bool { return all[group] == nil && v.failures[group] == nil }
		maps.DeleteFunc(f.transactional, gone)
		maps.DeleteFunc(f.hadMembers, gone)
	}
	// Each new group is checked before its first offset is committed.
	for group := range all {
		_, known := f.transactional[group]
		checkTransactions = checkTransactions || !known
	}
	if checkTransactions && len(all) > 0 {
		may := f.remote.mayUseTransactions(ctx, topics)
		for group := range all {
			f.transactional[group] = f.transactional[group] || may(group)
		}
	}
	for group := range v.unstable {
		f.transactional[group] = true
	}
	return f.addToTrails(ctx, at, all, topics, c)
}

// addToTrails gives each tenant a reading of its own, with the ends of the partitions to which its applications can write.
func (f *offsetFollower) addToTrails(ctx context.Context, at time.Time, all plan.GroupOffsets, topics sourceTopics, c completeness) error {
	groups := lists.Group(slices.Collect(maps.Keys(all)), func(group plan.Group) tenant.Prefix { return f.link.TenantOf(group.Name) })
	writable := f.mirrors.Running()
	maps.DeleteFunc(writable, func(name string, _ plan.Mirror) bool { return groups[f.link.TenantOf(name)] == nil })
	ends, err := f.readEnds(ctx, topics, writable)
	endsOf := map[tenant.Prefix]offsets{}
	for p := range groups {
		endsOf[p] = offsets{}
	}
	for p, end := range ends {
		endsOf[f.link.TenantOf(p.Topic)][p] = end
	}
	limits := f.sharedLimits(ctx, all.Where(func(group plan.Group, p kafka.TopicPartition) bool {
		return f.link.TenantOf(group.Name) != f.link.TenantOf(p.Topic)
	}))
	maps.DeleteFunc(f.trails, func(p tenant.Prefix, _ *trails) bool { return groups[p] == nil && c.all })
	var troubled []kafka.TopicPartition
	for _, t := range f.trails {
		troubled = slices.AppendSeq(troubled, maps.Keys(t.strict.troubles))
	}
	noTransactions := f.withoutTransactions(ctx, troubled)
	for p, own := range groups {
		if f.trails[p] == nil {
			plain := plan.Trail{MaxWait: f.offsetsMaxWait}
			strict := plan.Trail{MaxWait: f.offsetsMaxWait, Strict: true}
			f.trails[p] = &trails{trail{Trail: plain}, trail{Trail: strict}}
		}
		plain := plan.Reading{At: at, Ends: endsOf[p], Offsets: plan.GroupOffsets{}, Shared: offsets{}}
		strict := plan.Reading{At: at, Offsets: plan.GroupOffsets{}, Shared: plain.Shared, NoTransactions: noTransactions}
		for _, group := range own {
			if f.transactional[group] {
				strict.Offsets[group] = all[group]
				strict.Ends = endsOf[p]
			} else {
				plain.Offsets[group] = all[group]
			}
			for partition := range all[group] {
				if limit, known := limits[partition]; known && f.link.TenantOf(partition.Topic) != p {
					plain.Shared[partition] = limit
				}
			}
		}
		f.trails[p].plain.Add(plain)
		if c.all && !c.except[p] {
			f.trails[p].strict.Add(strict)
		}
	}
	return err
}

// withoutTransactions returns those of the partitions in trouble that the source knows to have no transactional producer. The source
// forgets idle producers, so one that was seen is remembered for as long as the trouble lasts.
func (f *offsetFollower) withoutTransactions(ctx context.Context, troubled []kafka.TopicPartition) map[kafka.TopicPartition]bool {
	earlier := f.withTransactions
	without := map[kafka.TopicPartition]bool{}
	f.withTransactions = map[kafka.TopicPartition]bool{}
	if len(troubled) == 0 {
		return without
	}
	found, _ := f.remote.producers(ctx, troubled)
	for _, p := range troubled {
		producers, known := found[p]
		f.withTransactions[p] = earlier[p] || slices.ContainsFunc(producers, func(producer activeProducer) bool {
			return producer.CoordinatorEpoch >= 0 || producer.CurrentTxnStartOffset >= 0
		})
		without[p] = known && !f.withTransactions[p]
	}
	return without
}

// readEnds returns the source's end of every partition of some running mirrors.
func (f *offsetFollower) readEnds(ctx context.Context, topics sourceTopics, running plan.Mirrors) (offsets, error) {
	intact := f.intact(topics)
	var partitions []kafka.TopicPartition
	for name := range running {
		if intact[name].Local != nil {
			partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
		}
	}
	ends, err := f.remote.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	for _, p := range slices.Concat(partitions, running.Partitions()) {
		_, known := ends[p]
		if gone := intact[p.Topic].Local == nil && f.mirrors[p.Topic].Partitions[p.Partition].Stop != nil; !known && !gone {
			ends[p] = plan.UnknownEnd
		}
	}
	return ends, err
}

// commitReadings commits the readings whose data has arrived. It needs no source. It returns when to look again, or the zero time.
func (f *offsetFollower) commitReadings(ctx context.Context) (next time.Time) {
	needed := map[string]bool{}
	for _, t := range f.allTrails() {
		t.Topics(needed)
	}
	running := f.mirrors.Running()
	maps.DeleteFunc(running, func(name string, _ plan.Mirror) bool { return !needed[name] })
	stable := f.home.logs(ctx, running, (*storagev1.MirrorLog).GetLastStableOffset)
	f.refresh()
	maps.DeleteFunc(f.trails, func(p tenant.Prefix, _ *trails) bool { return p != "" && !f.copies(p) })
	readings := map[*trail]*plan.Reading{}
	arrived := plan.GroupOffsets{}
	for _, t := range f.allTrails() {
		if _, waits := t.Since(); !waits {
			continue
		}
		var reading *plan.Reading
		reading, t.troubles = t.Take(time.Now(), f.mirrors, stable)
		if reading != nil {
			readings[t] = reading
			for group, positions := range reading.Offsets {
				// A group that has just begun to use transactions is in both trails. The strict one, which comes second, has the later reading.
				arrived[group] = positions
			}
		}
		if since, waits := t.Since(); waits {
			if at := time.Now().Add(pollAfter(since, f.interval)); next.IsZero() || at.Before(next) {
				next = at
			}
		}
	}
	failures := f.commit(ctx, arrived)
	for t, reading := range readings {
		f.noteCommit(t, reading, failures)
	}
	f.reportGroups()
	return next
}

func (f *offsetFollower) noteCommit(t *trail, reading *plan.Reading, failures map[plan.Group]error) {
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
			f.freshness.Reach(group, at)
		}
	}
}

func (f *offsetFollower) reportGroups() {
	troubles := reasons{}
	refused := reasons{}
	followed := 0
	for _, t := range f.allTrails() {
		for p, why := range t.troubles {
			troubles[p.String()] = why
		}
		maps.Copy(refused, t.refused)
		followed += t.groups
	}
	maps.Copy(refused, f.unread)
	maps.Copy(refused, f.deletions.failures)
	f.status.skip(report.SkippedOffsets, troubles)
	f.status.skip(report.SkippedGroup, refused)
	stale := f.freshness.Stale(f.offsetsMaxWait)
	f.status.update(func(row *report.MirrorLink) {
		row.GroupsFollowed = followed
		row.OffsetsMs = max(f.freshness.Oldest().UnixMilli(), 0)
		row.StaleGroups = stale[:min(len(stale), maxSkipped)]
	})
}

// commit writes those of the source's offsets that differ here, and returns the groups for which that failed.
func (f *offsetFollower) commit(ctx context.Context, wanted plan.GroupOffsets) map[plan.Group]error {
	groups := slices.Collect(maps.Keys(wanted))
	if len(groups) == 0 {
		return nil
	}
	err := f.home.needInternal(ctx, internaltopic.ConsumerOffsets)
	if err != nil {
		v := newGroupView(groups)
		v.unanswered(groups, err)
		return v.failures
	}
	if slices.ContainsFunc(groups, func(g plan.Group) bool { return g.Share }) {
		err = f.home.needInternal(ctx, internaltopic.ShareGroupState)
	}
	local := f.home.groups(ctx, groups)
	moved := f.handled.Where(func(g plan.Group, _ kafka.TopicPartition) bool { return f.hadMembers[g] })
	commits := plan.Commits(wanted, local.offsets, moved)
	maps.DeleteFunc(commits, func(g plan.Group, _ map[kafka.TopicPartition]plan.Committed) bool { return local.failures[g] != nil })
	failures := f.home.commit(ctx, commits)
	maps.Copy(failures, local.failures)
	for g, positions := range wanted {
		if errors.Is(failures[g], errMembers) {
			f.hadMembers[g] = true
		}
		if failures[g] == nil || errors.Is(failures[g], errMembers) {
			f.handled.Note(g, positions)
		} else if g.Share {
			failures[g] = cmp.Or(err, failures[g])
		}
	}
	return failures
}
