package pacer

import (
	"math"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

const (
	maxBytesPerSecond = 8 << 30
	// Cold reads are unlimited once no produce request has ended for producerIdleTimeout.
	producerIdleTimeout = 2 * time.Second
	// The rate returns to the floor after readerIdleTimeout without cold reads.
	readerIdleTimeout = 10 * time.Second
	// A cold read affects producers for readAheadTime after it has ended, because tiering reads ahead.
	readAheadTime = 150 * time.Millisecond

	// The rate is adjusted after each round. A round ends after minRoundTime if it has roundRequests, and otherwise after maxRoundTime.
	minRoundTime  = 500 * time.Millisecond
	maxRoundTime  = 5 * time.Second
	roundRequests = 200
	// Two quantiles of the baseline are watched: the first shows a small delay to many requests, the second a large delay to few.
	slowQuantile, verySlowQuantile = 0.95, 0.99
	// A good round raises the rate by growthPerRound for each good round since the last cut. That streak starts at initialStreak.
	growthPerRound           = 1.0 / 16
	initialStreak, maxStreak = 4, 8
	// With an allowance, a good round multiplies the rate by startGrowth until the first cut.
	startGrowth = 2
	// A bad round multiplies the rate by minCutFactor at worst.
	minCutFactor = 0.5

	// Cold reads stop for pauseTime after each pauseInterval, to measure the baseline. The first pause comes early if it has fewer than
	// minBaselineSamples.
	pauseTime          = time.Second
	pauseInterval      = 10 * time.Second
	earlyPauseAfter    = time.Second
	minBaselineSamples = 20

	// A grant is grantTime's worth of bytes, and at least a consumer's default fetch size. Grants are few and large because each delays
	// a produce request or two, whatever its size.
	grantTime     = 30 * time.Millisecond
	minGrantBytes = 1 << 20
)

// Governor decides when cold reads may run. It is a pure state machine, and not safe for concurrent use.
type Governor struct {
	// floor is the minimum of bytesPerSecond, for all cold readers together; 0 turns pacing off.
	floor, bytesPerSecond float64
	// shared is set by Shared.
	shared    bool
	allowance allowance
	streak    int
	// starting is set while the rate grows by startGrowth.
	starting bool
	bucket   ratelimit.Bucket
	// lastColdRead is in the future while a granted read waits for its turn.
	lastProduce, lastColdRead time.Time
	pausedUntil, nextPause    time.Time
	// baseline holds the latencies of produce requests that ran without cold reads.
	baseline baseline
	round    round
}

// round counts the produce requests that ran beside cold reads since the rate was last adjusted.
type round struct {
	began                          time.Time
	requests, slow, verySlow, late int
	// The thresholds are the baseline's quantiles when the round began and the allowance's limit. baselineSamples is the baseline's size.
	slowThreshold, verySlowThreshold, lateThreshold time.Duration
	baselineSamples                                 int
	// readWaited is set if the rate has held up a read. Otherwise there is no reason to raise it.
	readWaited bool
	readBytes  int
}

// limited reports whether there are producers to yield to.
func (g *Governor) limited(now time.Time) bool {
	return g.floor > 0 && !g.lastProduce.IsZero() && now.Sub(g.lastProduce) < producerIdleTimeout
}

// Limit returns the rate in bytes per second; 0 while there is none.
func (g *Governor) Limit(now time.Time) float64 {
	if !g.limited(now) {
		return 0
	}
	return g.bytesPerSecond
}

// Produced records the latency of a produce request that ends now.
func (g *Governor) Produced(now time.Time, latency time.Duration) {
	if g.floor == 0 {
		return
	}
	if !g.limited(now) {
		g.reset(now)
	}
	g.lastProduce = now
	if g.undisturbed(now, latency) {
		g.baseline.add(latency)
		return
	}
	r := &g.round
	r.requests++
	if latency > r.slowThreshold {
		r.slow++
	}
	if latency > r.verySlowThreshold {
		r.verySlow++
	}
	if latency > r.lateThreshold {
		r.late++
	}
	if age := now.Sub(r.began); age >= maxRoundTime || age >= minRoundTime && r.requests >= roundRequests {
		g.adjustRate(now)
		g.startRound(now)
	}
}

// reset starts again from the floor.
func (g *Governor) reset(now time.Time) {
	g.bytesPerSecond = g.floor
	g.streak = initialStreak
	g.starting = !g.allowance.isZero()
	g.allowance.spare = 0
	g.nextPause = now.Add(pauseInterval)
	if g.baseline.count() < minBaselineSamples {
		g.nextPause = now.Add(earlyPauseAfter)
	}
	g.startRound(now)
}

func (g *Governor) startRound(now time.Time) {
	g.round = round{
		began: now, baselineSamples: g.baseline.count(),
		slowThreshold: g.baseline.quantile(slowQuantile), verySlowThreshold: g.baseline.quantile(verySlowQuantile),
	}
	g.round.lateThreshold = g.allowance.limit(g.round.verySlowThreshold)
}

func (g *Governor) adjustRate(now time.Time) {
	r := &g.round
	if r.baselineSamples < minBaselineSamples {
		return
	}
	worst := max(r.excess(r.slow, slowQuantile), r.excess(r.verySlow, verySlowQuantile))
	if !g.allowance.isZero() {
		g.adjustToAllowance(now, worst)
		return
	}
	g.adjustBy(worst)
}

// adjustBy cuts the rate for an excess above 1, and raises it for one of 0.
func (g *Governor) adjustBy(excess float64) {
	switch {
	case excess > 1:
		g.bytesPerSecond = max(g.floor, g.bytesPerSecond*max(minCutFactor, 1/excess))
		g.streak = 0
		g.starting = false
	case excess == 0 && g.round.readWaited:
		g.streak = min(maxStreak, g.streak+1)
		growth := 1 + float64(g.streak)*growthPerRound
		if g.starting {
			growth = startGrowth
		}
		g.bytesPerSecond = min(max(maxBytesPerSecond, g.floor), g.bytesPerSecond*growth)
	}
}

// excess returns the ratio of the requests above a quantile to the number that the baseline predicts. It is 0 if there are no more
// than predicted, and 1 if the difference is within three standard deviations, given that the baseline is a sample too.
func (r *round) excess(above int, quantile float64) float64 {
	expected := (1 - quantile) * float64(r.requests)
	deviation := math.Sqrt(expected * (1 + float64(r.requests)/float64(r.baselineSamples)))
	switch {
	case float64(above) <= expected:
		return 0
	case float64(above) <= expected+3*deviation:
		return 1
	}
	return float64(above) / expected
}

// Reserve returns how many of the bytes may be read, and after what wait. It grants nothing if the wait would exceed maxWait.
func (g *Governor) Reserve(now time.Time, bytes int, maxWait time.Duration) (granted int, wait time.Duration) {
	if !g.limited(now) {
		g.bucket = ratelimit.Bucket{}
		g.lastColdRead = now
		return bytes, 0
	}
	if now.Sub(g.lastColdRead) > readerIdleTimeout {
		g.reset(now)
	}
	if !g.shared && !now.Before(g.nextPause) {
		g.pausedUntil = now.Add(pauseTime)
		g.nextPause = now.Add(pauseTime + pauseInterval)
	}
	g.bucket.SetRate(now, g.bytesPerSecond)
	wait = max(g.bucket.Delay(now), g.pausedUntil.Sub(now))
	if g.shared {
		wait += sharedPauseLeft(now.Add(wait))
	}
	g.round.readWaited = g.round.readWaited || wait > 0
	if wait > maxWait {
		return 0, maxWait
	}
	at := now.Add(wait)
	granted = min(bytes, max(minGrantBytes, int(g.bytesPerSecond*grantTime.Seconds())))
	g.bucket.Take(at, int64(granted))
	if at.After(g.lastColdRead) {
		g.lastColdRead = at
	}
	return granted, wait
}

// Settle corrects a grant by the bytes that were really read. They may be fewer, or more if the first batch is large.
func (g *Governor) Settle(now time.Time, granted, read int) {
	g.round.readBytes += read
	if g.limited(now) {
		g.bucket.Take(now, int64(read-granted))
	}
	if read > 0 && now.After(g.lastColdRead) {
		g.lastColdRead = now
	}
}
