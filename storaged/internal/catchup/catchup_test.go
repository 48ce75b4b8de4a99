package catchup

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
)

const (
	mib         = 1 << 20
	floor       = 4 * mib
	recordBytes = 1 << 10
	step        = 2 * time.Millisecond
	// unthrottled is what a fetch in each step copies in a second.
	unthrottled = mib * float64(time.Second/step)
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// node is a leader that sends one partition to node 2, a MiB at a time.
type node struct {
	set         *Set
	now         time.Time
	offset, end int64
	// producedPerStep records go to the partition that moves.
	producedPerStep int64
	// latency is that of an append, given whether a fetch has just run; nil without producers.
	latency  func(disturbed bool) time.Duration
	lastCopy time.Time
}

func newNode(urgency balance.Urgency, ceiling, backlogBytes int64) *node {
	n := &node{set: New(1, floor), now: start, end: backlogBytes / recordBytes}
	n.set.Update(start, []Addition{{Leader: 1, Follower: 2, Urgency: urgency}}, Limits{floor, ceiling, ratelimit.Unlimited})
	return n
}

// run returns the bytes copied in a second. It stops early when the follower has caught up.
func (n *node) run(d time.Duration) float64 {
	c := n.set.To(kafka.TopicIDPartition{}, 2)
	began := n.now
	from := n.offset
	for ; n.now.Sub(began) < d && n.offset < n.end; n.now = n.now.Add(step) {
		n.end += n.producedPerStep
		if c.Wait(n.now, n.offset, n.end) == 0 {
			records := min(mib/recordBytes, n.end-n.offset)
			c.Copied(n.now, int(records*recordBytes))
			n.offset += records
			n.lastCopy = n.now
		}
		if n.latency != nil && n.set.Samples(n.now) {
			n.set.Appended(n.now, n.latency(n.now.Sub(n.lastCopy) < 20*time.Millisecond))
		}
	}
	return float64((n.offset-from)*recordBytes) / n.now.Sub(began).Seconds()
}

func unharmed(bool) time.Duration { return time.Millisecond }

func harmed(disturbed bool) time.Duration {
	if disturbed {
		return 10 * time.Millisecond
	}
	return time.Millisecond
}

func TestRates(t *testing.T) {
	for name, c := range map[string]struct {
		urgency     balance.Urgency
		ceiling     int64
		latency     func(bool) time.Duration
		least, most float64
	}{
		"no producers":          {balance.Low, ratelimit.Unlimited, nil, unthrottled, unthrottled},
		"unharmed producers":    {balance.Low, ratelimit.Unlimited, unharmed, 0.8 * unthrottled, unthrottled},
		"harmed producers":      {balance.Low, ratelimit.Unlimited, harmed, 0.8 * floor, 1.2 * floor},
		"a repair":              {balance.Normal, ratelimit.Unlimited, harmed, 0.8 * 4 * floor, 1.2 * 4 * floor},
		"an urgent repair":      {balance.High, ratelimit.Unlimited, harmed, 0.8 * 16 * floor, 1.2 * 16 * floor},
		"an operator's ceiling": {balance.High, mib, nil, 0.9 * mib, 1.1 * mib},
	} {
		n := newNode(c.urgency, c.ceiling, 1<<50)
		n.latency = c.latency
		n.run(30 * time.Second)
		if got := n.run(time.Minute); got < c.least || got > c.most {
			t.Errorf("%s: %.1f MiB/s, want %.1f to %.1f", name, got/mib, c.least/mib, c.most/mib)
		}
	}
}

func TestARebuildYieldsOnlyToTheCeiling(t *testing.T) {
	for ceiling, want := range map[int64]float64{ratelimit.Unlimited: unthrottled, mib: mib} {
		n := newNode(balance.Normal, ceiling, 1<<50)
		n.set.Update(start, []Addition{{Leader: 1, Follower: 2, Urgency: balance.Normal, Restores: true}}, Limits{floor, ceiling, ratelimit.Unlimited})
		n.latency = harmed
		if got := n.run(time.Minute); got < 0.9*want || got > 1.1*want {
			t.Errorf("got %.1f MiB/s beside harmed producers, want %.1f", got/mib, want/mib)
		}
	}
}

// However fast producers write, the lag falls by the budget: no more slowly, and not much faster.
func TestOnlyTheBacklogIsCharged(t *testing.T) {
	const backlogSeconds = 50
	for _, perStep := range []int64{0, 1, 10, 100} { // up to 50 times the ceiling
		n := newNode(balance.Low, mib, backlogSeconds*mib)
		n.producedPerStep = perStep
		n.run(time.Hour)
		if took := n.now.Sub(start).Seconds(); n.offset < n.end || took < 0.8*backlogSeconds || took > 1.1*backlogSeconds {
			t.Errorf("%d records a step: %d of %d offsets after %.0f s, want all after about %d s", perStep, n.offset, n.end, took, backlogSeconds)
		}
	}
}

// The leader holds the high watermark for a follower that has reached its previous end, so that one must never wait again.
func TestNearlyCaughtUpNeverWaits(t *testing.T) {
	n := newNode(balance.Low, 1, 0)
	c := n.set.To(kafka.TopicIDPartition{}, 2)
	for i, fetch := range []struct {
		offset, end int64
		waits       bool
	}{{0, 100, false}, {60, 110, true}, {110, 5000, false}, {111, 9000, false}} {
		if wait := c.Wait(start, fetch.offset, fetch.end); wait > 0 != fetch.waits {
			t.Errorf("fetch %d, %+v: waits %v", i, fetch, wait)
		}
		c.Copied(start, mib)
	}
}

func TestUpdate(t *testing.T) {
	s := New(1, floor)
	limits := Limits{floor, ratelimit.Unlimited, ratelimit.Unlimited}
	in := kafka.TopicIDPartition{Partition: 1}
	out := kafka.TopicIDPartition{Partition: 2}
	other := kafka.TopicIDPartition{Partition: 3}
	additions := []Addition{{Key: in, Leader: 2, Follower: 1}, {Key: out, Leader: 1, Follower: 3}, {Key: other, Leader: 2, Follower: 3}}
	want := []kafka.TopicIDPartition{in}
	if got := s.Update(start, additions, limits); !slices.Equal(got, want) || s.To(in, 1) == nil || s.To(out, 3) == nil || s.To(out, 2) != nil || s.To(other, 3) != nil {
		t.Fatalf("changed %v, want %v, and a copy for each addition that node 1 takes part in", got, want)
	}
	received := s.To(in, 1)
	sent := s.To(out, 3)
	additions[0].Leader = 3
	if got := s.Update(start, additions, limits); got != nil || s.To(in, 1) == received || s.To(out, 3) != sent {
		t.Errorf("after a leader change: changed %v; want nothing, and a new account only for that partition", got)
	}
	if got := s.Update(start, nil, limits); !slices.Equal(got, want) || s.To(in, 1) != nil {
		t.Errorf("after the moves: changed %v, want %v and no copy", got, want)
	}
}

func TestCopiesTakeTurnsUnderACeiling(t *testing.T) {
	s := New(1, floor)
	limits := Limits{floor, mib, mib}
	// Empty partitions that have come and gone leave no debt.
	for p := range int32(100) {
		k := kafka.TopicIDPartition{Partition: p}
		s.Update(start, []Addition{{Key: k, Leader: 2, Follower: 1}}, limits)
		s.To(k, 1).Wait(start, 0, UnknownEnd)
	}
	var additions []Addition
	for p := range int32(5) {
		additions = append(additions, Addition{Key: kafka.TopicIDPartition{Partition: p}, Leader: 2, Follower: 1})
	}
	s.Update(start, additions, limits)
	fetches := make([]int64, len(additions))
	for now := start; now.Sub(start) < 20*time.Second; now = now.Add(step) {
		for i, a := range additions {
			if c := s.To(a.Key, 1); c.Wait(now, fetches[i], 1000) == 0 {
				c.Copied(now, mib)
				fetches[i]++
			}
		}
	}
	if want := []int64{4, 4, 4, 4, 4}; !slices.Equal(fetches, want) {
		t.Errorf("got %v MiB in 20 s at 1 MiB/s, want %v", fetches, want)
	}
}
