package fairqueue

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// A Queue counts the bytes that it has given to each tenant. The highest count is the lead. A request begins when its tenant has less
// than a window in flight (window.go), and otherwise waits for its turn. There are two sizes of window:
//   - The short one applies to a request that would take its tenant beyond the lead. It allows only a short queue at the resource.
//   - The long one applies to a request that stays behind the lead, and to a tenant that has the queue to itself.
//
// For example, tenant A floods a node, and tenant B sends a request now and then. A is in the lead, so its backlog waits here, and only
// about shortQueue of it waits at the node. B is behind, so its request begins at once, and waits only for that short queue.

const (
	// leastBytes is what even the smallest request counts as.
	leastBytes = 4 << 10
	// A read may be cut to these sizes. Tiering takes whole blocks of 1 MiB from the store.
	leastFetchBytes    = 256 << 10
	leastColdReadBytes = 1 << 20
	// contentionTime is how long turns are Contended after their flow's window was full. It outlasts a few quick answers from a cache.
	contentionTime = 2 * time.Second
	// silence is how much longer than usual a path may answer nothing before it counts as hung, and not as slow.
	silence = 5 * time.Second
	// idleTimeout is how long a tenant or a path is remembered after its last request.
	idleTimeout = 30 * time.Second
)

// Request is an append or a read.
type Request struct {
	Tenant tenant.Prefix
	Path   Path
	// Bytes is the size of an append, or the limit of a read.
	Bytes int64
}

// Queue divides one resource among tenants. It is safe for concurrent use. A nil Queue lets every request begin at once.
type Queue struct {
	resource Resource
	waits    *waits
	// ofCommands means that the requests are a coordinator's writes to its logs, which have their own rules; see commands.go.
	ofCommands bool

	mu     sync.Mutex
	shares map[tenant.Prefix]*share
	paths  map[Path]*pathUse
	// groups are those that have paths, the oldest first.
	groups []*group
	// leadBytes is the most that any tenant has been given.
	leadBytes int64
	// blocked are the flows that have waiting turns.
	blocked blockedFlows
	// latest is the tenant of the latest request, and sharedAt when a request last followed another tenant's.
	latest            *share
	sharedAt, sweptAt time.Time
}

// share is what a tenant has had of a queue.
type share struct {
	givenBytes int64
	flows      map[*group]*flow
}

// flow is the requests of one tenant on one group of paths.
type flow struct {
	window
	share *share
	group *group
	// fullAt is when the window last had no room for a request.
	fullAt time.Time
	// readBytes is what recent reads have returned; 0 before the first.
	readBytes int64
	// waiting is in order of arrival. While it has any, watchdog runs.
	waiting  []*Turn
	watchdog *time.Timer
	// A flow with waiting turns is at blockedIndex in Queue.blocked. It is looked at again once the lead has reached awaitedLeadBytes,
	// because its first turn then stays behind the lead, and gets the long window.
	blockedIndex     int
	awaitedLeadBytes int64
	// hung means that the flow has had no answer for too long; see checkSilence. Until the next answer, its requests neither wait nor
	// count as in flight. epoch rises with each such silence, so that late answers to the turns from before it are not subtracted twice.
	hung  bool
	epoch int
	// paused is set after a request that was too large for its window; see excess.go.
	paused bool
	drains drains
}

// Turn is a request's use of a resource.
type Turn struct {
	// Bytes is the request's, or less for a read that has been cut.
	Bytes int64
	// Waited is how long the turn took to come.
	Waited time.Duration
	// Contended means that the tenant has lately wanted more than its window, while others use the resource too.
	Contended bool

	queue   *Queue
	flow    *flow
	path    *pathUse
	granted chan struct{}
	// The other fields are set when the turn begins. It is in flight if epoch is its flow's.
	began        time.Time
	chargedBytes int64
	epoch        int
	// givenBefore is what its tenant had been given until then, and groupBytes what was in flight in its group, itself included.
	givenBefore, groupBytes int64
}

func newQueue(r Resource, w *waits) *Queue {
	return &Queue{resource: r, waits: w, shares: map[tenant.Prefix]*share{}, paths: map[Path]*pathUse{}}
}

// Try returns a turn if the request need not wait, and otherwise nil.
func (q *Queue) Try(r Request) *Turn {
	t := &Turn{Bytes: r.Bytes, queue: q}
	if q == nil {
		return t
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.arrive(time.Now(), t, r) {
		return nil
	}
	return t
}

// Wait returns a turn once it has come. If the context ends first, it returns one for a single byte, which is not counted.
func (q *Queue) Wait(ctx context.Context, r Request) *Turn {
	t := &Turn{Bytes: r.Bytes, queue: q}
	if q == nil {
		return t
	}
	q.mu.Lock()
	arrived := time.Now()
	if q.arrive(arrived, t, r) {
		q.mu.Unlock()
		return t
	}
	t.granted = make(chan struct{})
	q.enqueue(t)
	q.mu.Unlock()
	select {
	case <-t.granted:
	case <-ctx.Done():
		q.withdraw(t)
	}
	t.Waited = time.Since(arrived)
	q.waits.note(q.resource, r.Tenant, t.Waited)
	return t
}

// End is called once, when the request has been answered or has failed, with the bytes that it has moved.
func (t *Turn) End(bytes int64) {
	q := t.queue
	f := t.flow
	if q == nil {
		return
	}
	bytes = q.countedBytes(bytes)
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	f.hung = false
	if t.epoch == f.epoch {
		q.measure(now, t, bytes)
		f.group.noteAnswer(now, t)
		f.addInFlight(-t.chargedBytes)
	}
	t.path.noteAnswer(now, t)
	t.path.inFlightBytes -= t.chargedBytes
	q.regroup(now, t.path)
	endsProbe := f.group.alone == t && f.group.prober != nil
	if f.group.alone == t {
		f.group.endProbe()
	}
	f.readBytes = max(bytes, f.readBytes-f.readBytes/4) // A maximum that decays by a quarter with each answer.
	q.give(f.share, bytes-t.chargedBytes)               // The turn was charged with an estimate.
	if t.epoch == f.epoch {
		q.pauseForExcess(now, t, bytes)
	}
	if endsProbe {
		q.reconsiderAll()
	}
	q.reconsider(f.group.prober)
	for _, own := range f.share.flows {
		q.reconsider(own)
	}
	q.admitWaiting(now)
}

// measure is called for an answered turn that still counts as in flight.
func (q *Queue) measure(now time.Time, t *Turn, bytes int64) {
	f := t.flow
	// Probes and drains lower the rate, and the window would take many round trips to grow back.
	if f.group.prober == nil && !f.isDraining(t.began) {
		f.measureRate(now, bytes)
	}
	took := now.Sub(t.began)
	if q.ofCommands {
		f.renewDistance(took)
		f.answer(now, took, bytes, false)
		return
	}
	f.answer(now, took, bytes, f.group.alone == t)
	f.noteSlack(now, t)
}

// arrive finds a turn's flow, and reports whether the turn has begun.
func (q *Queue) arrive(now time.Time, t *Turn, r Request) bool {
	q.forgetIdle(now)
	t.path = q.usePath(now, r.Path)
	t.flow = q.shareOf(r.Tenant).flowIn(t.path.group)
	if q.latest != nil && q.latest != t.flow.share {
		q.sharedAt = now
	}
	q.latest = t.flow.share
	if len(t.flow.waiting) > 0 || !q.begin(now, t) {
		return false
	}
	q.admitWaiting(now)
	return true
}

func (q *Queue) shareOf(who tenant.Prefix) *share {
	s := q.shares[who]
	if s == nil {
		s = &share{flows: map[*group]*flow{}}
		q.shares[who.Clone()] = s
	}
	return s
}

func (s *share) flowIn(g *group) *flow {
	f := s.flows[g]
	if f == nil {
		f = &flow{share: s, group: g}
		s.flows[g] = f
	}
	return f
}

// begin starts a turn if its flow's window has room.
//
// A request that would put its tenant in the lead has the short window, and all others the long one. So the lead advances only as fast
// as the resource works off a short queue, and every tenant that wants to can keep up with it. Since a tenant waits only for answers
// to its own requests, one whose path is slow or hung holds up nobody else.
func (q *Queue) begin(now time.Time, t *Turn) bool {
	f := t.flow
	shared := now.Sub(q.sharedAt) < idleTimeout
	limit, long := q.windows(f, shared)
	// A tenant that has been idle cannot save up more than one burst.
	f.share.givenBytes = max(f.share.givenBytes, q.leadBytes-savedBytes(long))
	behind := q.leadBytes - f.share.givenBytes

	bytes := t.Bytes
	expected := t.Bytes
	if q.resource != Appends {
		// A read can be cut: to the room in the short window or to the distance from the lead, whichever is more.
		bytes = min(bytes, max(limit-f.inFlightBytes, behind, q.leastReadBytes()))
		expected = f.expectedOf(bytes)
	}
	expected = q.countedBytes(expected)
	f.awaitedLeadBytes = f.share.givenBytes + expected
	if expected <= behind {
		limit = long
		f.awaitedLeadBytes = math.MaxInt64
	}
	if f.inFlightBytes >= limit || f.paused {
		f.fullAt = now
		return false
	}
	if !f.probeAdmits(expected) || (q.ofCommands && !f.drainAdmits(now)) {
		return false
	}

	if len(f.waiting) > 0 {
		f.fullAt = now
	}
	t.Bytes = bytes
	t.Contended = shared && now.Sub(f.fullAt) < contentionTime
	t.chargedBytes = expected
	t.givenBefore = f.share.givenBytes
	f.send(now, t)
	q.give(f.share, expected)
	if expected > behind && len(f.waiting) > 0 && !q.ofCommands {
		q.probeIfDue(now, f, shared)
	}
	return true
}

// savedBytes is the most that a tenant can be behind the lead, given its long window. That is enough for one burst.
func savedBytes(long int64) int64 { return long + longQueueBytes }

func (f *flow) send(now time.Time, t *Turn) {
	t.began = now
	t.path.inFlightBytes += t.chargedBytes
	if f.hung {
		t.epoch = -1
		return
	}
	t.epoch = f.epoch
	f.wake(now)
	f.group.noteSent(t)
	f.addInFlight(t.chargedBytes)
	t.groupBytes = f.group.inFlightBytes
}

// windows returns a flow's limits on the bytes in flight: short for a request that takes the lead, and long for one that stays behind it.
// shared means that several tenants have used the queue lately. Each limit is what the flow delivers, at its measured rate, in a few
// round trips of the idle resource (the distance) plus the time for which it may queue there.
func (q *Queue) windows(f *flow, shared bool) (short, long int64) {
	// A probe cannot empty the path from the object store, because tiering goes on reading ahead for other tenants. The measured distance
	// may then include a queue, so it is capped at what a healthy store takes for one block. The price is that a store which takes more than
	// about 250 ms for 1 MiB is not used fully while several tenants read from it.
	const storeDistance = 125 * time.Millisecond
	distance := f.distance
	if shared && q.resource == coldReads {
		distance = min(distance, storeDistance)
	}
	const growthTrips = 2 // One round trip keeps the resource busy. The second lets the window of a distant resource grow quickly.
	trips := growthTrips
	if f.group.replicated {
		// The distance is measured with a lone append, which finds the followers' fetches waiting at the leader. Under load, an append
		// also waits for their next round of fetches.
		trips *= 2
	}
	busy := time.Duration(trips) * max(distance, f.group.slack.latency)
	long = f.limitBytes(busy+longQueue+f.group.jitter, longQueueBytes)
	if q.ofCommands {
		// On a narrow link, even a drain measures mostly the transfer of one request from each queue. Followers do not double that.
		busy -= time.Duration(trips-growthTrips) * f.transferTime(distance)
		return f.limitBytes(max(busy+shortQueue, leastCommandTime), shortQueueBytes), long
	}
	if !shared {
		return long, long
	}
	// Slack is measured under load, so it has the wait for the followers' next round in it already.
	busy = max(f.roundTrips(trips, distance), f.roundTrips(growthTrips, f.group.slack.latency))
	short = f.limitBytes(busy+shortQueue+f.group.jitter, shortQueueBytes)
	if q.resource == coldReads {
		// The last request may exceed a window. On a narrow link a block is so large that the window is rounded to the nearest one.
		short = max(short-leastColdReadBytes/2, shortQueueBytes)
	}
	return short, long
}

func (q *Queue) leastReadBytes() int64 {
	if q.resource == coldReads {
		return leastColdReadBytes
	}
	return leastFetchBytes
}

// expectedOf guesses what a read with some limit will return. Near the logs' ends that is far less than the limit.
func (f *flow) expectedOf(limitBytes int64) int64 {
	if f.readBytes == 0 {
		return limitBytes
	}
	return min(limitBytes, 2*f.readBytes)
}

func (q *Queue) give(s *share, bytes int64) {
	s.givenBytes += bytes
	q.leadBytes = max(q.leadBytes, s.givenBytes)
}

// silentAt returns when checkSilence acts if the flow gets no answer until then.
func (f *flow) silentAt() time.Time {
	if f.group.mixed {
		return f.progressAt.Add(f.group.patience())
	}
	return f.progressAt.Add(silence + min(f.latency, silence))
}

// checkSilence is the watchdog of a flow with waiting turns. If the flow has had no answer for too long, its turns in flight stop counting.
// In a group of several paths, any of them may be the one that hangs, so they are separated. Otherwise the flow is hung, and all its
// requests pass. They then time out or are retried as they would without a queue, and give up their memory.
func (q *Queue) checkSilence(f *flow) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(f.waiting) == 0 {
		return
	}
	now := time.Now()
	if now.Before(f.silentAt()) {
		f.watchdog.Reset(f.silentAt().Sub(now))
		return
	}
	f.epoch++
	f.addInFlight(-f.inFlightBytes)
	if f.group.mixed {
		q.separate(f.group)
	} else {
		f.hung = true
	}
	q.reconsider(f)
	q.reconsider(f.group.prober)
	q.admitWaiting(now)
}

func (q *Queue) forgetIdle(now time.Time) {
	if now.Sub(q.sweptAt) < idleTimeout {
		return
	}
	q.sweptAt = now
	for prefix, s := range q.shares {
		maps.DeleteFunc(s.flows, func(_ *group, f *flow) bool { return f.inFlightBytes == 0 && now.Sub(f.progressAt) > idleTimeout })
		if len(s.flows) > 0 {
			continue
		}
		delete(q.shares, prefix)
		if q.latest == s {
			q.latest = nil
		}
	}
	q.forgetIdlePaths(now)
}
