package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// topicFollower gives each topic that a link selects a mirror with the same partitions and configs, and stops the mirrors of topics that
// the source has lost.
type topicFollower struct {
	*linkView
	// suspects are the topics that the source's brokers have called deleted or recreated, and since when.
	suspects map[string]time.Time
	// skippedSince has the topics that the last round has skipped, and since when all rounds have.
	skippedSince map[string]time.Time
}

// selectTopics returns the names of the topics that a link selects, in order.
func (f *topicFollower) selectTopics(ctx context.Context, topics sourceTopics) (names []string, err error) {
	matcher, err := f.link.Topics.Compile()
	if err != nil {
		return nil, err
	}
	for _, name := range sortedKeys(topics) {
		if p := f.link.TenantOf(name); p != "" {
			if f.copies(p) {
				names = append(names, name)
			}
			continue
		}
		selected, err := matcher.Selects(ctx, name)
		if err != nil {
			return nil, err
		}
		if selected && plan.Eligible(f.link, topics[name]) {
			names = append(names, name)
		}
	}
	return names, nil
}

// topicRound is one round's work on the topics.
type topicRound struct {
	topics sourceTopics
	// selected has all that count as the link's, and fresh those of them that are to become mirrors.
	selected, fresh         []string
	skipped, skippedConfigs reasons
	// configs has those that are to follow, for the mirrors and the fresh topics.
	configs map[string]map[string]string
	// rows are for the report, and nil if the round failed before. followed says that the controller has decided on all of them.
	rows     []report.SourceTopic
	followed bool
	// unfinished has the tenants with a partition that could not be created yet. The link's other topics have no prefix.
	unfinished map[tenant.Prefix]bool
}

// followTopics creates the mirrors of new topics, and brings partitions and leader epochs up to date, and configs too if asked.
func (f *topicFollower) followTopics(ctx context.Context, topics sourceTopics, withConfigs bool) (*topicRound, error) {
	r := &topicRound{
		topics: topics, skipped: reasons{}, skippedConfigs: reasons{}, configs: map[string]map[string]string{}, unfinished: map[tenant.Prefix]bool{},
	}
	if err := f.sortTopics(ctx, r); err != nil {
		return r, err
	}
	intact := f.intact(topics)
	existing := intact.Names()
	if withConfigs {
		f.readConfigs(ctx, r, slices.Concat(r.fresh, existing))
	} else { // The topics of a tenant that is being promoted follow one last time.
		f.readConfigs(ctx, r, slices.Concat(r.fresh, intact.Released().Where(func(m plan.Mirror) bool { return m.WithTenant }).Names()))
	}
	f.measureTables(ctx, r)
	starts, startErr := f.readStarts(ctx, r, existing)
	image := f.home.Metadata.Image()
	var changes []mirror.Change
	for _, name := range slices.Concat(r.fresh, existing) {
		m := f.mirrors[name]
		if r.configs[name] == nil && m.Local != nil {
			r.configs[name] = m.Followed
		}
		r.configs[name] = plan.WithoutInheritedLimits(image, f.link, m, r.configs[name])
		if change, needed := plan.Follow(image, f.link, m, topics[name], r.configs[name], starts); needed && r.skipped[name] == "" {
			changes = append(changes, change)
		}
	}
	outcomes, refusals, err := f.home.follow(ctx, f.link, changes)
	for i, refused := range refusals {
		if refused != nil {
			r.skipped[f.link.Prefix.Cut(changes[i].Topic)] = errcode.Text(refused)
		}
	}
	f.refresh()
	if err == nil {
		f.noteDifferences(r, outcomes)
	}
	r.rows = f.selection(r)
	r.followed = err == nil
	f.status.skip(report.SkippedTopic, r.skipped)
	if withConfigs {
		f.status.skip(report.SkippedConfig, r.skippedConfigs)
	} else {
		f.status.skipMore(report.SkippedConfig, r.skippedConfigs)
	}
	return r, errors.Join(err, startErr)
}

// sortTopics finds the topics that the link selects, and those of them that can become mirrors.
func (f *topicFollower) sortTopics(ctx context.Context, r *topicRound) error {
	matching, err := f.selectTopics(ctx, r.topics)
	if err != nil {
		return err
	}
	var states map[string]*report.Mirror
	var statesErr error
	others := slices.DeleteFunc(slices.Clone(matching), func(name string) bool { return f.mirrors[name].Local != nil })
	if len(others) > 0 {
		states, _, statesErr = f.remote.mirrors(ctx, others)
	}
	shared, sharedErr := f.sharedTopics(ctx, others)
	f.status.skip(report.SkippedShared, shared)
	image := f.home.Metadata.Image()
	loops := reasons{}
	for _, name := range matching {
		if f.mirrors[name].Local != nil {
			r.selected = append(r.selected, name)
			continue
		}
		if shared[name] != "" {
			continue
		}
		// Mirroring a topic that the source itself mirrors from here would make a loop. For a link into a tenant, only that tenant's cluster id
		// means this cluster.
		if there := states[name]; there != nil && there.IsReadOnly() && there.SourceClusterID == f.home.clusterID() {
			if image.TopicByName(f.link.Prefix.Add(name)) == nil { // Otherwise it is just a primary's topic.
				loops[name] = "the source has it as a mirror of this cluster"
			}
			continue
		}
		r.selected = append(r.selected, name)
		if obstacle := plan.Obstacle(image, f.link, r.topics[name]); obstacle != "" {
			r.skipped[name] = obstacle
		} else if statesErr != nil {
			r.skipped[name] = "it may be a mirror of this cluster: " + statesErr.Error()
		} else if sharedErr != nil {
			r.skipped[name] = "it may be a shared topic: " + sharedErr.Error()
		} else {
			r.fresh = append(r.fresh, name)
		}
	}
	f.status.skip(report.SkippedLoop, loops)
	return nil
}

// readConfigs reads the configs of some of a round's topics.
func (f *topicFollower) readConfigs(ctx context.Context, r *topicRound, names []string) {
	described, failures := f.remote.configs(ctx, kmsg.ConfigResourceTypeTopic, names)
	for name, err := range failures {
		if why := "its configs cannot be read: " + err.Error(); f.mirrors[name].Local == nil {
			r.skipped[name] = why // With this cluster's defaults, retention could delete what the source keeps.
		} else {
			r.skippedConfigs[name] = why
		}
	}
	for _, name := range names {
		if failures[name] != nil {
			continue
		}
		t := r.topics[name]
		d := described[name]
		t.MinISR, _ = strconv.Atoi(d.Effective[mirror.MinISRConfig]) // A source that does not tell demands none.
		t.Own = d.Own
		configs, invalid := plan.Configs(d.Effective)
		f.mirrors[name].AddChosen(configs, d)
		f.mirrors[name].AddTiering(f.home.Metadata.Image(), f.link, configs, d)
		r.topics[name] = t
		r.configs[name] = configs
		for config, why := range invalid {
			r.skippedConfigs[name+" "+config] = why
		}
	}
}

// readStarts returns where the partitions begin that do not exist here.
func (f *topicFollower) readStarts(ctx context.Context, r *topicRound, existing []string) (offsets, error) {
	var first, added []kafka.TopicPartition
	for _, name := range r.fresh {
		first = append(first, plan.PartitionsOf(name, 0, len(r.topics[name].Epochs))...)
	}
	for _, name := range existing {
		added = append(added, plan.PartitionsOf(name, len(f.mirrors[name].Local.Partitions), len(r.topics[name].Epochs))...)
	}
	starts, firstErr := f.remote.starts(ctx, first, f.link.Start())
	addedStarts, addedErr := f.remote.starts(ctx, added, mirror.Earliest)
	maps.Copy(starts, addedStarts)
	err := cmp.Or(firstErr, addedErr)
	for _, p := range slices.Concat(first, added) {
		if _, known := starts[p]; !known && r.skipped[p.Topic] == "" {
			r.skipped[p.Topic] = "the start of a new partition is not known: " + orNoAnswer(err).Error()
			r.unfinished[f.link.TenantOf(p.Topic)] = true
		}
	}
	return starts, err
}

// noteDifferences names the settings in which mirrors are not like the source's topics. Outcomes has those that a dry run would create.
func (f *topicFollower) noteDifferences(r *topicRound, outcomes map[string]mirror.Outcome) {
	image := f.home.Metadata.Image()
	for name, o := range outcomes {
		for config, value := range f.link.Configs {
			if o.Configs[config] != value {
				r.skippedConfigs[name+" "+config] = "the source's configs do not go with the link's value, " + value
			}
		}
	}
	for name, m := range f.intact(r.topics) {
		outcomes[name] = m.Outcome(image)
		if f.home.dry || r.skipped[name] != "" {
			delete(r.configs, name) // It has not been given them.
		}
	}
	node := metadata.Configs(image, f.home.Node)
	for name, o := range outcomes {
		for config, why := range plan.Differences(f.link, r.topics[name], r.configs[name], o, node) {
			r.skippedConfigs[name+" "+config] = why
		}
	}
}

// selection returns a row for each selected topic. It is called after the round's changes.
func (f *topicFollower) selection(r *topicRound) []report.SourceTopic {
	rows := make([]report.SourceTopic, len(r.selected))
	earlier := f.skippedSince
	f.skippedSince = map[string]time.Time{}
	for i, name := range r.selected {
		t := r.topics[name]
		m := f.mirrors[name]
		if m.IsMirror() && t.Code != errcode.None {
			r.skipped[name] = "the source answers " + t.Code.Name()
		} else if m.IsMirror() && !m.Matches(t) {
			r.skipped[name] = "the mirror here is of an earlier topic of that name, and is kept until 'chancery mirrors resync'"
		}
		rows[i] = report.SourceTopic{Topic: name, Partitions: int32(len(t.Epochs)), Replicas: t.Replicas, Skipped: r.skipped[name]}
		if rows[i].Skipped != "" && f.link.TenantOf(name) != "" && !f.home.dry {
			f.skippedSince[name] = cmp.Or(earlier[name], time.Now())
			rows[i].MayPass = time.Since(f.skippedSince[name]) < report.SettleTime
		}
	}
	return rows
}

// starts returns where new partitions begin. Those that begin at the end do so before the transactions that are open.
func (r remote) starts(ctx context.Context, partitions []kafka.TopicPartition, startMs int64) (offsets, error) {
	if startMs == mirror.Earliest {
		return r.listOffsets(ctx, partitions, startMs, storage.ReadUncommitted)
	}
	// The end is read first, so that it cannot be beyond a record that the lookup by time did not see.
	ends, err := r.listOffsets(ctx, partitions, mirror.Latest, storage.ReadCommitted)
	if startMs == mirror.Latest {
		return ends, err
	}
	starts, lookupErr := r.listOffsets(ctx, slices.Collect(maps.Keys(ends)), startMs, storage.ReadCommitted)
	for p, offset := range starts {
		if offset < 0 {
			starts[p] = ends[p]
		}
	}
	return starts, cmp.Or(err, lookupErr)
}

// startPatience is how long a source may list no topic after an outage. When a cluster with ZooKeeper starts, its brokers learn of each
// other before they learn of the topics.
const startPatience = 5 * time.Minute

// stopLost stops the mirrors whose topics were deleted or recreated. A list of all topics also lacks those that the link may not
// describe, and one broker's metadata can be stale. So several brokers are asked by name, and must agree twice, a round apart.
func (f *topicFollower) stopLost(ctx context.Context, topics sourceTopics) error {
	if time.Since(f.outage) < startPatience {
		f.suspects = nil
		return nil
	}
	doubtful := f.mirrors.Where(func(m plan.Mirror) bool {
		t, listed := topics[f.link.Prefix.Cut(m.Local.Name)]
		if !m.IsMirror() || (listed && m.Matches(t)) {
			return false
		}
		suspicion := mirror.Stop{Reason: mirror.Deleted}
		if listed {
			suspicion.Reason = mirror.Recreated
		}
		_, isNews := m.StopAll(suspicion)
		return isNews
	})
	earlier := f.suspects
	unseen := reasons{}
	f.suspects = map[string]time.Time{}
	views := f.remote.describeAtEachBroker(ctx, f.link, doubtful.Names())
	var changes []mirror.Change
	for name, m := range doubtful {
		var stop *mirror.Stop
		for _, view := range views {
			t, answered := view[name]
			stop = m.Loss(t)
			if stop == nil || !answered {
				stop = nil
				if t.Code != errcode.None {
					unseen[name] = "the source answers " + t.Code.Name()
				}
				break
			}
		}
		if stop == nil {
			continue
		}
		f.suspects[name] = cmp.Or(earlier[name], time.Now())
		if change, isNews := m.StopAll(*stop); isNews && time.Since(f.suspects[name]) >= f.interval/2 {
			changes = append(changes, change)
			f.logger.Warn("stopping a mirror", "topic", m.Local.Name, "reason", stop.Reason, "detail", stop.Detail)
		}
	}
	f.status.skipMore(report.SkippedTopic, unseen)
	return f.home.changeAll(ctx, changes...)
}

// describeAtEachBroker returns what each broker that answers says of some topics.
func (r remote) describeAtEachBroker(ctx context.Context, link *mirror.Link, names []string) []sourceTopics {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	brokers := r.brokers()
	views := make([]sourceTopics, len(brokers))
	workers.Each(len(brokers), fanOut, func(i int) {
		views[i], _, _ = describeTopics(ctx, brokers[i], link, names, false)
	})
	return slices.DeleteFunc(views, func(view sourceTopics) bool { return view == nil })
}

// fanOut bounds the requests that a link has in flight.
const fanOut = 16
