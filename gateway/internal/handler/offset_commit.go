package handler

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// offsetCommits serves OffsetCommit (8). The commits of one shard go to its owner in one call, which costs little more than one commit.
func (h *Handlers) offsetCommits(ctx context.Context, rs []*Request, done Done) {
	queries := make([]kmsg.OffsetCommitRequest, len(rs))
	groups := make([]string, 0, len(rs))
	for i, r := range rs {
		q := &queries[i]
		q.Version = r.Version
		if api.Parse(q, r.Body) != nil {
			failAll(rs[i:], wire.ErrMalformed, done)
			rs = rs[:i]
			break
		}
		groups = append(groups, q.Group)
	}
	if len(rs) == 0 {
		return
	}
	answers := make([]*wire.Message, len(rs))
	began := h.Now()
	parts := h.splitGroups(ctx, rs[0], groups)
	var wg sync.WaitGroup
	for i := 1; i < len(parts); i++ {
		wg.Go(func() { h.commitPart(ctx, rs, &parts[i], answers) })
	}
	if len(parts) > 0 {
		h.commitPart(ctx, rs, &parts[0], answers)
	}
	wg.Wait()
	waited := h.Now().Sub(began)
	codes := groupCodes(len(rs), parts)
	for i, r := range rs {
		r.Waited += waited
		if answers[i] == nil {
			answers[i] = h.encode(r, api.ErrorResponse(&queries[i], codes[i].Err()))
		}
		r.answer(answers[i], nil)
	}
	done(rs)
}

// commitPart has the owner of one shard execute its part of the requests.
func (h *Handlers) commitPart(ctx context.Context, rs []*Request, p *groupPart, answers []*wire.Message) {
	first := rs[p.groups[0]]
	e := h.envelope(first, first.Body)
	for _, i := range p.groups[1:] {
		e.More = append(e.More, rs[i].Body)
	}
	reply, err := h.askOwner(ctx, first, metadata.GroupShard, p.shard, e)
	for k, i := range p.groups {
		body := reply.GetBody()
		switch {
		case err != nil:
		case k > 0 && k <= len(reply.GetMore()):
			body = reply.GetMore()[k-1]
		case k > 0:
			// A coordinator that does not know Envelope.More has answered only the first.
			body, err = h.askShardOf(ctx, rs[i], metadata.GroupShard, p.shard, rs[i].Body)
		}
		if err != nil {
			p.err = err
			return
		}
		m := h.newMessage(rs[i])
		m.B = append(m.B, body...)
		answers[i] = m
	}
}
