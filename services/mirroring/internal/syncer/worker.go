package syncer

import (
	"context"
	"errors"
	"fmt"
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
)

// minRest is the pause before a round that a client asks for, so that none can keep the source busy.
const minRest = 200 * time.Millisecond

// worker serves one link, with three goroutines.
//
// The first runs rounds. In each, the parts for topics, offsets and access bring this cluster up to date, and between them the promoter
// looks at the source. Each part has its own state, and they share a linkView. The other two goroutines do what must not wait for a round:
// the ender opens sealed topics and drives trials, and the tenantFollower copies revocations.
type worker struct {
	*linkView
	cancel context.CancelFunc
	// wake is for the goroutine that runs follow, wakeEnd for the ender's, and wakeTenants for the follower's.
	wake, wakeEnd, wakeTenants signal
	follower                   *tenantFollower
	// hurry asks for an early round.
	hurry atomic.Bool
	// notified belongs to the caller of notify.
	notified *metadata.Mirrors

	// The other fields belong to the goroutine that runs follow.
	topics   *topicFollower
	offsets  *offsetFollower
	access   *accessFollower
	promoter *promoter
	// nextRound, nextConfigs and nextCommit say when each is due. The zero time makes the first two due now, and the last one never.
	nextRound, nextConfigs, nextCommit time.Time
	// lastRound is when the last one ended.
	lastRound, failingSince time.Time
}

// newWorker returns a worker that is not started. The changes of a dry one are only validated.
func newWorker(s *Syncer, link *mirror.Link, dry bool) *worker {
	v := &linkView{
		settings: s.settings, home: home{Cluster: s.cluster, prefix: link.Prefix, dry: dry}, open: s.open, first: link,
		logger: s.cluster.Logger.With("link", link.Name), status: &status{started: time.Now()},
		outage: time.Now(), // It may have begun before this worker.
	}
	w := &worker{
		linkView: v, wake: make(signal, 1), wakeEnd: make(signal, 1), wakeTenants: make(signal, 1),
		topics: &topicFollower{linkView: v}, offsets: newOffsetFollower(v), access: &accessFollower{linkView: v},
	}
	w.promoter = &promoter{linkView: v, offsets: w.offsets, promotions: plan.Promotions{Quiet: v.quiet, AbortAfter: v.abortAfter}}
	w.follower = &tenantFollower{
		settings: v.settings, home: v.home, open: v.open, logger: v.logger, status: v.status, lastFullPass: time.Now(),
		followed: map[tenant.Prefix]*followed{},
	}
	v.changed = w.reschedule
	return w
}

func startWorker(ctx context.Context, s *Syncer, link *mirror.Link, running *sync.WaitGroup) *worker {
	w := newWorker(s, link, false)
	ctx, w.cancel = context.WithCancel(ctx)
	running.Go(func() { w.follow(ctx) })
	running.Go(func() { ender{home: w.home, link: link, logger: w.logger, status: w.status}.run(ctx, w.wakeEnd) })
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

// reschedule makes a round, or one with the configs, due at once if a change of the metadata needs it.
func (w *worker) reschedule(earlier snapshot) {
	sameState := func(a, b plan.Mirror) bool { return a.Topic == b.Topic }
	if w.link != earlier.link {
		w.nextRound = time.Time{}
		w.nextConfigs = time.Time{}
	} else if !maps.EqualFunc(w.mirrors, earlier.mirrors, sameState) || !maps.EqualFunc(w.tenants, earlier.tenants, sameStage) {
		w.nextRound = time.Time{}
	}
	if w.access.roles.Primary && !slices.Equal(w.mirrors.Running().Names(), earlier.mirrors.Running().Names()) {
		w.nextConfigs = time.Time{} // A reversal may have made this cluster the standby, whose ACLs follow.
	}
	for name, m := range w.mirrors.Released().Standalone() {
		if was := earlier.mirrors[name]; was.Local == nil || was.SinceMs != m.SinceMs {
			w.nextConfigs = time.Time{} // The topic's promotion has begun, so its configs follow one last time.
		}
	}
}

// sameStage reports whether two states of a tenant differ in nothing that a round acts on.
func sameStage(a, b *mirror.Tenant) bool {
	return a.State == b.State && a.Hold == b.Hold && a.Trial == b.Trial && a.Epoch == b.Epoch && (a.SourceFenced == b.SourceFenced || a.HasEnded())
}

// step does what is due, and returns the pause until the next step.
func (w *worker) step(ctx context.Context) time.Duration {
	if !w.refresh() {
		return w.interval
	}
	promoting := w.mirrors.Released().Standalone()
	w.promoter.promote(ctx, promoting)
	if early := w.lastRound.Add(minRest); w.hurry.Swap(false) && early.Before(w.nextRound) {
		w.nextRound = early
	}
	if !time.Now().Before(w.nextRound) {
		w.nextRound = time.Now().Add(w.interval)
		w.recordOutcome(ctx, w.round(ctx))
		w.lastRound = time.Now()
	}
	if !w.nextCommit.IsZero() && !time.Now().Before(w.nextCommit) {
		w.nextCommit = w.offsets.commitReadings(ctx)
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

// recordOutcome puts a round's error into the report, and logs when failing begins or ends. After a failure the next round comes early.
func (w *worker) recordOutcome(ctx context.Context, err error) {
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
// all that their applications had written. A step that fails holds up no other, unless it is the contact with the source.
func (w *worker) round(ctx context.Context) error {
	errs := []error{w.promoter.forgetFences(ctx)}
	if _, err := w.contact(ctx, []string{}); err != nil {
		return err
	}
	errs = append(errs, w.promoter.unfence(ctx))
	listedAt := time.Now()
	places, tenantsErr := w.followTenants(ctx)
	tenantsBeforeTopics := w.tenants
	groups := w.readRoundsGroups(ctx)
	topics, err := w.contact(ctx, nil)
	if err != nil {
		return err
	}
	topics.dropDeletedCopies(places)
	deleted, deletionsErr := w.topics.followDeletions(ctx, topics, places)
	w.offsets.forgetTopics(groups.groupView, deleted)
	withConfigs := w.beginConfigs(ctx)
	r, topicsErr := w.topics.followTopics(ctx, topics, withConfigs)
	errs = append(errs, tenantsErr, groups.err, deletionsErr, topicsErr)
	if r.rows != nil && tenantsErr == nil {
		w.status.setSelected(listedAt, r.rows)
	}
	if r.followed {
		w.promoter.noteTopicsListed(tenantsBeforeTopics, r.rows)
	}
	errs = append(errs, w.followOffsets(ctx, groups, r, withConfigs))
	if withConfigs {
		errs = append(errs, w.access.followAccess(ctx, groups.ifComplete()))
	}
	if deletionsErr == nil {
		errs = append(errs, w.topics.stopLost(ctx, topics))
	}
	errs = append(errs, w.promoter.watchPromoted(ctx, topics))
	return errors.Join(errs...)
}

// roundsGroups is what a round has read of the source's groups.
type roundsGroups struct {
	*groupView
	at time.Time
	// wereAsked is false while the link has no mirror and no tenant, so that no offset could follow.
	wereAsked bool
	err       error
}

func (w *worker) readRoundsGroups(ctx context.Context) roundsGroups {
	g := roundsGroups{groupView: newGroupView(nil), at: time.Now(), wereAsked: w.hasCopies()}
	if g.wereAsked {
		g.groupView, g.err = w.offsets.readGroups(ctx, w.copies)
	}
	return g
}

// ifComplete returns nil unless all groups were read.
func (g roundsGroups) ifComplete() *groupView {
	if !g.wereAsked || g.err != nil {
		return nil
	}
	return g.groupView
}

// beginConfigs reports whether this round also copies configs, ACLs and quotas, which happens less often than rounds do.
func (w *worker) beginConfigs(ctx context.Context) bool {
	if time.Now().Before(w.nextConfigs) {
		return false
	}
	w.nextConfigs = time.Now().Add(w.configsInterval)
	// The kind of the source is known before its first mirror exists, since a promotion depends on it.
	if _, isChancery, err := w.remote.mirrors(ctx, []string{noTopic}); err == nil {
		w.status.update(func(row *report.MirrorLink) { row.SourceIsChancery = isChancery })
	}
	return true
}

// followOffsets hands a round's groups to the offsetFollower, which commits them once the records that they have read are here.
func (w *worker) followOffsets(ctx context.Context, groups roundsGroups, r *topicRound, withConfigs bool) error {
	if hasFirstCopies := !groups.wereAsked && w.hasCopies(); hasFirstCopies {
		w.nextConfigs = time.Time{} // The next round is the first with the groups, whose configs must not wait.
		return nil
	}
	if w.link.CopiesTenants() && !w.home.dry {
		w.offsets.followGroupDeletions(ctx, groups.groupView, r.topics)
	}
	complete := completeness{all: groups.err == nil && r.followed, except: r.unfinished}
	err := w.offsets.addReading(ctx, groups.at, groups.groupView, r.topics, complete, withConfigs)
	w.nextCommit = time.Now()
	return err
}

// followTenants comes before the topics, so that a new tenant has its ACLs before its records. It returns the selected tenants.
func (w *worker) followTenants(ctx context.Context) ([]plan.Place, error) {
	if !w.link.CopiesTenants() {
		w.status.setTenants(nil, nil)
		w.status.skip(report.SkippedTenant, nil)
		w.status.skip(report.SkippedOfTenant, nil)
		return nil, nil
	}
	places, err := w.follower.pass(ctx, w.link, nil)
	if err == nil || places != nil {
		w.status.setTenants(lists.Map(places, func(p plan.Place) report.SelectedTenant { return p.SelectedTenant }), w.tenants)
	}
	if w.home.dry {
		w.expected = lists.Index(places, func(p plan.Place) (tenant.Prefix, bool) { return p.Prefix, p.Follows && p.Skipped == "" })
	}
	w.refresh()
	if err != nil {
		return places, fmt.Errorf("copying tenants: %w", err)
	}
	return places, nil
}
