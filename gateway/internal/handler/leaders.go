package handler

import (
	"context"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backoff"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/workers"
)

const (
	// leaderWait bounds a lookup such as ListOffsets, including its retries while the leader does not answer.
	leaderWait = 5 * time.Second
)

var leaderBackoff = backoff.Policy{Base: inbound.MinLeaderRetry, Max: 500 * time.Millisecond}

// leaderCall is an idempotent request to the leader of one partition.
type leaderCall struct {
	topic     string
	partition int32
	// invalidEpoch marks a current leader epoch below -1, which Kafka treats as older than any.
	invalidEpoch bool
	// topicID and leader are where the call went last.
	topicID uuid.UUID
	leader  int32
	// code is the outcome; pending says that there is none yet.
	code    errcode.Code
	pending bool
	// index is the position among the request's calls, for responses that group them by topic.
	index int
}

// answer ends a call.
func (c *leaderCall) answer(code errcode.Code) { c.code, c.pending = code, false }

func (c *leaderCall) topicName() string { return c.topic }

// answerCalls ends the calls at some indexes with a leader's answers, and puts those at the same indexes of results.
func answerCalls[R interface{ GetErrorCode() int32 }](calls []leaderCall, indexes []int, answers, results []R) error {
	if len(answers) != len(indexes) {
		return errcode.UnknownServerError.Errorf("a leader's answer has %d partitions, not %d", len(answers), len(indexes))
	}
	for k, i := range indexes {
		results[i] = answers[k]
		calls[i].answer(errcode.Code(answers[k].GetErrorCode()))
	}
	return nil
}

// askLeader sends the calls at some indexes to their leader and completes them. On error it completes none.
type askLeader func(ctx context.Context, node storage.Node, metadataOffset int64, indexes []int) error

// callLeaders sends pending calls to the leaders of their partitions, all that a node leads at once, and follows the
// leadership for a while. In the end no call is pending.
func (h *Handlers) callLeaders(ctx context.Context, r *Request, calls []leaderCall, ask askLeader) {
	began := h.Now()
	defer func() { r.Waited += h.Now().Sub(began) }()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for attempt := 1; ; attempt++ {
		img := h.Image()
		h.askLeaders(ctx, r.Trace, calls, routeCalls(img, calls), img.Offset(), ask)
		settleCalls(calls, h.Now().Sub(began) >= inbound.UnknownTopicGrace)
		if h.Now().Sub(began) >= inbound.HandoverWait {
			folded := h.Folded(img, r)
			for i := range calls {
				calls[i].pending = calls[i].pending && !folded && calls[i].leader >= 0
			}
		}
		if !slices.ContainsFunc(calls, func(c leaderCall) bool { return c.pending }) {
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

// routeCalls finds the leaders of the pending calls: node id to indexes. Those without a leader get the reason.
func routeCalls(img metadata.Reader, calls []leaderCall) map[int32][]int {
	routes := make(map[int32][]int)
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
		case partition.Leader < 0:
			c.code, c.leader = errcode.NotLeaderOrFollower, partition.Leader
		default:
			c.topicID, c.leader = topic.ID, partition.Leader
			routes[c.leader] = append(routes[c.leader], i)
		}
	}
	return routes
}

// askLeaders asks the nodes concurrently. Calls that a node did not answer get NotLeaderOrFollower.
func (h *Handlers) askLeaders(ctx context.Context, t *trace.Trace, calls []leaderCall, routes map[int32][]int, offset int64, ask askLeader) {
	ids := slices.Collect(maps.Keys(routes))
	workers.Each(len(ids), maxFanOut, func(k int) {
		id, indexes := ids[k], routes[ids[k]]
		node, err := h.Storage(id)
		if err == nil {
			called := t.Now()
			err = ask(ctx, node, offset, indexes)
			t.Add(called, trace.Call{Service: trace.Storage, Node: id, Err: err})
		}
		if err == nil {
			return
		}
		h.Logger.Debug("request to a partition leader failed", "node", id, "error", err)
		for _, i := range indexes {
			calls[i].code = errcode.NotLeaderOrFollower
		}
	})
}

// settleCalls keeps calls with a transient error pending. An unknown topic counts as transient at first, since it may just have
// been created through another gateway.
func settleCalls(calls []leaderCall, believeUnknown bool) {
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
