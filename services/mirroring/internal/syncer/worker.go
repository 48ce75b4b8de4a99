package syncer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

// minRest is the pause before a round that a client asks for, so that none can keep the source busy.
const minRest = 200 * time.Millisecond

// worker serves one link.
type worker struct {
	settings
	home   home
	open   func(*mirror.Link) (connection, error)
	logger *slog.Logger
	// first is the link as it was at the worker's start.
	first  *mirror.Link
	cancel context.CancelFunc
	status status
	// wake is for the goroutine that runs follow, wakeEnd for the one that runs end, and wakeTenants for the follower's.
	wake, wakeEnd, wakeTenants signal
	follower                   *tenantFollower
	// hurry asks for an early round.
	hurry atomic.Bool
	// notified belongs to the caller of notify.
	notified *metadata.Mirrors

	// The other fields belong to the goroutine that runs follow.
	remote remote
	// image, link, mirrors and tenants are those of the last look at the metadata.
	image   *metadata.Image
	link    *mirror.Link
	mirrors plan.Mirrors
	tenants plan.Tenants
	// expected are the tenants that a dry run would create.
	expected               map[tenant.Prefix]bool
	nextRound, nextConfigs time.Time
	past                   past
	roles                  plan.Roles
	// lastRound is when the last one ended.
	lastRound, failingSince time.Time
	// suspects are the topics that the source's brokers have called deleted or recreated, and since when.
	suspects map[string]time.Time
	// outage is when the source last failed to answer. It is zero once the source has listed a topic again.
	outage     time.Time
	groups     groupState
	nextCommit time.Time
	promotions plan.Promotions
	// tenantPromotions has those of the last round.
	tenantPromotions map[tenant.Prefix]*tenantPromotion
	// fences has the promotions whose fence is settled.
	fences    map[promotion]plan.Fence
	nextAbort time.Time
	abortErr  error
}

// newWorker returns a worker that is not started. The changes of a dry one are only validated.
func newWorker(s *Syncer, link *mirror.Link, dry bool) *worker {
	w := &worker{
		settings: s.settings, home: home{Cluster: s.cluster, prefix: link.Prefix, dry: dry}, open: s.open, first: link,
		logger: s.cluster.Logger.With("link", link.Name), wake: make(signal, 1), wakeEnd: make(signal, 1), wakeTenants: make(signal, 1),
		promotions: plan.Promotions{Quiet: s.settings.quiet, AbortAfter: s.settings.abortAfter}, groups: newGroupState(),
	}
	w.follower = &tenantFollower{
		settings: w.settings, home: w.home, open: w.open, logger: w.logger, status: &w.status, lastWhole: time.Now(),
		followed: map[tenant.Prefix]*followed{},
	}
	w.status.started = time.Now()
	w.outage = time.Now() // It may have begun before this worker.
	return w
}

func startWorker(ctx context.Context, s *Syncer, link *mirror.Link, running *sync.WaitGroup) *worker {
	w := newWorker(s, link, false)
	ctx, w.cancel = context.WithCancel(ctx)
	running.Go(func() { w.follow(ctx) })
	running.Go(func() { w.end(ctx) })
	running.Go(func() { w.follower.watch(ctx, link.Name, w.wakeTenants) })
	return w
}

func (w *worker) notify(image *metadata.Image) {
	if image.Mirrors() != w.notified {
		w.notified = image.Mirrors()
		w.wake.send()
		w.wakeEnd.send()
		w.wakeTenants.send()
	}
}

// follow does all work that needs the source.
func (w *worker) follow(ctx context.Context) {
	defer w.remote.disconnect()
	for pause := time.Duration(0); w.wake.wait(ctx, pause); {
		pause = w.step(ctx)
	}
}

// look reads the metadata, and reports whether the link still exists. A change of the link or its topics makes a round due.
func (w *worker) look() bool {
	image := w.home.Metadata.Image()
	link := image.Mirrors().Link(w.first.Name)
	if w.home.dry {
		link = w.first
	}
	if link == nil {
		return false
	}
	if image == w.image {
		return true
	}
	mirrors := plan.MirrorsOf(image, link)
	tenants := plan.TenantsOf(image, link)
	if link != w.link {
		w.nextRound = time.Time{}
		w.nextConfigs = time.Time{}
	} else if !maps.EqualFunc(mirrors, w.mirrors, func(a, b plan.Mirror) bool { return a.Topic == b.Topic }) || !maps.EqualFunc(tenants, w.tenants, sameStage) {
		w.nextRound = time.Time{}
	}
	if w.roles.Primary && !slices.Equal(mirrors.Running().Names(), w.mirrors.Running().Names()) {
		w.nextConfigs = time.Time{} // A reversal may have swapped the roles.
	}
	for name, m := range mirrors.Released().Apart() {
		if earlier := w.mirrors[name]; earlier.Local == nil || earlier.SinceMs != m.SinceMs {
			w.nextConfigs = time.Time{} // They follow one last time.
		}
	}
	w.image = image
	w.link = link
	w.mirrors = mirrors
	w.tenants = tenants
	return true
}

// sameStage reports whether two states of a tenant differ in nothing that a round acts on.
func sameStage(a, b *mirror.Tenant) bool {
	return a.State == b.State && a.Hold == b.Hold && a.Epoch == b.Epoch && (a.SourceFenced == b.SourceFenced || a.HasEnded())
}

// copies reports whether the topics and groups of a tenant follow.
func (w *worker) copies(p tenant.Prefix) bool { return w.tenants[p].IsCopied() || w.expected[p] }

// hasCopies reports whether any offsets can follow.
func (w *worker) hasCopies() bool {
	return len(w.mirrors.Running()) > 0 || slices.ContainsFunc(slices.Collect(maps.Keys(w.tenants)), w.copies)
}

// step does what is due, and returns the pause until the next step.
func (w *worker) step(ctx context.Context) time.Duration {
	if !w.look() {
		return w.interval
	}
	promoting := w.mirrors.Released().Apart()
	w.promote(ctx, promoting)
	if early := w.lastRound.Add(minRest); w.hurry.Swap(false) && early.Before(w.nextRound) {
		w.nextRound = early
	}
	if !time.Now().Before(w.nextRound) {
		w.nextRound = time.Now().Add(w.interval)
		w.conclude(ctx, w.round(ctx))
		w.lastRound = time.Now()
	}
	if !w.nextCommit.IsZero() && !time.Now().Before(w.nextCommit) {
		w.nextCommit = w.commitReadings(ctx)
	}
	pause := time.Until(w.nextRound)
	if !w.nextCommit.IsZero() {
		pause = min(pause, time.Until(w.nextCommit))
	}
	for _, m := range promoting {
		pause = min(pause, pollAfter(time.UnixMilli(m.SinceMs), maxPromotionPoll))
	}
	for _, p := range w.tenants.Released() {
		pause = min(pause, pollAfter(time.UnixMilli(w.tenants[p].SinceMs), maxPromotionPoll))
	}
	return pause
}

// conclude records how a round went. After a failure the next one comes early.
func (w *worker) conclude(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if w.status.setError(err) {
		if err != nil {
			w.logger.Warn("cannot replicate from the link's source", "error", err)
		} else {
			w.logger.Info("replicating from the link's source again")
		}
	}
	if err == nil {
		w.failingSince = time.Time{}
		return
	}
	if w.failingSince.IsZero() {
		w.failingSince = time.Now()
	}
	w.nextRound = time.Now().Add(min(4*pollAfter(w.failingSince, w.interval), w.interval))
	if needsNewClient(err) {
		w.remote.disconnect()
	}
}

// round brings everything up to date once. The groups are read first, so that the topics and ends that are read afterwards have
// all that their applications had written.
func (w *worker) round(ctx context.Context) error {
	forgetErr := w.forgetFences(ctx)
	if _, err := w.contact(ctx, []string{}); err != nil {
		return err
	}
	unfenceErr := w.unfence(ctx)
	listedAt := time.Now()
	tenantsErr := w.followTenants(ctx)
	states := w.tenants
	hadCopies := w.hasCopies()
	readAt := time.Now()
	groups := newGroupView(nil)
	var groupsErr error
	if hadCopies {
		groups, groupsErr = w.readGroups(ctx, w.copies)
	}
	topics, err := w.contact(ctx, nil)
	if err != nil {
		return err
	}
	withConfigs := !time.Now().Before(w.nextConfigs)
	if withConfigs {
		w.nextConfigs = time.Now().Add(w.configsInterval)
		// The kind of the source is known before its first mirror exists, since a promotion depends on it.
		if _, isChancery, err := w.remote.mirrors(ctx, []string{noTopic}); err == nil {
			w.status.update(func(row *report.MirrorLink) { row.SourceIsChancery = isChancery })
		}
	}
	r, topicsErr := w.followTopics(ctx, topics, withConfigs)
	if r.rows != nil && tenantsErr == nil {
		w.status.setSelected(listedAt, r.rows)
	}
	if r.followed {
		w.noteCovered(states, r.rows)
	}
	var endsErr, accessErr error
	if hadCopies || !w.hasCopies() {
		complete := completeness{all: groupsErr == nil && r.followed, except: r.unfinished}
		endsErr = w.addReading(ctx, readAt, groups, topics, complete, withConfigs)
		w.nextCommit = time.Now()
	}
	if !hadCopies || groupsErr != nil {
		groups = nil
	}
	if !hadCopies && w.hasCopies() {
		w.nextConfigs = time.Time{} // The next round is the first with the groups.
	}
	if withConfigs {
		accessErr = w.followAccess(ctx, groups)
	}
	return errors.Join(forgetErr, unfenceErr, tenantsErr, groupsErr, topicsErr, endsErr, accessErr, w.stopLost(ctx, topics), w.watchPromoted(ctx, topics))
}

// followTenants comes before the topics, so that a new tenant has its ACLs before its records.
func (w *worker) followTenants(ctx context.Context) error {
	if !w.link.CopiesTenants() {
		w.status.setTenants(nil)
		w.status.skip(report.SkippedTenant, nil)
		w.status.skip(report.SkippedOfTenant, nil)
		return nil
	}
	places, err := w.follower.pass(ctx, w.link, nil)
	if err == nil || places != nil {
		w.status.setTenants(lists.Map(places, func(p plan.Place) report.SelectedTenant { return p.SelectedTenant }))
	}
	if w.home.dry {
		w.expected = lists.Index(places, func(p plan.Place) (tenant.Prefix, bool) { return p.Prefix, p.Follows && p.Skipped == "" })
	}
	w.look()
	if err != nil {
		return fmt.Errorf("copying tenants: %w", err)
	}
	return nil
}

// noTopic is a name that no topic can have.
const noTopic = "."

// contact reads the source's topics, all of them for nil. It fails unless the cluster is the link's source.
func (w *worker) contact(ctx context.Context, names []string) (sourceTopics, error) {
	var topics sourceTopics
	var clusterID string
	err := w.remote.connect(w.open, w.link)
	if err == nil {
		topics, clusterID, err = describeTopics(ctx, w.remote, w.link, names, w.home.dry)
	}
	w.status.setReachable(err == nil)
	if err != nil {
		w.outage = time.Now()
	} else if topics.hasAny() {
		w.outage = time.Time{}
	}
	if err != nil || w.link.SourceClusterID != "" || w.home.dry {
		return topics, err
	}
	link := *w.link
	link.SourceClusterID = clusterID
	if err := w.home.changeAll(ctx, mirror.Change{Action: mirror.Identify, LinkName: link.Name, Link: &link}); err != nil {
		return nil, err
	}
	if !w.look() || w.link.SourceClusterID != clusterID {
		return nil, source.ErrOtherCluster
	}
	return topics, nil
}
