package node

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// fetch is a fetch in progress.
type fetch struct {
	node     *Node
	req      *storage.FetchRequest
	at       time.Time
	follower bool
	// positions and targets have the same index: the request's partitions, then those that the session has added.
	positions []storage.FetchPartition
	targets   []fetchTarget
	// session is nil outside a consumer's session.
	session *consumerSession
}

// fetchTarget is one partition of a fetch.
type fetchTarget struct {
	// replica is nil if there is none; code and leader then say why.
	replica *replica.Replica
	code    errcode.Code
	leader  storage.CurrentLeader
	// view is the view that the last read used.
	view *replica.View
}

// Fetch implements storage.Node. It runs on the caller's goroutine and takes no turn in a replica's loop: it reads up to the offsets
// of the View that the loop has published last.
func (n *Node) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	if !n.replicas.Running() {
		return nil, errNotRunning
	}
	if req.Share != nil {
		return n.shareFetch(ctx, req), nil
	}
	f := &fetch{node: n, req: req, at: time.Now(), follower: req.ReplicaID >= 0, positions: req.Partitions}
	if f.follower {
		defer func() { n.followerFetchTimes.Observe(time.Since(f.at)) }()
		n.metrics.FollowerFetches.Add(1)
		n.replicas.FollowerFetched(req.ReplicaID, f.at)
	} else {
		n.metrics.ConsumerFetches.Add(1)
	}
	if len(req.CheckedSessions) > 0 {
		return &storage.FetchResult{UnchangedSessions: n.consumers.unchanged(req.CheckedSessions)}, nil
	}
	if f.follower && req.Session != nil {
		return n.fetchInSession(ctx, req, f.at)
	}
	f.targets = make([]fetchTarget, len(f.positions))
	maxWait := time.Duration(req.MaxWaitMs) * time.Millisecond
	// The sender may know of a topic or a leader that this node has not heard of yet. It then waits for that image before it refuses.
	wouldRefuse := f.findReplicas()
	senderKnowsMore := n.AppliedOffset() < req.MetadataOffset
	if wouldRefuse && senderKnowsMore && n.await(ctx, req.MetadataOffset, maxWait) {
		f.findReplicas()
	}
	if f.mayReadFollowers() {
		f.catchUp(ctx)
	}
	if req.Session != nil {
		var err error
		f.session, err = n.consumers.take(req, f.owner())
		if err != nil {
			return nil, err
		}
	}
	if f.session != nil {
		defer n.consumers.put(f.session)
		f.session.update(f)
	}
	res := &storage.FetchResult{InSession: f.session != nil}
	isReady := f.read(res, true)
	if !isReady && maxWait > 0 {
		f.wait(ctx, res, maxWait-time.Since(f.at))
	}
	n.countFetch(req, res)
	return res, nil
}

// FollowerFetchTimes returns how long followers' fetches have taken.
func (n *Node) FollowerFetchTimes() *telemetry.Histogram { return n.followerFetchTimes }

// mayReadFollowers reports whether the reader is a consumer that has named its rack (KIP-392).
func (f *fetch) mayReadFollowers() bool { return !f.follower && f.req.RackID != "" }

// findReplicas fills in the targets, and reports whether one is refused for a reason that a newer image might remove.
func (f *fetch) findReplicas() (refused bool) {
	leaderOnly := !f.mayReadFollowers()
	for i := range f.targets {
		t := &f.targets[i]
		p := &f.positions[i]
		t.replica, t.code, t.leader = f.node.find(kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition})
		if t.replica == nil {
			refused = true
			continue
		}
		switch t.replica.View().Check(p.CurrentLeaderEpoch, leaderOnly) {
		case errcode.UnknownLeaderEpoch, errcode.NotLeaderOrFollower:
			refused = true
		default:
		}
	}
	return refused
}

// catchUp tells the followers among the replicas that they have a consumer, and waits for those whose high watermark may be old.
func (f *fetch) catchUp(ctx context.Context) {
	var behind map[*replica.Replica]replica.CatchUp
	for _, t := range f.targets {
		if t.replica == nil {
			continue
		}
		if c, wait := t.replica.NoteConsumer(f.at); wait {
			if behind == nil {
				behind = map[*replica.Replica]replica.CatchUp{}
			}
			behind[t.replica] = c
		}
	}
	for r, c := range behind {
		r.AwaitCatchUp(ctx, c)
	}
}

// read reads all partitions in request order and reports whether the response is ready. The first read of a follower's fetch
// reports its progress to the replicas.
func (f *fetch) read(res *storage.FetchResult, first bool) (enough bool) {
	watchable := 0
	if f.session != nil {
		f.session.addChanged(f)
		watchable = len(f.session.entries)
	}
	res.Partitions = slices.Grow(res.Partitions[:0], len(f.targets))[:len(f.targets)]
	left := int(f.req.MaxBytes)
	bytes := 0
	// The first batch is returned whatever its size, or a reader with a small limit would never get past it (KIP-74).
	minOne := true
	enough = f.req.MinBytes <= 0 || f.req.MaxWaitMs <= 0
	for i := range f.targets {
		t := &f.targets[i]
		p := &f.positions[i]
		out := &res.Partitions[i]
		if t.replica == nil {
			*out = replica.FailedFetch(p, t.code, t.leader)
			// An unknown topic does not end the wait for the others.
			enough = enough || t.code == errcode.NotLeaderOrFollower
			continue
		}
		watchable++
		if id := f.preferred(t.replica, p); id >= 0 {
			*out = f.redirect(t, p, id)
			enough = true
			continue
		}
		if f.node.throttled(f.req, t.replica) {
			*out, t.view = t.replica.Read(f.req, p, 0, false)
		} else {
			*out, t.view = t.replica.Read(f.req, p, min(left, int(p.MaxBytes)), minOne)
		}
		n := out.RecordBytes()
		if n > 0 {
			minOne = false
		}
		left = max(0, left-n)
		bytes += n
		readerMustAct := out.Error != errcode.None || out.Diverging != storage.NoDivergence || out.Tiered
		if readerMustAct {
			enough = true
			continue
		}
		if f.follower {
			if first {
				t.replica.Report(f.req, p, t.view, f.at)
			}
			// The follower must learn immediately that records were deleted: DeleteRecords waits for it.
			enough = enough || t.view.LogStart > p.LogStartOffset
		}
	}
	return enough || watchable == 0 || bytes >= int(f.req.MinBytes)
}

// preferred returns a consumer's preferred read replica; -1 for this one.
func (f *fetch) preferred(r *replica.Replica, p *storage.FetchPartition) int32 {
	if !f.node.rackAware || !f.mayReadFollowers() || !r.View().Leads() {
		return -1
	}
	return f.node.closest(r, p.FetchOffset, f.req.RackID)
}

// closest returns the most caught-up in-sync replica in a rack; -1 if this replica is in that rack, or none is.
func (n *Node) closest(r *replica.Replica, offset int64, rack string) int32 {
	image := n.replicas.Newest()
	best := int32(-1)
	bestEnd := int64(-1)
	for id, end := range r.Readable(offset) {
		b := image.Broker(id)
		if b == nil || b.Fenced || b.Rack == nil || *b.Rack != rack {
			continue
		}
		if id == n.o.ID {
			return -1
		}
		if end > bestEnd {
			best = id
			bestEnd = end
		}
	}
	return best
}

// throttled reports whether to withhold records from a follower: the leader quota is exhausted, it applies to the partition,
// and the follower is out of sync, so no producer is waiting for it.
func (n *Node) throttled(req *storage.FetchRequest, r *replica.Replica) bool {
	asLeader, _ := r.Throttled()
	if !asLeader || req.ReplicaID < 0 || slices.Contains(r.View().ISR, req.ReplicaID) {
		return false
	}
	return n.replicas.Env().LeaderQuota.Exceeded(time.Now())
}

func (f *fetch) redirect(t *fetchTarget, p *storage.FetchPartition, id int32) storage.FetchPartitionResult {
	v := t.replica.View()
	t.view = v
	if code := v.Check(p.CurrentLeaderEpoch, true); code != errcode.None {
		return replica.FailedFetch(p, code, v.CurrentLeader())
	}
	out := replica.FailedFetch(p, errcode.None, storage.NoLeader)
	out.HighWatermark = v.HighWatermark
	out.LastStableOffset = v.LastStable
	out.LogStartOffset = v.LogStart
	out.PreferredReadReplica = id
	return out
}

// wait reads again whenever there are updates, until the answer can go out or the timeout has expired.
func (f *fetch) wait(ctx context.Context, res *storage.FetchResult, left time.Duration) {
	var wake <-chan struct{}
	if f.session != nil {
		wake = f.session.wake
		f.node.consumers.noteWaiting(f.session)
	} else {
		w := replica.NewWaiter(len(f.targets))
		defer w.Close()
		for i := range f.targets {
			if t := &f.targets[i]; t.replica != nil {
				w.Watch(t.replica, replica.BoundOf(f.req), f.positions[i].FetchOffset)
			}
		}
		wake = w.C
	}
	f.node.waiting.fetches.Add(1)
	defer f.node.waiting.fetches.Add(-1)
	timer := time.NewTimer(left)
	defer timer.Stop()
	// readAgain replaces the result, and reports whether it is ready.
	readAgain := func() bool {
		res.Release()
		res.Waited = time.Since(f.at)
		res.Interrupted = ctx.Err() != nil
		return f.read(res, false)
	}
	// A change between the first read and the registration above wakes nobody, so look for one.
	if f.missed() && readAgain() {
		return
	}
	for {
		select {
		case <-wake:
			if readAgain() {
				return
			}
			continue
		case <-timer.C:
		case <-ctx.Done():
		case <-f.node.replicas.Stopping():
		}
		readAgain() // The wait is over, so whatever is there goes out.
		return
	}
}

// missed reports whether a replica has changed between the read and the registration of the waiter.
func (f *fetch) missed() bool {
	for i := range f.targets {
		if t := &f.targets[i]; t.replica != nil && t.replica.View() != t.view {
			return true
		}
	}
	return false
}

// countFetch records the metrics of a fetch. The bytes out count what consumers get. A gateway may hand one answer to several
// consumers, and reports the extra bytes with its next fetch, as SharedBytes.
func (n *Node) countFetch(req *storage.FetchRequest, res *storage.FetchResult) {
	follower := req.ReplicaID >= 0
	bytes := 0
	failed := 0
	for i := range res.Partitions {
		p := &res.Partitions[i]
		size := req.UncountedBytes(i, p.RecordBytes())
		if i < len(req.Partitions) && req.Partitions[i].SharedBytes > 0 {
			size += int(req.Partitions[i].SharedBytes)
			n.metrics.SharedBytes.Add(req.Partitions[i].SharedBytes)
		}
		bytes += size
		if p.Error != errcode.None {
			failed++
		}
		if size == 0 {
			continue
		}
		r := n.replicas.Lookup(kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition})
		if r == nil {
			continue
		}
		if follower {
			now := time.Now()
			r.CountReplicated(now, size)
			n.replicas.Copies().To(r.Key(), req.ReplicaID).Copied(now, size)
		} else {
			r.Activity.BytesOut.Add(int64(size))
		}
	}
	n.metrics.FailedFetchPartitions.Add(int64(failed))
	if follower {
		n.metrics.ReplicationBytesOut.Add(int64(bytes))
	} else {
		n.metrics.BytesOut.Add(int64(bytes))
	}
}
