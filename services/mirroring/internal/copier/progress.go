package copier

import (
	"math"
	"time"
)

const (
	// maxMarks bounds the ends that are remembered for a partition that is behind.
	maxMarks = 32
	// rateWindow is the time over which rates are averaged.
	rateWindow = 5 * time.Second
)

// progress measures how far a partition is behind, in time. It notes each end that the source reports, with the time, as a mark. If the source
// ended at offset 500 at 12:00:00, then the copy is complete as of 12:00:00 once the local log reaches 500.
type progress struct {
	// sourceEnd is the source's high watermark at contactAt; -1 if unknown.
	sourceEnd int64
	contactAt time.Time
	// inSession says that each answer of the partition's broker confirms sourceEnd.
	inSession bool
	// marks are ends of the source that are not copied yet, oldest first.
	marks []mark
	// copiedEnd is the local end, and everything that the source had at copiedAsOf is below it.
	copiedEnd  int64
	copiedAsOf time.Time
	// safeSince is the earliest time at which the source can have first compacted a tombstone that is not copied yet; see tombstones.go. An
	// interruption, at interruptedAt, makes it zero (unknown) until the copy reaches an end that the source reported afterwards.
	safeSince, interruptedAt time.Time

	bytesRate, copyRate, sourceRate rate
	restamped, converted            int64
}

type mark struct {
	end int64
	at  time.Time
}

// observe notes the source's end.
func (p *progress) observe(now time.Time, end int64) {
	if p.sourceEnd >= 0 && end > p.sourceEnd {
		// What was written during a long silence did not come at the current rate.
		p.sourceRate.add(now, float64(end-p.sourceEnd)*min(1, rateWindow.Seconds()/max(now.Sub(p.contactAt).Seconds(), 1e-9)))
	}
	p.sourceEnd = end
	p.contactAt = now
	for len(p.marks) > 0 && p.marks[len(p.marks)-1].end >= end {
		p.marks = p.marks[:len(p.marks)-1]
	}
	if len(p.marks) == maxMarks {
		p.thin()
	}
	p.marks = append(p.marks, mark{end, now})
	p.dropCopiedMarks()
}

// thin drops the mark whose neighbours are closest, so that the rest cover the whole time evenly.
func (p *progress) thin() {
	drop := 1
	for i := 2; i < len(p.marks)-1; i++ {
		if p.marks[i+1].at.Sub(p.marks[i-1].at) < p.marks[drop+1].at.Sub(p.marks[drop-1].at) {
			drop = i
		}
	}
	p.marks = append(p.marks[:drop], p.marks[drop+1:]...)
}

// copied notes the local end, and the timestamp of the batch before it or -1.
func (p *progress) copied(now time.Time, end, bytes, timestampMs int64) {
	if bytes > 0 {
		p.bytesRate.add(now, float64(bytes))
		p.copyRate.add(now, float64(end-p.copiedEnd))
	}
	if end < p.copiedEnd {
		p.copiedAsOf = time.Time{} // The log was cut.
	}
	p.copiedEnd = end
	p.dropCopiedMarks()
	// During a long first copy no mark is reached, so the last batch's timestamp stands in for copiedAsOf. A recent timestamp is not used, since
	// it would make a partition that is behind look as if it had caught up.
	if at := time.UnixMilli(timestampMs); timestampMs >= 0 && len(p.marks) > 0 && at.Before(p.marks[0].at) && now.Sub(at) > rateWindow {
		p.advanceTo(at)
	}
}

// dropCopiedMarks removes the marks that the local log has reached, and advances copiedAsOf and safeSince to their times.
func (p *progress) dropCopiedMarks() {
	n := 0
	for ; n < len(p.marks) && p.marks[n].end <= p.copiedEnd; n++ {
		p.advanceTo(p.marks[n].at)
		if at := p.marks[n].at; !at.Before(p.interruptedAt) {
			p.safeSince = later(p.safeSince, at)
		}
	}
	p.marks = append(p.marks[:0], p.marks[n:]...)
}

// noteInterruption records that the source was not watched for a while, so that it may have compacted tombstones away unseen.
func (p *progress) noteInterruption(now time.Time) {
	p.safeSince = time.Time{}
	p.interruptedAt = now
}

func (p *progress) advanceTo(at time.Time) {
	p.copiedAsOf = later(p.copiedAsOf, at)
	if !p.safeSince.IsZero() {
		p.safeSince = later(p.safeSince, at)
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// contact returns when the source's end was last known.
func (p *partition) contact() time.Time {
	if p.inSession {
		return later(p.contactAt, p.broker.answeredAt)
	}
	return p.contactAt
}

// confirmSourceEnd renews the time of sourceEnd from the broker's last answer. A fetch session leaves out the partitions that have not changed,
// so each answer confirms their ends without naming them.
func (p *partition) confirmSourceEnd() {
	if at := p.contact(); at.After(p.contactAt) {
		p.observe(at, p.sourceEnd)
	}
}

// lagMs returns report.Copy.LagMs. A partition that has everything has none while its poll is on time.
func (p *partition) lagMs(now time.Time) int64 {
	switch {
	case p.end < 0 || p.sourceEnd < 0:
		return -1
	case p.end >= p.sourceEnd && p.inSession && now.Sub(p.contactAt) < 2*idleWait:
		return 0
	case p.copiedAsOf.IsZero():
		return -1
	}
	return max(now.Sub(p.copiedAsOf).Milliseconds(), 0)
}

// catchUpMs returns report.Copy.CatchUpMs.
func (p *partition) catchUpMs(now time.Time) int64 {
	if p.end < 0 || p.sourceEnd < 0 {
		return -1
	}
	if p.end >= p.sourceEnd || (p.inSession && now.Sub(p.copiedAsOf) < 2*idleWait) {
		return 0
	}
	gain := p.copyRate.perSecond(now) - p.sourceRate.perSecond(now)
	ms := float64(p.sourceEnd-p.end) / gain * 1000
	if !p.copies || p.err != nil || gain <= 0 || ms > float64(365*24*time.Hour/time.Millisecond) {
		return -1
	}
	return int64(math.Ceil(ms))
}

// rate is an exponential average.
type rate struct {
	sum       float64
	first, at time.Time
}

func (r *rate) add(now time.Time, n float64) {
	r.sum = r.decayed(now)
	if r.sum < 1e-3 {
		r.first = now
	}
	r.sum += n
	r.at = now
}

func (r *rate) decayed(now time.Time) float64 {
	if r.sum == 0 {
		return 0
	}
	return r.sum * math.Exp(-max(now.Sub(r.at).Seconds(), 0)/rateWindow.Seconds())
}

// perSecond allows for an average that is younger than its window.
func (r *rate) perSecond(now time.Time) float64 {
	age := max(now.Sub(r.first).Seconds(), 1)
	return r.decayed(now) / (rateWindow.Seconds() * (1 - math.Exp(-age/rateWindow.Seconds())))
}
