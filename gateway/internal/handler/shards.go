package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
)

// rebalanceWait bounds requests that wait for a group's other members. The coordinator ends the wait by the group's own
// timeouts; this only keeps a lost request from living forever.
const rebalanceWait = time.Hour

// shardTopicWait bounds how long a request waits for the internal topic that it needs.
const shardTopicWait = time.Second

// shardTopic returns the internal topic of a kind of shard, creating it if needed. It returns nil if that takes too long.
func (h *Handlers) shardTopic(ctx context.Context, r *Request, kind metadata.ShardKind) *metadata.Topic {
	name := kind.Topic()
	if t := h.Image().TopicByName(name); t != nil && len(t.Partitions) > 0 {
		return t
	}
	ctx, cancel := context.WithTimeout(ctx, shardTopicWait)
	defer cancel()
	for _, done := range h.startCreation(ctx, r, []string{name}, 0) {
		select {
		case <-done:
		case <-ctx.Done(): // The creation goes on.
		}
	}
	if t := h.Image().TopicByName(name); t != nil && len(t.Partitions) > 0 {
		return t
	}
	return nil
}

// shardOf places a group or a transactional id in the internal topic of its kind.
func shardOf(kind metadata.ShardKind, topic *metadata.Topic, id string) int32 {
	if kind == metadata.TransactionShard {
		return hash.TransactionPartition(id, len(topic.Partitions))
	}
	return hash.GroupPartition(id, len(topic.Partitions))
}

// askShard sends a request to the coordinator of a group or a transactional id.
func (h *Handlers) askShard(ctx context.Context, r *Request, kind metadata.ShardKind, id string) (*commonv1.EnvelopeReply, error) {
	topic := h.shardTopic(ctx, r, kind)
	if topic == nil {
		return nil, errcode.CoordinatorNotAvailable.Err()
	}
	return h.askOwner(ctx, r, kind, shardOf(kind, topic, id), h.envelope(r, r.Body))
}

func (h *Handlers) askShardOf(ctx context.Context, r *Request, kind metadata.ShardKind, shard int32, body []byte) ([]byte, error) {
	reply, err := h.askOwner(ctx, r, kind, shard, h.envelope(r, body))
	return reply.GetBody(), err
}

// askOwner sends an envelope to the owner of a shard.
func (h *Handlers) askOwner(ctx context.Context, r *Request, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	timeout := h.config.RequestTimeout
	if a := h.byKey[r.Key]; a != nil && a.EndsOnDrain {
		timeout = rebalanceWait
		r.Trace.ExpectWait(rebalanceWait)
		// The other members need memory to join too, and of all that was built only the envelope's body is left.
		r.Memory.Shrink(int64(len(e.GetBody())))
		if r.Memory.Wide() {
			timeout = maxWideRebalanceWait
		}
	}
	if img := h.Image(); h.Folded(img, r) {
		// The connection also carries the client's partitions, which must not wait for a shard that cannot answer.
		if _, p := inbound.PartitionOf(img, uuid.Zero, kind.Topic(), shard); p != nil && p.Leader < 0 {
			return nil, errcode.CoordinatorNotAvailable.Errorf("Partition %d of %s has no leader.", shard, kind.Topic())
		}
		ctx = coordinatorclient.WithOwnerWait(ctx, inbound.HandoverWait)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if r.Conn.Evicted != nil {
		defer context.AfterFunc(r.Conn.Evicted, cancel)()
	}
	called := r.Trace.Now()
	reply, err := callService(ctx, r, e, func() (*commonv1.EnvelopeReply, error) { return h.Coordinator.Handle(ctx, kind, shard, e) })
	r.Trace.Add(called, trace.Call{Service: trace.Coordinator, Topic: kind.Topic(), Partition: shard, Timing: reply.GetTiming(), Err: err})
	if err != nil {
		h.Logger.Debug("request to a coordinator failed", "api", r.Key, "shard", shard, "error", err)
		return nil, err
	}
	h.awaitReply(ctx, reply)
	return reply, nil
}

// coordinatorCode is what a client is told when a coordinator gave no response.
func coordinatorCode(err error) errcode.Code {
	switch code := errcode.Of(err); code {
	case errcode.NetworkException, errcode.RequestTimedOut, errcode.BrokerNotAvailable, errcode.None:
		return errcode.CoordinatorNotAvailable
	default:
		return code
	}
}

// toGroup builds the Handle of an API whose requests go unchanged to the coordinator of one group.
func toGroup[Q kmsg.Request](group func(Q) string) handleFunc {
	return decoding(func(h *Handlers, ctx context.Context, r *Request, q Q) (*wire.Message, error) {
		return h.toShard(ctx, r, metadata.GroupShard, group(q), q), nil
	})
}

// toShareGroup is toGroup for requests that initialize share state, and so need __share_group_state to exist.
func toShareGroup[Q kmsg.Request](group func(Q) string) handleFunc {
	return decoding(func(h *Handlers, ctx context.Context, r *Request, q Q) (*wire.Message, error) {
		if h.Image().FeatureLevel(feature.ShareVersion) > 0 {
			h.shardTopic(ctx, r, metadata.ShareShard)
		}
		return h.toShard(ctx, r, metadata.GroupShard, group(q), q), nil
	})
}

// toShard sends a request to the coordinator of a group or a transactional id, unchanged, and so the response back.
func (h *Handlers) toShard(ctx context.Context, r *Request, kind metadata.ShardKind, id string, q kmsg.Request) *wire.Message {
	began := h.Now()
	reply, err := h.askShard(ctx, r, kind, id)
	r.Waited += h.Now().Sub(began)
	if err != nil {
		return h.encode(r, api.ErrorResponse(q, coordinatorCode(err).WithMessage()))
	}
	return h.passOn(r, reply.GetBody())
}

// shardPart is the part of a request that is for the groups or transactional ids of one shard.
type shardPart struct {
	shard int32
	// items are indexes into the request's list.
	items []int
	// err is set when the shard gave no response.
	err error
}

// splitByShard sorts groups or transactional ids by their shards; nil without the internal topic.
func (h *Handlers) splitByShard(ctx context.Context, r *Request, kind metadata.ShardKind, ids []string) []shardPart {
	if len(ids) == 0 {
		return nil
	}
	topic := h.shardTopic(ctx, r, kind)
	if topic == nil {
		return nil
	}
	var parts []shardPart
	at := make(map[int32]int)
	for i, id := range ids {
		shard := shardOf(kind, topic, id)
		k, known := at[shard]
		if !known {
			k = len(parts)
			at[shard] = k
			parts = append(parts, shardPart{shard: shard})
		}
		parts[k].items = append(parts[k].items, i)
	}
	return parts
}

// itemCodes returns the error code for each of n items, to be used if the item has no response.
func itemCodes(n int, parts []shardPart) []errcode.Code {
	codes := make([]errcode.Code, n)
	for i := range codes {
		codes[i] = errcode.CoordinatorNotAvailable
	}
	for _, p := range parts {
		code := errcode.UnknownServerError
		if p.err != nil {
			code = coordinatorCode(p.err)
		}
		for _, i := range p.items {
			codes[i] = code
		}
	}
	return codes
}
