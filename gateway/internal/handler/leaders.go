package handler

import (
	"context"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Requests such as ListOffsets name partitions, and must be answered by their leaders. This file has what their handlers share: it groups
// the partitions by leader, asks the leaders concurrently, and asks again for a while if a leader changes or does not answer.

const (
	// leaderWait bounds a lookup such as ListOffsets, including its retries while the leader does not answer.
	leaderWait = 5 * time.Second
)

var leaderBackoff = backoff.Policy{Base: inbound.MinLeaderRetry, Max: 500 * time.Millisecond}

// leaderResult is a leader's answer about one partition.
type leaderResult interface{ GetErrorCode() int32 }

// leaderCall is an idempotent request to the leader of one partition, for what the client has asked.
type leaderCall[Q any, R leaderResult] struct {
	asked     Q
	result    R
	topic     string
	partition int32
	// invalidEpoch marks a current leader epoch below -1, which Kafka treats as older than any.
	invalidEpoch bool
	// atReplica sends the call to the replica that the client has addressed, even if that is a follower.
	atReplica bool
	// topicID and leader are where the call went last.
	topicID uuid.UUID
	leader  int32
	// recovering means that the leader was elected out of sync, and may refuse for long.
	recovering bool
	// code is the outcome; pending says that there is none yet.
	code    errcode.Code
	pending bool
}

// answer ends a call.
func (c *leaderCall[Q, R]) answer(code errcode.Code) {
	c.code = code
	c.pending = false
}

func (c *leaderCall[Q, R]) topicName() string { return c.topic }

func (c *leaderCall[Q, R]) nodeOf(conn *inbound.Conn, p *metadata.Partition) int32 {
	if c.atReplica {
		return conn.ReplicaOf(p)
	}
	return p.Leader
}

// askLeader sends calls to their leader, along with the offset of the metadata, and returns its answers in their order.
type askLeader[Q any, R leaderResult] func(ctx context.Context, node storage.Node, offset int64, calls []*leaderCall[Q, R]) ([]R, error)

// callLeaders sends pending calls to the leaders of their partitions, all that a node leads at once, and follows the
// leadership for a while. In the end no call is pending.
func callLeaders[Q any, R leaderResult](ctx context.Context, h *Handlers, r *Request, calls []leaderCall[Q, R], ask askLeader[Q, R]) {
	began := h.Now()
	defer func() { r.Waited += h.Now().Sub(began) }()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for attempt := 1; ; attempt++ {
		img := h.Image()
		askLeaders(ctx, h, r, r.Topics(img), calls, ask)
		settleCalls(calls, h.Now().Sub(began) >= inbound.UnknownTopicGrace)
		// After the time of an orderly change of leader, the gateway stops retrying a call whose partition has no leader or is recovering.
		// It stops all retries if the client's view is folded: the client reaches several nodes through this one connection, so the wait
		// would hold up their partitions too.
		if h.Now().Sub(began) >= inbound.HandoverWait {
			folded := h.Folded(img, r)
			for i := range calls {
				calls[i].pending = calls[i].pending && !folded && calls[i].leader >= 0 && !calls[i].recovering
			}
		}
		if !slices.ContainsFunc(calls, func(c leaderCall[Q, R]) bool { return c.pending }) {
			return
		}
		pause := backoff.Jitter(leaderBackoff.Delay(attempt))
		for _, patience := range []time.Duration{inbound.UnknownTopicGrace, inbound.HandoverWait} {
			if left := patience - h.Now().Sub(began); left > 0 {
				pause = min(pause, left)
			}
		}
		h.AwaitNewer(ctx, img.Offset(), pause)
		if ctx.Err() != nil {
			break
		}
	}
	for i := range calls {
		calls[i].pending = false
	}
}

// routeCalls finds the leaders of the pending calls, by node id. Those without a leader get the reason.
func routeCalls[Q any, R leaderResult](img metadata.Reader, conn *inbound.Conn, calls []leaderCall[Q, R]) map[int32][]*leaderCall[Q, R] {
	routes := map[int32][]*leaderCall[Q, R]{}
	for i := range calls {
		c := &calls[i]
		if !c.pending {
			continue
		}
		topic, partition := inbound.PartitionOf(img, uuid.Zero, c.topic, c.partition)
		switch {
		case partition == nil:
			c.code = errcode.UnknownTopicOrPartition
		case c.invalidEpoch:
			c.code = errcode.FencedLeaderEpoch
		case c.nodeOf(conn, partition) < 0:
			c.code = errcode.NotLeaderOrFollower
			c.leader = metadata.NoLeader
		default:
			c.topicID, c.leader = topic.ID, c.nodeOf(conn, partition)
			c.recovering = partition.RecoveringUnclean
			routes[c.leader] = append(routes[c.leader], c)
		}
	}
	return routes
}

// askLeaders asks the nodes concurrently. Calls that a node did not answer get NotLeaderOrFollower.
func askLeaders[Q any, R leaderResult](
	ctx context.Context, h *Handlers, r *Request, img metadata.Reader, calls []leaderCall[Q, R], ask askLeader[Q, R],
) {
	routes := routeCalls(img, r.Conn, calls)
	ids := slices.Collect(maps.Keys(routes))
	workers.Each(len(ids), maxFanOut, func(k int) {
		id := ids[k]
		own := routes[ids[k]]
		var results []R
		node, err := h.Storage(id)
		if err == nil {
			called := r.Trace.Now()
			results, err = ask(ctx, node, img.Offset(), own)
			if err == nil && len(results) != len(own) {
				err = errcode.UnknownServerError.Errorf("a leader's answer has %d partitions, not %d", len(results), len(own))
			}
			r.Trace.Add(called, trace.Call{Service: trace.Storage, Node: id, Err: err})
		}
		if err != nil {
			h.Logger.Debug("request to a partition leader failed", "node", id, "error", err)
		}
		for i, c := range own {
			c.code = errcode.NotLeaderOrFollower
			if err == nil {
				c.result = results[i]
				c.answer(errcode.Code(c.result.GetErrorCode()))
			}
		}
	})
}

// settleCalls keeps calls with a transient error pending. An unknown topic counts as transient at first, since it may just have
// been created through another gateway.
func settleCalls[Q any, R leaderResult](calls []leaderCall[Q, R], believeUnknown bool) {
	for i := range calls {
		c := &calls[i]
		c.code = inbound.ByName(c.code)
		switch c.code {
		case errcode.NotLeaderOrFollower, errcode.LeaderNotAvailable, errcode.ReplicaNotAvailable, errcode.BrokerNotAvailable, errcode.NetworkException:
			c.code = errcode.NotLeaderOrFollower
			c.pending = true
		case errcode.UnknownTopicOrPartition:
			c.pending = !believeUnknown
		default:
			c.pending = false
		}
	}
}
