package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/trace"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// callNode sends a Kafka request to one storage node and reads its response into resp. It may be called concurrently for one r.
func (h *Handlers) callNode(ctx context.Context, r *Request, id int32, q kmsg.Request, resp kmsg.Response) error {
	node, err := h.Storage(id)
	if err != nil {
		return errcode.BrokerNotAvailable.Wrap(err)
	}
	ctx, cancel := context.WithTimeout(ctx, h.config.RequestTimeout)
	defer cancel()
	e := h.envelope(r, q.AppendTo(nil))
	e.ApiKey = int32(q.Key())
	e.ApiVersion = int32(q.GetVersion())
	called := r.Trace.Now()
	reply, err := callService(ctx, r, e, func() (*commonv1.EnvelopeReply, error) {
		got, err := node.Handle(ctx, &storagev1.HandleRequest{Envelope: e})
		return got.GetReply(), err
	})
	r.Trace.Add(called, trace.Call{Service: trace.Storage, Node: id, Err: err})
	if err != nil {
		return fmt.Errorf("node %d: %w", id, err)
	}
	resp.SetVersion(q.GetVersion())
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return fmt.Errorf("%s response of node %d: %w", kmsg.NameForKey(q.Key()), id, err)
	}
	return nil
}

// askNode is callNode for the request's own goroutine; the time counts as waiting.
func (h *Handlers) askNode(ctx context.Context, r *Request, id int32, q kmsg.Request, resp kmsg.Response) error {
	began := h.Now()
	defer func() { r.Waited += h.Now().Sub(began) }()
	return h.callNode(ctx, r, id, q, resp)
}

// nodeResponse is a storage node's response, or why there is none.
type nodeResponse struct {
	node int32
	resp kmsg.Response
	err  error
}

// askAddressed forwards a request about "this node" to the nodes that it may mean.
func (h *Handlers) askAddressed(ctx context.Context, r *Request, q kmsg.Request) []nodeResponse {
	nodes := h.addressedNodes(h.Image(), r)
	out := make([]nodeResponse, len(nodes))
	began := h.Now()
	workers.Each(len(nodes), maxFanOut, func(i int) {
		resp := q.ResponseKind()
		out[i] = nodeResponse{node: nodes[i], err: h.callNode(ctx, r, nodes[i], q, resp)}
		if out[i].err == nil {
			out[i].resp = resp
		}
	})
	r.Waited += h.Now().Sub(began)
	return out
}
