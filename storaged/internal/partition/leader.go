package partition

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// follower is what a leader knows about another replica.
type follower struct {
	id int32
	// dir is its log directory, as the controller has it on record.
	dir uuid.UUID
	// epoch is the broker epoch that its fetches carry; known reports whether it has fetched from this leader.
	epoch    int64
	known    bool
	logStart int64
	logEnd   int64
	// lastFetch is the time of its last fetch, and leaderEndThen the leader's log end offset at that time.
	lastFetch     time.Time
	leaderEndThen int64
	// caughtUp is the last time the follower had everything that the leader had. A follower that always lags by what arrives
	// during one round trip still counts as caught up at the time of its previous fetch.
	caughtUp time.Time
	// stalled means that its disk is full, so it is given no time to catch up.
	stalled bool
	// compared means that it has fetched in this leader epoch, so that its log has nothing that the leader's lacks.
	compared bool
}

// reset prepares a follower for a new leader epoch. One outside the ISR is not given credit for having been caught up, so
// that it does not hold the high watermark back.
func (f *follower) reset(now time.Time, leaderEnd int64, newLeader, inSync bool) {
	var credit time.Time
	if inSync {
		credit = now
	}
	f.caughtUp = credit
	f.compared = false
	if newLeader {
		*f = follower{id: f.id, dir: f.dir, logStart: UnknownOffset, logEnd: UnknownOffset, leaderEndThen: UnknownOffset, caughtUp: credit}
		return
	}
	f.lastFetch = credit
	f.leaderEndThen = leaderEnd
}

func (f *follower) isCaughtUp(now time.Time, leaderEnd int64, lag time.Duration) bool {
	return f.logEnd == leaderEnd || !f.stalled && now.Sub(f.caughtUp) <= lag
}

// isOnline reports whether the follower can fetch at all, given its node.
func (f *follower) isOnline(b BrokerState) bool {
	unknown := len(b.Directories) == 0 || f.dir == uuid.UnassignedDir || f.dir == uuid.MigratingDir
	return !b.Fenced && (unknown || slices.Contains(b.Directories, f.dir))
}

// assignFollowers keeps the state of remaining followers and creates empty state for new ones.
func (p *Partition) assignFollowers(reg *metadata.Partition) {
	followers := make([]follower, 0, len(reg.Replicas))
	for i, id := range reg.Replicas {
		if id == p.config.Self {
			continue
		}
		f := follower{id: id, logStart: UnknownOffset, logEnd: UnknownOffset, leaderEndThen: UnknownOffset}
		if old := p.follower(id); old != nil {
			f = *old
		}
		f.dir = uuid.UnassignedDir
		if i < len(reg.Directories) {
			f.dir = reg.Directories[i]
		}
		followers = append(followers, f)
	}
	p.followers = followers
}

func (p *Partition) follower(id int32) *follower {
	for i := range p.followers {
		if p.followers[i].id == id {
			return &p.followers[i]
		}
	}
	return nil
}

// CheckAppend returns None if an append with these acks may be written.
func (p *Partition) CheckAppend(acksAll bool) errcode.Code {
	switch {
	case p.role != Leading:
		return errcode.NotLeaderOrFollower
	case acksAll && p.UnderMinISR():
		return errcode.NotEnoughReplicas
	}
	return errcode.None
}

// Appended records the leader's new log end.
func (p *Partition) Appended(now time.Time, logEnd int64) Effects {
	// Followers name only the partitions that have changed. One that was at the end has been caught up until its node's last fetch.
	if p.config.LastContact != nil {
		for i := range p.followers {
			if f := &p.followers[i]; f.known && f.logEnd == p.logEnd {
				f.caughtUp = later(f.caughtUp, p.config.LastContact(f.id))
			}
		}
	}
	p.logEnd = logEnd
	var out Effects
	p.advance(now, &out)
	return out
}

// LimitCommits sets the offset that the high watermark may not pass.
func (p *Partition) LimitCommits(now time.Time, limit int64) Effects {
	var out Effects
	raised := limit > p.commitLimit
	p.commitLimit = limit
	if raised {
		p.advance(now, &out)
	}
	return out
}

// SetMinISR applies a new min.insync.replicas.
func (p *Partition) SetMinISR(now time.Time, minISR int) Effects {
	p.minISR = minISR
	var out Effects
	p.advance(now, &out)
	return out
}

// BrokersChanged re-evaluates the followers: a fenced one no longer holds back the watermarks, and an unfenced one may join
// the ISR.
func (p *Partition) BrokersChanged(now time.Time) Effects {
	var out Effects
	if p.role == Leading {
		out.LowWatermarkMoved = true
		p.advance(now, &out)
		p.expandISR(&out)
	}
	return out
}

// FollowerFetch is a follower's fetch that the leader has answered without finding divergence.
type FollowerFetch struct {
	Replica int32
	// BrokerEpoch is -1 if the follower did not send one.
	BrokerEpoch int64
	// LeaderEpoch is the epoch of the leader that answered; the fetch counts only in that epoch.
	LeaderEpoch int32
	FetchOffset int64
	LogStart    int64
	// LeaderEnd is where the leader's log ended when it was read.
	LeaderEnd int64
	// Stalled means that the follower has no space for more records.
	Stalled bool
	// At is when the fetch came in.
	At time.Time
}

// FollowerFetched records a follower's progress: fetching an offset acknowledges everything before it.
func (p *Partition) FollowerFetched(now time.Time, fetch FollowerFetch) Effects {
	var out Effects
	f := p.follower(fetch.Replica)
	if f == nil || p.role != Leading || fetch.LeaderEpoch != p.leaderEpoch || p.staleEpoch(fetch.Replica, fetch.BrokerEpoch) {
		return out
	}
	f.compared = true
	lowBefore := p.LowWatermark()
	endBefore := f.logEnd
	switch {
	case fetch.FetchOffset >= fetch.LeaderEnd:
		f.caughtUp = later(f.caughtUp, fetch.At)
	case fetch.FetchOffset >= f.leaderEndThen:
		// Under a steady load it is never at the end, but it has all that the leader had at its previous fetch.
		f.caughtUp = later(f.caughtUp, f.lastFetch)
	}
	f.epoch = fetch.BrokerEpoch
	f.known = true
	f.stalled = fetch.Stalled
	f.logStart = fetch.LogStart
	f.logEnd = fetch.FetchOffset
	f.lastFetch = fetch.At
	f.leaderEndThen = max(f.leaderEndThen, fetch.LeaderEnd)

	out.LowWatermarkMoved = p.LowWatermark() > lowBefore
	p.maybeExpandISR(f, &out)
	if f.logEnd != endBefore {
		p.advance(now, &out)
	}
	return out
}

// staleEpoch reports whether a follower's fetch comes from an earlier incarnation of its node.
func (p *Partition) staleEpoch(id int32, epoch int64) bool {
	if epoch < 0 {
		return false
	}
	b, ok := p.config.Broker(id)
	return ok && b.Epoch > epoch
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// advance moves the leader's high watermark as far as the replicas allow. It never moves back.
//
// Every replica that the controller may elect has all records below the high watermark. So it waits for the ISR, and also for a follower
// whose entry the controller may have accepted without our knowing. Below min.insync.replicas it stands still, which keeps the
// replicas that have left the ISR since then eligible.
//
// Followers that are caught up and may join the ISR count as members: otherwise a follower that comes back could chase a high
// watermark that the leader alone moves, and never catch it.
func (p *Partition) advance(now time.Time, out *Effects) {
	if p.role != Leading || p.UnderMinISR() {
		return
	}
	end := min(p.logEnd, p.commitLimit)
	for i := range p.followers {
		f := &p.followers[i]
		if f.logEnd >= end {
			continue
		}
		if p.inMaximalISR(f.id) || p.isAboutToJoin(now, f) {
			end = f.logEnd
		}
	}
	if end <= p.highWatermark {
		return
	}
	p.highWatermark = end
	out.HighWatermarkMoved = true
}

func (p *Partition) isAboutToJoin(now time.Time, f *follower) bool {
	return f.isCaughtUp(now, p.logEnd, p.config.ReplicaLagTimeMax) && p.mayJoin(f)
}

// CopiedTo is the offset below which every replica that could succeed this leader has the records, or UnknownOffset. Unlike the high
// watermark, it also advances below min.insync.replicas.
func (p *Partition) CopiedTo() int64 {
	if p.role != Leading {
		return UnknownOffset
	}
	end := p.logEnd
	for i := range p.followers {
		if f := &p.followers[i]; p.inMaximalISR(f.id) {
			end = min(end, f.logEnd)
		}
	}
	return end
}

// LowWatermark is the smallest log start of the live replicas: what DeleteRecords waits for. Only a leader knows it.
func (p *Partition) LowWatermark() int64 {
	low := p.logStart
	for i := range p.followers {
		f := &p.followers[i]
		// A replica that is being added and has not fetched yet does not count. It may not fetch for minutes, and then begins at the
		// leader's start.
		if f.logStart >= low || !f.known && slices.Contains(p.adding, f.id) && !slices.Contains(p.isr, f.id) {
			continue
		}
		if b, ok := p.config.Broker(f.id); ok && f.isOnline(b) {
			low = f.logStart
		}
	}
	return low
}

// Readable visits the in-sync followers that have an offset; consumers may be redirected to them.
func (p *Partition) Readable(offset int64, visit func(id int32, logEnd int64)) {
	if p.role != Leading {
		return
	}
	for i := range p.followers {
		f := &p.followers[i]
		if slices.Contains(p.isr, f.id) && f.logStart <= offset && offset <= f.logEnd {
			visit(f.id, f.logEnd)
		}
	}
}
