package syncer

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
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
	// wake is for the goroutine that runs follow, and wakeEnd for the one that runs end.
	wake, wakeEnd signal
	// hurry asks for an early round.
	hurry atomic.Bool
	// notified belongs to the caller of notify.
	notified *metadata.Mirrors

	// The other fields belong to the goroutine that runs follow.
	remote remote
	// link and mirrors are those of the last look at the metadata.
	link                   *mirror.Link
	mirrors                plan.Mirrors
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
	// fences has the promotions whose fence is settled.
	fences    map[promotion]plan.Fence
	nextAbort time.Time
	abortErr  error
}

func newWorker(s *Syncer, link *mirror.Link) *worker {
	w := &worker{
		settings: s.settings, home: home{Cluster: s.cluster, prefix: link.Prefix}, open: s.open, first: link,
		logger: s.cluster.Logger.With("link", link.Name), wake: make(signal, 1), wakeEnd: make(signal, 1),
		promotions: plan.Promotions{Quiet: s.settings.quiet, AbortAfter: s.settings.abortAfter},
		groups:     groupState{transactional: map[plan.Group]bool{}, handled: plan.GroupOffsets{}, hadMembers: map[plan.Group]bool{}},
	}
	w.groups.plain.MaxWait = w.offsetsMaxWait
	w.groups.strict.MaxWait = w.offsetsMaxWait
	w.groups.strict.Strict = true
	w.status.started = time.Now()
	w.outage = time.Now() // It may have begun before this worker.
	return w
}

func startWorker(ctx context.Context, s *Syncer, link *mirror.Link, running *sync.WaitGroup) *worker {
	w := newWorker(s, link)
	ctx, w.cancel = context.WithCancel(ctx)
	running.Go(func() { w.follow(ctx) })
	running.Go(func() { w.end(ctx) })
	return w
}

func (w *worker) notify(image *metadata.Image) {
	if image.Mirrors() != w.notified {
		w.notified = image.Mirrors()
		w.wake.send()
		w.wakeEnd.send()
	}
}

// follow does all work that needs the source.
func (w *worker) follow(ctx context.Context) {
	defer w.disconnect()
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
	mirrors := plan.MirrorsOf(image, link)
	if link != w.link {
		w.nextRound = time.Time{}
		w.nextConfigs = time.Time{}
	} else if !maps.EqualFunc(mirrors, w.mirrors, func(a, b plan.Mirror) bool { return a.Topic == b.Topic }) {
		w.nextRound = time.Time{}
	}
	if w.roles.Primary && !slices.Equal(mirrors.Running().Names(), w.mirrors.Running().Names()) {
		w.nextConfigs = time.Time{} // A reversal may have swapped the roles.
	}
	for name, m := range mirrors.Released() {
		if earlier := w.mirrors[name]; earlier.Local == nil || earlier.SinceMs != m.SinceMs {
			w.nextConfigs = time.Time{} // They follow one last time.
		}
	}
	w.link = link
	w.mirrors = mirrors
	return true
}

// step does what is due, and returns the pause until the next step.
func (w *worker) step(ctx context.Context) time.Duration {
	if !w.look() {
		return w.interval
	}
	var waitsFor reasons
	promoting := w.mirrors.Released()
	if len(promoting) > 0 {
		waitsFor = w.promote(ctx, promoting)
	}
	w.status.setWaits(mirror.Promoting, waitsFor)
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
	// A new client starts from the bootstrap servers, and sees a login that was turned on or off.
	if errors.Is(err, source.ErrReopen) || errors.Is(err, source.ErrOtherCluster) {
		w.disconnect()
	}
}

func (w *worker) connect() (err error) {
	if w.remote.connection == nil {
		w.remote.connection, err = w.open(w.link)
	}
	return err
}

func (w *worker) disconnect() {
	if w.remote.connection != nil {
		w.remote.Close()
		w.remote = remote{}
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
	readAt := time.Now()
	groups := newGroupView(nil)
	var groupsErr error
	if len(w.mirrors.Running()) > 0 {
		groups, groupsErr = w.readGroups(ctx)
	}
	listedAt := time.Now()
	topics, err := w.contact(ctx, nil)
	if err != nil {
		return err
	}
	withConfigs := !time.Now().Before(w.nextConfigs)
	hadMirrors := len(w.mirrors.Running()) > 0
	if withConfigs {
		w.nextConfigs = time.Now().Add(w.configsInterval)
	}
	topicsErr := w.followTopics(ctx, listedAt, topics, withConfigs)
	var endsErr, accessErr error
	if hadMirrors || len(w.mirrors.Running()) == 0 {
		endsErr = w.addReading(ctx, readAt, groups, topics, groupsErr == nil && topicsErr == nil, withConfigs)
		w.nextCommit = time.Now()
	}
	if !hadMirrors || groupsErr != nil {
		groups = nil
	}
	if !hadMirrors && len(w.mirrors.Running()) > 0 {
		w.nextConfigs = time.Time{} // The next round is the first with the groups.
	}
	if withConfigs {
		accessErr = w.followAccess(ctx, groups)
		if _, isChancery, err := w.remote.mirrors(ctx, []string{noTopic}); err == nil {
			w.status.update(func(row *report.MirrorLink) { row.SourceIsChancery = isChancery })
		}
	}
	return errors.Join(forgetErr, unfenceErr, groupsErr, topicsErr, endsErr, accessErr, w.stopLost(ctx, topics), w.watchPromoted(ctx, topics))
}

// noTopic is a name that no topic can have.
const noTopic = "."

// contact reads the source's topics, all of them for nil. It fails unless the cluster is the link's source.
func (w *worker) contact(ctx context.Context, names []string) (sourceTopics, error) {
	var topics sourceTopics
	var clusterID string
	err := w.connect()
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
