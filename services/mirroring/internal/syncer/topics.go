package syncer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/workers"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// selectTopics returns the names of the topics that a link selects, in order.
func selectTopics(ctx context.Context, link *mirror.Link, topics sourceTopics) (names []string, err error) {
	matcher, err := link.Topics.Compile()
	if err != nil {
		return nil, err
	}
	for _, name := range sortedKeys(topics) {
		selected, err := matcher.Selects(ctx, name)
		if err != nil {
			return nil, err
		}
		if selected && plan.Eligible(link, topics[name]) {
			names = append(names, name)
		}
	}
	return names, nil
}

// followTopics creates the mirrors of new topics, and brings partitions and leader epochs up to date, and configs too if asked.
func (w *worker) followTopics(ctx context.Context, topics sourceTopics, withConfigs bool) error {
	selected, err := selectTopics(ctx, w.link, topics)
	if err != nil {
		return err
	}
	image, skipped := w.home.Metadata.Image(), reasons{}
	var fresh []string
	for _, name := range selected {
		if w.mirrors[name].Local != nil {
			continue
		}
		if obstacle := plan.Obstacle(image, w.link, topics[name]); obstacle != "" {
			skipped[name] = obstacle
		} else {
			fresh = append(fresh, name)
		}
	}
	existing := w.intact(topics).Names()
	described := fresh
	if withConfigs {
		described = slices.Concat(fresh, existing)
	}
	configs, minISRs, skippedConfigs := w.readConfigs(ctx, described)
	var first, added []kafka.TopicPartition
	for _, name := range fresh {
		first = append(first, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
	}
	for _, name := range existing {
		added = append(added, plan.PartitionsOf(name, len(w.mirrors[name].Local.Partitions), len(topics[name].Epochs))...)
	}
	starts, firstErr := w.remote.starts(ctx, first, w.link.Start())
	addedStarts, addedErr := w.remote.starts(ctx, added, mirror.Earliest)
	maps.Copy(starts, addedStarts)
	startErr := cmp.Or(firstErr, addedErr)
	for _, p := range slices.Concat(first, added) {
		if _, known := starts[p]; !known {
			skipped[p.Topic] = "the start of a new partition is not known: " + orNoAnswer(startErr).Error()
		}
	}
	var changes []mirror.Change
	for _, name := range slices.Concat(fresh, existing) {
		m := w.mirrors[name]
		switch {
		case configs[name] != nil:
		case m.Local != nil:
			configs[name] = m.Followed
		default:
			// With this cluster's defaults, retention could delete what the source keeps.
			skipped[name] = skippedConfigs[name]
			delete(skippedConfigs, name)
		}
		source := topics[name]
		source.MinISR = minISRs[name]
		if change, needed := plan.Follow(image, w.link, m, source, configs[name], starts); needed && skipped[name] == "" {
			changes = append(changes, change)
		}
	}
	refusals, err := w.home.change(ctx, changes)
	for i, refused := range refusals {
		if refused != nil {
			skipped[w.link.Prefix.Cut(changes[i].Topic)] = errcode.Text(refused)
		}
	}
	w.status.skip(report.SkippedTopic, skipped)
	w.look()
	if err == nil {
		w.noteRejected(configs, skipped, skippedConfigs)
	}
	for name, m := range w.intact(topics) {
		if why := m.Shortfall(w.link, topics[name]); why != "" {
			skippedConfigs[name+" replicas"] = why
		}
	}
	if withConfigs {
		w.status.skip(report.SkippedConfig, skippedConfigs)
	} else {
		w.status.skipMore(report.SkippedConfig, skippedConfigs)
	}
	return errors.Join(err, startErr)
}

// noteRejected adds the configs that the controller has left out of a change which it accepted.
func (w *worker) noteRejected(configs map[string]map[string]string, skippedTopics, skipped reasons) {
	for name, m := range w.mirrors.Running() {
		for config, value := range configs[name] {
			if have, ok := m.Followed[config]; skippedTopics[name] == "" && (!ok || have != value) {
				skipped[name+" "+config] = "a policy or the topic's other configs do not allow " + value
			}
		}
	}
}

// intact returns the running mirrors whose topics the source still has.
func (w *worker) intact(topics sourceTopics) plan.Mirrors {
	return w.mirrors.Where(func(m plan.Mirror) bool {
		t, listed := topics[w.link.Prefix.Cut(m.Local.Name)]
		return listed && m.IsMirror() && m.Matches(t)
	})
}

// readConfigs returns the configs that follow, each topic's min.insync.replicas, and why topics or single configs are left out.
func (w *worker) readConfigs(ctx context.Context, names []string) (map[string]map[string]string, map[string]int, reasons) {
	configs, failures := w.remote.configs(ctx, names)
	minISRs, skipped := map[string]int{}, reasons{}
	for name, err := range failures {
		skipped[name] = "its configs cannot be read: " + err.Error()
	}
	for name, effective := range configs {
		minISRs[name], _ = strconv.Atoi(effective[mirror.MinISRConfig]) // A source that does not tell demands none.
		var invalid map[string]string
		configs[name], invalid = plan.Configs(effective)
		for config, why := range invalid {
			skipped[name+" "+config] = why
		}
	}
	return configs, minISRs, skipped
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

// stopLost stops the mirrors whose topics were deleted or recreated. A list of all topics also lacks those that the link may not
// describe, and one broker's metadata can be stale. So several brokers are asked by name, and must agree twice, a round apart.
func (w *worker) stopLost(ctx context.Context, topics sourceTopics) error {
	doubtful := w.mirrors.Where(func(m plan.Mirror) bool {
		t, listed := topics[w.link.Prefix.Cut(m.Local.Name)]
		if !m.IsMirror() || listed && m.Matches(t) {
			return false
		}
		_, copies := m.StopAll(mirror.Stop{})
		return copies
	})
	earlier, unseen := w.suspects, reasons{}
	w.suspects = map[string]time.Time{}
	views := w.remote.opinions(ctx, w.link, doubtful.Names())
	var changes []mirror.Change
	for name, m := range doubtful {
		var stop *mirror.Stop
		for _, view := range views {
			t, answered := view[name]
			if stop = m.Loss(t); stop == nil || !answered {
				if stop = nil; t.Code != errcode.None {
					unseen[name] = "the source answers " + t.Code.Name()
				}
				break
			}
		}
		if stop == nil {
			continue
		}
		w.suspects[name] = cmp.Or(earlier[name], time.Now())
		if time.Since(w.suspects[name]) >= w.interval/2 {
			change, _ := m.StopAll(*stop)
			changes = append(changes, change)
			w.logger.Warn("stopping a mirror", "topic", m.Local.Name, "reason", stop.Reason, "detail", stop.Detail)
		}
	}
	w.status.skipMore(report.SkippedTopic, unseen)
	return w.home.changeAll(ctx, changes...)
}

// opinions returns what each broker that answers says of some topics.
func (r remote) opinions(ctx context.Context, link *mirror.Link, names []string) []sourceTopics {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	brokers := r.DiscoveredBrokers()
	views := make([]sourceTopics, len(brokers))
	workers.Each(len(brokers), fanOut, func(i int) {
		views[i], _, _ = describeTopics(ctx, brokers[i], link, names)
	})
	return slices.DeleteFunc(views, func(view sourceTopics) bool { return view == nil })
}

// fanOut bounds the requests that a link has in flight.
const fanOut = 16
