package handler

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/clients/coordinatorclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/workers"
)

// rebalanceWait bounds requests that wait for a group's other members. The coordinator ends the wait by the group's own
// timeouts; this only keeps a lost request from living forever.
const rebalanceWait = time.Hour

// withdrawnWait bounds a request at a gateway that has withdrawn. Only an error makes some clients look for their coordinator again,
// so it must come before the connection is aborted.
const withdrawnWait = time.Second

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

// askShard sends a request, or the part of one, to the owner of a shard and returns the response body.
func (h *Handlers) askShard(ctx context.Context, r *Request, kind metadata.ShardKind, place func(n int) int32, body []byte) ([]byte, error) {
	topic := h.shardTopic(ctx, r, kind)
	if topic == nil {
		return nil, errcode.CoordinatorNotAvailable.Err()
	}
	return h.askShardOf(ctx, r, kind, place(len(topic.Partitions)), body)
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
	if h.withdrawn(r) {
		timeout = withdrawnWait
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

// toGroup builds a Handle for a request about one group: it goes to the group's coordinator, unchanged, and so does the response
// back. The function group finds the group's name.
func toGroup[Q any, PQ request[Q]](group func(PQ) string) func(*Handlers, context.Context, *Request) (*wire.Message, error) {
	return toShard(metadata.GroupShard, hash.GroupPartition, group)
}

// toTransaction is toGroup for a request about one transactional id.
func toTransaction[Q any, PQ request[Q]](id func(PQ) string) func(*Handlers, context.Context, *Request) (*wire.Message, error) {
	return toShard(metadata.TransactionShard, hash.TransactionPartition, id)
}

func toShard[Q any, PQ request[Q]](kind metadata.ShardKind, place func(id string, n int) int32, id func(PQ) string) func(*Handlers, context.Context, *Request) (*wire.Message, error) {
	return func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		q := PQ(new(Q))
		q.SetVersion(r.Version)
		if err := api.Parse(q, r.Body); err != nil {
			return nil, wire.ErrMalformed
		}
		began := h.Now()
		key := id(q)
		reply, err := h.askShard(ctx, r, kind, func(n int) int32 { return place(key, n) }, r.Body)
		r.Waited += h.Now().Sub(began)
		if err != nil {
			return h.encode(r, api.ErrorResponse(q, coordinatorCode(err).WithMessage())), nil
		}
		m := h.NewMessage(r)
		m.B = append(m.B, reply...)
		return m, nil
	}
}

// shardPart is the part of a request that is for the groups or transactional ids of one shard.
type shardPart struct {
	kind  metadata.ShardKind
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
	topic, place := h.shardTopic(ctx, r, kind), hash.GroupPartition
	if topic == nil {
		return nil
	}
	if kind == metadata.TransactionShard {
		place = hash.TransactionPartition
	}
	var parts []shardPart
	at := make(map[int32]int)
	for i, id := range ids {
		shard := place(id, len(topic.Partitions))
		k, known := at[shard]
		if !known {
			k = len(parts)
			at[shard] = k
			parts = append(parts, shardPart{kind: kind, shard: shard})
		}
		parts[k].items = append(parts[k].items, i)
	}
	return parts
}

// askShards sends each shard its part of a request, concurrently. The function body makes the part of the request, take reads the
// response; take is called by one goroutine at a time. The items of parts with an error have no response.
func (h *Handlers) askShards(
	ctx context.Context, r *Request, parts []shardPart, body func(items []int) []byte, take func(p *shardPart, reply []byte) error,
) {
	began := h.Now()
	var taking sync.Mutex
	workers.Each(len(parts), maxFanOut, func(i int) {
		p := &parts[i]
		reply, err := h.askShardOf(ctx, r, p.kind, p.shard, body(p.items))
		if err == nil {
			taking.Lock()
			defer taking.Unlock()
			err = take(p, reply)
		}
		p.err = err
	})
	r.Waited += h.Now().Sub(began)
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

// perItem is perID for an API whose coordinators answer each item, in its position. failed builds the result of an item without one.
func perItem[Q any, PQ request[Q], S kmsg.Response, I, R any](
	ctx context.Context, h *Handlers, r *Request, kind metadata.ShardKind, req PQ,
	items func(PQ) *[]I, itemID func(*I) string, results func(S) *[]R, failed func(*I, errcode.Code) R,
) (kmsg.Response, error) {
	all := *items(req)
	ids := make([]string, len(all))
	for i := range all {
		ids[i] = itemID(&all[i])
	}
	parts := h.splitByShard(ctx, r, kind, ids)
	answers := make([]*R, len(all))
	h.askShards(ctx, r, parts, func(indexes []int) []byte {
		if len(parts) == 1 {
			return r.Body
		}
		part := PQ(new(*req))
		*items(part) = nil
		for _, i := range indexes {
			*items(part) = append(*items(part), all[i])
		}
		return part.AppendTo(nil)
	}, func(p *shardPart, reply []byte) error {
		resp := req.ResponseKind().(S)
		got := results(resp)
		if err := resp.ReadFrom(reply); err != nil || len(*got) != len(p.items) {
			return fmt.Errorf("answer to %s with %d items, not %d: %w", kmsg.NameForKey(r.Key), len(*got), len(p.items), err)
		}
		for k, i := range p.items {
			answers[i] = &(*got)[k]
		}
		return nil
	})
	resp := req.ResponseKind().(S)
	for i, code := range itemCodes(len(all), parts) {
		if answers[i] == nil {
			answers[i] = new(failed(&all[i], code))
		}
		*results(resp) = append(*results(resp), *answers[i])
	}
	return resp, nil
}
