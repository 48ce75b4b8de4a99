package controller

import (
	"context"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"

	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file has what the active controller does besides deciding on requests: the timed work of its event loop, such as fencing silent
// members and balancing leaders, the wait for the leaders of new partitions, and snapshots of the metadata. t.run(nil, ...) makes a
// decision that no request waits for.

const (
	// leaderWait bounds how long an answer waits for the leaders of new partitions: longer than a live node needs, but short
	// enough that a hung node does not stall everyone.
	leaderWait = 5 * time.Second
	// snapshotTimeout bounds one attempt to store a snapshot.
	snapshotTimeout = time.Minute
	// pathCheckInterval is the least time between two ratings of the reported paths.
	pathCheckInterval = 500 * time.Millisecond
	// maxFencesAtOnce is how many members are fenced before yielding to other work.
	maxFencesAtOnce = 100
)

// periodic runs the timed work that is due and returns when to run next.
func (t *activeTerm) periodic(now time.Time) time.Duration {
	c := t.c
	if c.manager.ShardsChanged() {
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.AssignShards(), nil })
	}
	if c.manager.AddressesAreDue(now) {
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.DecideAddresses(), nil })
	}
	expiry := c.manager.NextExpiry()
	if !expiry.IsZero() && !expiry.After(now) || !now.Before(t.nextSweep) {
		t.sweep()
		t.nextSweep = now.Add(lifecycle.UntilTick(now, tick))
		expiry = c.manager.NextExpiry()
	}
	if c.manager.SettingsAreDue(now) {
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.DecideSettings(), nil })
	}
	t.scheduled(now)
	if c.manager.FollowUpIsDue(now) {
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) { return m.FollowUp(), nil })
	}
	next := t.nextSweep
	if !expiry.IsZero() && expiry.Before(next) {
		next = expiry
	}
	return max(next.Sub(now), 0) + time.Millisecond
}

// sweep fences silent members one at a time.
func (t *activeTerm) sweep() {
	for range maxFencesAtOnce {
		found := false
		t.run(nil, func(m *rules.Manager) (d rules.Decision, err error) {
			d, found = m.FenceSilent()
			return d, nil
		})
		if !found {
			return
		}
		t.c.Metrics.TimedOutMembers.Add(1)
	}
}

// scheduled runs the periodic tasks that are due.
func (t *activeTerm) scheduled(now time.Time) {
	due := func(next *time.Time, interval time.Duration, task func(*rules.Manager) (rules.Decision, bool)) {
		if interval <= 0 || now.Before(*next) {
			return
		}
		*next = now.Add(interval)
		t.run(nil, func(m *rules.Manager) (rules.Decision, error) {
			d, more := task(m)
			if more {
				*next = now
			}
			return d, nil
		})
	}
	due(&t.nextPathCheck, pathCheckInterval, (*rules.Manager).CheckReachability)
	due(&t.nextBalance, t.c.BalanceInterval, (*rules.Manager).BalanceLeaders)
	due(&t.nextUnclean, t.c.UncleanInterval, (*rules.Manager).ElectUncleanLeaders)
	if !t.c.Clock.InDoubt() {
		due(&t.nextTokenSweep, t.c.TokenSweepInterval, (*rules.Manager).RemoveExpiredTokens)
	}
}

// deliver sends an answer. If it concerns new partitions, it first waits until their leaders are serving, or its deadline has come.
func (c *Controller) deliver(a parkedAnswer) {
	if len(a.leaders) == 0 || a.err != nil {
		a.op.finish(a.answer, a.err)
		return
	}
	opened := make(chan struct{})
	a.answer.Opened = opened
	c.spawn(func(ctx context.Context) {
		defer close(opened)
		early := time.AfterFunc(time.Until(a.op.deadline), func() { a.op.finish(a.answer, nil) })
		defer early.Stop()
		ctx, cancel := context.WithTimeout(ctx, leaderWait)
		defer cancel()
		err := c.Acks.Await(ctx, func() <-chan struct{} { return c.Feed.State().Changed }, func() bool {
			return c.leadersServe(a.leaders, a.answer.Offset)
		})
		if err != nil {
			c.Logger.Warn("leaders of new partitions are not serving yet", "nodes", a.leaders, "offset", a.answer.Offset)
		}
		a.op.finish(a.answer, nil)
	})
}

// leadersServe reports whether nodes have applied the log up to an offset. Those that are fenced lead nothing any more.
func (c *Controller) leadersServe(nodes []int32, offset int64) bool {
	image := c.Feed.Image()
	for _, n := range nodes {
		b := image.Broker(n)
		if b == nil || b.Fenced {
			continue
		}
		ack, _ := c.Acks.Get(feed.Follower{Kind: controllerv1.ServiceKind_SERVICE_KIND_STORAGE, ID: n})
		if ack.Epoch != b.Epoch || ack.Offset < offset {
			return false
		}
	}
	return true
}

// maybeSnapshot stores a snapshot when enough log, or enough time with changes, has passed since the last one.
func (t *activeTerm) maybeSnapshot() {
	c := t.c
	grown := c.Feed.GrownBytes()
	due := grown >= c.SnapshotBytes || grown > 0 && time.Since(t.lastSnapshot) >= c.SnapshotInterval
	if t.snapshotting || !due {
		return
	}
	t.snapshotting = true
	t.lastSnapshot = time.Now()
	image := c.Feed.Image()
	c.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
		defer cancel()
		begin := time.Now()
		info := metalog.SnapshotInfo{EndOffset: image.Offset() + 1, Epoch: image.Epoch()}
		err := t.term.PutSnapshot(ctx, info, func(yield func([]byte) bool) {
			for r := range image.Records() {
				if !yield(metarecord.Encode(r)) {
					return
				}
			}
		})
		if err == nil {
			c.Feed.Snapshotted(grown)
			c.Logger.Info("stored a snapshot of the metadata, and dropped the log that the previous one covers",
				"offset", image.Offset(), "took", time.Since(begin))
		}
		t.snapshotDone <- err
	})
}

func (t *activeTerm) snapshotted(err error) {
	t.snapshotting = false
	if err != nil {
		t.c.Logger.Warn("cannot store a metadata snapshot", "error", err)
	}
}
