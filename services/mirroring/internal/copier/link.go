package copier

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/mirroring/internal/source"
)

const (
	// tickInterval is how often a link looks for partitions whose pause is over.
	tickInterval = 100 * time.Millisecond
	// callTimeout bounds a question to a leader, a source or the controller.
	callTimeout = 10 * time.Second
)

var retryBackoff = backoff.Policy{Base: 50 * time.Millisecond, Max: 5 * time.Second}

// link copies this instance's partitions from one source cluster. Its goroutine repeats step whenever there is a new image, a result of
// work in another goroutine, or a tick. Only that goroutine uses the fields from logger on.
type link struct {
	*Copier
	ctx    context.Context
	cancel context.CancelFunc
	newest atomic.Pointer[metadata.Image]
	woken  chan struct{}
	// posted has the results of work in other goroutines.
	postedMu sync.Mutex
	posted   []func()
	jobs     sync.WaitGroup

	logger   *slog.Logger
	now      time.Time
	image    *metadata.Image
	settings *mirror.Link
	topics   map[uuid.UUID]*topic
	// instances are the image's.
	instances source.Instances
	// watched has the partitions for which time matters: those that pause, are behind or are unproven. A tick looks at no others.
	watched map[*partition]struct{}
	demand  demand
	// memoryBytes and bytesPerSec are this instance's parts for the link. A rate of 0 is no limit.
	memoryBytes, bytesPerSec int64
	rate                     ratelimit.Bucket
	// rateTimer wakes the link when the rate allows a fetch again.
	rateTimer *time.Timer

	routing routing
	brokers map[int32]*broker
	leaders map[int32]*leader
	changes changes
}

func newLink(ctx context.Context, c *Copier, settings *mirror.Link) *link {
	l := &link{
		Copier: c, woken: make(chan struct{}, 1), logger: c.cluster.Logger.With("link", settings.Name), settings: settings,
		topics: map[uuid.UUID]*topic{}, brokers: map[int32]*broker{}, leaders: map[int32]*leader{}, watched: map[*partition]struct{}{},
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.rateTimer = time.AfterFunc(time.Hour, l.wake)
	return l
}

func (l *link) wake() { lifecycle.Wake(l.woken) }

// post has the link's goroutine call f. It never blocks.
func (l *link) post(f func()) {
	l.postedMu.Lock()
	l.posted = append(l.posted, f)
	l.postedMu.Unlock()
	l.wake()
}

// start runs work in another goroutine within callTimeout, and posts what it returns.
func (l *link) start(work func(ctx context.Context) (then func())) {
	l.jobs.Go(func() {
		ctx, cancel := context.WithTimeout(l.ctx, callTimeout)
		defer cancel()
		l.post(work(ctx))
	})
}

func (l *link) run() {
	l.memory.count(l, 1)
	defer l.memory.count(l, -1)
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		ticked := false
		select {
		case <-l.ctx.Done():
			l.rateTimer.Stop()
			l.disconnect()
			l.jobs.Wait()
			return
		case <-ticker.C:
			ticked = true
		case <-l.woken:
		}
		l.step(ticked)
	}
}

// step is one pass of the link's loop. It first takes in what has happened: the newest image, the posted results and the tick. Then it
// sends the requests that have become necessary, to the source, the local leaders and the controller. It never waits for an answer.
func (l *link) step(ticked bool) {
	l.now = time.Now()
	if image := l.newest.Load(); image != l.image {
		l.follow(image)
	}
	if l.image == nil {
		return
	}
	l.postedMu.Lock()
	posted := l.posted
	l.posted = nil
	l.postedMu.Unlock()
	for _, f := range posted {
		f()
	}
	if ticked {
		l.tick()
	}
	l.route()
	l.claimMemory(ticked)
	for _, leader := range l.leaders {
		l.describe(leader)
		l.admit(&leader.room)
	}
	for _, b := range l.brokers {
		l.fetch(b)
	}
	l.sendChanges()
}

// watch adds a partition to l.watched or removes it. It is called whenever the partition's lag, pause or suspicion may have changed.
func (l *link) watch(p *partition) {
	behind := p.next < p.sourceEnd
	if behind && (p.isReady() || p.waitsForRoom) {
		l.demand.behindAt = l.now
	}
	if (behind && p.copies) || !p.retryAt.IsZero() || !p.suspectAt.IsZero() {
		l.watched[p] = struct{}{}
	} else {
		delete(l.watched, p)
	}
}

// pauseUntil has a partition advanced at a time, and not fetched before.
func (l *link) pauseUntil(p *partition, at time.Time) {
	p.retryAt = at
	l.watch(p)
}

// tick does what depends on time: it ends the pauses that are over, finds the partitions that get nothing although they are behind, and
// starts the comparisons of keys that are due (audits; see tombstones.go).
func (l *link) tick() {
	l.checkStorageLimit()
	for p := range l.watched {
		if !p.retryAt.IsZero() && !l.now.Before(p.retryAt) {
			p.retryAt = time.Time{}
			l.advance(p)
		}
		if p.next < p.sourceEnd && p.inSession && l.now.Sub(p.movedAt) >= tickInterval {
			p.broker.starvedAt = l.now
		}
		if p.next < p.sourceEnd && l.isStalled(p) {
			p.doubt = unanswered
			l.advance(p)
		}
		l.startAudit(p)
		l.watch(p)
	}
	for _, b := range l.brokers {
		l.watchEnds(b)
	}
	l.limitRate()
}

// follow takes the partitions that an image gives to this instance, and gives up the others.
func (l *link) follow(image *metadata.Image) {
	settings := image.Mirrors().Link(l.settings.Name)
	if !source.Same(settings, l.settings) {
		l.disconnect()
	}
	instances := source.Live(image)
	sameCluster := l.image != nil && metadata.SameDefaults(l.image, image) && slices.Equal(instances, l.instances)
	l.instances = instances
	l.image = image
	l.settings = settings
	isCopied := func(id uuid.UUID, state *mirror.Topic) bool {
		return state.IsMirror() && !state.IsDeletedCopy() && state.Link == settings.Name && image.Topic(id) != nil
	}
	for id, t := range l.topics {
		if !isCopied(id, image.Mirrors().Topic(id)) {
			for _, p := range t.partitions {
				l.release(p)
			}
			delete(l.topics, id)
		}
	}
	copied := int64(0)
	owned := int64(0)
	for id, state := range image.Mirrors().Topics() {
		if !isCopied(id, state) {
			continue
		}
		t := l.topics[id]
		if !sameCluster || t == nil || !t.isAsIn(image) {
			t = l.followTopic(image.Topic(id), state)
			l.followPartitions(t)
		}
		copied += t.copied
		owned += t.owned
	}
	// The link's rate is for all instances together. This one takes a part that matches its share of the partitions.
	l.bytesPerSec = 0
	if settings.BytesPerSec > 0 && owned > 0 {
		l.bytesPerSec = max(1, int64(float64(settings.BytesPerSec)*float64(owned)/float64(copied)))
	}
	l.limitRate()
}

// limitRate applies the link's rate, and that of a tenant who is close to its storage limit.
func (l *link) limitRate() {
	rate := float64(ratelimit.Unlimited)
	if l.bytesPerSec > 0 {
		rate = float64(l.bytesPerSec)
	}
	if slowed := l.cluster.Usage.Of(l.settings.Prefix).NearlyFullRate(); slowed > 0 {
		rate = min(rate, float64(slowed)/float64(max(1, len(l.instances))))
	}
	l.rate.Burst = tickInterval
	l.rate.SetRate(l.now, rate)
}

// disconnect closes all connections to the source.
func (l *link) disconnect() {
	for _, b := range l.brokers {
		l.closeBroker(b)
	}
	l.closeRouting()
}
