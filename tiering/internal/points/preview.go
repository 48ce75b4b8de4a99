package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

const (
	// maxPreviews bounds the previews in progress, and previewTimeout each of them.
	maxPreviews    = 8
	previewTimeout = 10 * time.Minute
	// unclaimedFor is how long a finished preview waits for its question to be repeated.
	unclaimedFor = 2 * time.Second
)

// Previews answers report.RestorePreview, which says what the restore of a topic would bring back, how much space it needs, and whether
// its point is damaged. A preview may take longer than a report may. It therefore runs in the background, and the caller repeats its
// question until the result is there.
type Previews struct {
	*Env
	mu      sync.Mutex
	running map[string]chan report.TopicPreview
	wait    sync.WaitGroup
}

// Get returns a preview, or no row if it is not ready soon. life ends the work. overrides are the configs that the restore will change.
func (p *Previews) Get(life, ctx context.Context, topic string, at time.Time, overrides map[string]string) (out report.Result[report.TopicPreview]) {
	key := fmt.Sprintf("%s %s %q", topic, stamp(at), overrides)
	p.mu.Lock()
	result := p.running[key]
	if result == nil && len(p.running) < maxPreviews && life.Err() == nil {
		result = make(chan report.TopicPreview)
		if p.running == nil {
			p.running = map[string]chan report.TopicPreview{}
		}
		p.running[key] = result
		p.wait.Go(func() { p.work(life, key, topic, at, overrides, result) })
	}
	p.mu.Unlock()
	// Only one caller receives a result. Any other gets no row and asks again, as does one that has found no room: its channel is nil.
	select {
	case preview := <-result:
		out.Rows = append(out.Rows, preview)
	case <-time.After(reportrpc.Timeout / 2):
	case <-ctx.Done():
	}
	return out
}

// Wait returns when all work has ended.
func (p *Previews) Wait() { p.wait.Wait() }

func (p *Previews) work(life context.Context, key, topic string, at time.Time, overrides map[string]string, result chan<- report.TopicPreview) {
	ctx, cancel := context.WithTimeout(life, previewTimeout)
	defer cancel()
	preview, err := p.preview(ctx, topic, at, overrides)
	if err != nil {
		preview = report.TopicPreview{Refusal: err.Error()}
	}
	select {
	case result <- preview:
	case <-time.After(unclaimedFor):
	case <-life.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, key)
}

// find returns the point from which a topic is restored. Without a time that is the last one of the topic that was deleted last, if
// there is one: clients often create a topic of the same name again.
func (e *Env) find(ctx context.Context, name string, at time.Time) (*Point, *Topic, error) {
	p, skipped, err := e.writersBucket().newest(ctx, at)
	if p != nil && err == nil {
		_, err = e.writersBucket().Obey(ctx, p)
	}
	if err != nil {
		return nil, nil, err
	}
	image := e.Metadata.Image()
	usable := func(t *Topic) bool {
		return t != nil && t.Name == name && !t.Restoring && !metadata.IsPurged(image, name, t.ID)
	}
	p = cmp.Or(p, new(Point))
	wanted := p.topic(name)
	prefersDeleted := !usable(wanted) || at.IsZero() && image.Topic(wanted.ID) != nil
	// The bucket is read again below. A point that is written meanwhile must not count, because it lacks a topic that has just been
	// deleted. A damaged one must, so that it is reported.
	if skipped == nil {
		at = cmp.Or(p.Time, at)
	}
	if prefersDeleted {
		for _, t := range p.Deleted {
			if usable(&t) {
				wanted = &t
				at = t.To
			}
		}
	}
	chosen, err := e.writersBucket().chooseFor(ctx, name, at)
	if err != nil {
		return nil, nil, err
	}
	if !usable(wanted) {
		return nil, nil, fmt.Errorf("the recovery point of %s has no topic %s; 'chancery recovery list' shows what can be restored", stamp(p.Time), name)
	}
	if t := chosen.topic(name); usable(t) && t.ID == wanted.ID {
		return chosen, t, nil
	}
	// The atomic point is older than the topic.
	chosen, _, err = e.writersBucket().newest(ctx, at)
	if err != nil {
		return nil, nil, err
	}
	if chosen == nil || !usable(chosen.topic(name)) {
		return nil, nil, fmt.Errorf("the last recovery point with topic %s has just expired", name)
	}
	return chosen, chosen.topic(name), nil
}

// preview finds a topic's point, estimates the restore's space and what retention would delete at once, and checks the point's objects.
func (e *Env) preview(ctx context.Context, name string, at time.Time, overrides map[string]string) (report.TopicPreview, error) {
	p, t, err := e.find(ctx, name, at)
	if err != nil {
		return report.TopicPreview{}, err
	}
	out := report.TopicPreview{
		Point: int64(p.ID), Time: p.Time, Doubt: p.atomicityFor(name).Doubt,
		Replicas: t.Replicas, Configs: e.configsOf(p, t), LeaderEpoch: t.leaderEpoch(), Partitions: t.Offsets(),
	}
	if out.Doubt != "" { // The hint is left out if that point cannot be read.
		if atomic, err := e.writersBucket().point(ctx, p.atomicityFor(name).Atomic); err == nil && atomic.topic(name) != nil {
			out.NewestAtomic = atomic.Time
		}
	}
	own := maps.Clone(out.Configs)
	maps.Copy(own, overrides)
	image := e.Metadata.Image()
	config := e.config(image, own)
	stored := newReader(e.writersBucket(), e.Segments, p)
	space, err := stored.space(ctx, t, &config, uploads(image, &config), e.Clock.Now())
	if err != nil {
		return out, err
	}
	out.Space = &space
	out.Expiring, err = stored.expiring(ctx, t, &config, e.Clock.Now())
	if err != nil {
		return out, err
	}
	c := newChecker(e.writersBucket(), e.Segments, false)
	newest, _, err := c.bucket.newest(ctx, time.Time{})
	if err == nil && newest != nil && newest.ID != p.ID { // The restore does not need that point.
		c.newest = newReader(c.bucket, e.Segments, newest)
	}
	err = c.check(ctx, p, t.ID)
	if errors.Is(err, ErrDamaged) {
		out.Damage = err.Error()
		return out, nil
	}
	return out, err
}

// configsOf returns the configs of a restored topic. If a cluster default for retention or cleanup has changed since the point, the topic
// gets the old value as its own config, so that it keeps the same records.
func (e *Env) configsOf(p *Point, t *Topic) map[string]string {
	configs := map[string]string{}
	for key, value := range e.defaults(e.Metadata.Image()) {
		if then, ok := p.Defaults[key]; ok && then != value && !internaltopic.Is(t.Name) {
			configs[key] = then
		}
	}
	if policy, ok := configs[string(configdef.CleanupPolicy)]; ok {
		configs[string(configdef.CleanupPolicy)] = configdef.PolicyToKeep(policy, t.Configs)
	}
	maps.Copy(configs, t.Configs)
	// They name the nodes of moves that were running then.
	delete(configs, "leader.replication.throttled.replicas")
	delete(configs, "follower.replication.throttled.replicas")
	return configs
}
