package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// offsetCommits serves OffsetCommit (8). The commits of one shard go to its owner in one call, which costs little more than one commit.
func (h *Handlers) offsetCommits(ctx context.Context, _ *ConnState, rs []*Request, done inbound.Done) {
	queries := make([]kmsg.OffsetCommitRequest, len(rs))
	groups := make([]string, 0, len(rs))
	for i, r := range rs {
		q := &queries[i]
		q.Version = r.Version
		if api.Parse(q, r.Body) != nil {
			inbound.FailAll(rs[i:], wire.ErrMalformed, done)
			rs = rs[:i]
			break
		}
		groups = append(groups, q.Group)
		for _, t := range q.Topics {
			h.noteCommit(r, t.TopicID, t.Topic)
		}
	}
	if len(rs) == 0 {
		return
	}
	answers := make([]*wire.Message, len(rs))
	began := h.Now()
	parts := h.splitByShard(ctx, rs[0], metadata.GroupShard, groups)
	workers.Each(len(parts), maxFanOut, func(i int) { h.commitPart(ctx, rs, &parts[i], answers) })
	waited := h.Now().Sub(began)
	codes := itemCodes(len(rs), parts)
	for i, r := range rs {
		r.Waited += waited
		if answers[i] == nil {
			answers[i] = h.encode(r, api.ErrorResponse(&queries[i], codes[i].Err()))
		}
		h.answer(r, answers[i], nil)
	}
	done(rs)
}

func (h *Handlers) txnOffsetCommit(ctx context.Context, r *Request, q *kmsg.TxnOffsetCommitRequest) (*wire.Message, error) {
	for _, t := range q.Topics {
		h.noteCommit(r, t.TopicID, t.Topic)
	}
	return h.toShard(ctx, r, metadata.GroupShard, q.Group, q), nil
}

// noteCommit takes a topic's id, or its name if the id is zero.
func (h *Handlers) noteCommit(r *Request, id uuid.UUID, name string) {
	if t, _ := inbound.PartitionOf(r.Topics(h.Image()), id, name, 0); r.Conn.Sees(t) {
		h.NoteUse(r, t.ID, topicusage.Commit)
	}
}

// commitPart has the owner of one shard execute its part of the requests.
func (h *Handlers) commitPart(ctx context.Context, rs []*Request, p *shardPart, answers []*wire.Message) {
	first := rs[p.items[0]]
	e := h.envelope(first, first.Body)
	for _, i := range p.items[1:] {
		e.More = append(e.More, rs[i].Body)
	}
	reply, err := h.askOwner(ctx, first, metadata.GroupShard, p.shard, e)
	if err == nil && len(reply.GetMore()) != len(e.More) {
		err = errcode.UnknownServerError.Errorf("the coordinator has answered %d of %d commits", 1+len(reply.GetMore()), len(p.items))
	}
	if err != nil {
		p.err = err
		return
	}
	for k, i := range p.items {
		body := reply.GetBody()
		if k > 0 {
			body = reply.GetMore()[k-1]
		}
		answers[i] = h.passOn(rs[i], body)
	}
}
