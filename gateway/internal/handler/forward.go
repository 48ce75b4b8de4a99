package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Requests that the active controller answers.
//
// They are forwarded unchanged in an envelope. The response waits until this gateway's image has the change, so that the client
// sees its own write. A controller failover is retried, or else reported as REQUEST_TIMED_OUT.

// forwardSlack is how much longer than its own timeout a request may take on its way to the controller and back.
const forwardSlack = 5 * time.Second

// CreateTopics cannot be asked twice, and its response has all configs of each topic, for as many as the controller creates at once.
const createdTopicBytes, maxCreatedTopics = 2 << 10, 10_000

// toController forwards a request to the active controller.
func (h *Handlers) toController(ctx context.Context, r *Request, q kmsg.Request) (*wire.Message, error) {
	if create, ok := q.(*kmsg.CreateTopicsRequest); ok {
		if err := r.Memory.Reach(ctx, createdTopicBytes*int64(min(len(create.Topics), maxCreatedTopics))); err != nil {
			return nil, err
		}
	}
	reply, err := h.forward(ctx, r, q, r.Body)
	if err != nil {
		return h.encode(r, api.ErrorResponse(q, forwardCode(err).Errorf("%s", errcode.Text(err)))), nil
	}
	return h.passOn(r, reply), nil
}

// forward sends a request to the active controller and waits until this gateway's image is where the response says.
func (h *Handlers) forward(ctx context.Context, r *Request, q kmsg.Request, body []byte) ([]byte, error) {
	timeout := h.config.RequestTimeout
	if t, ok := q.(kmsg.TimeoutRequest); ok && t.Timeout() > 0 {
		timeout = time.Duration(t.Timeout())*time.Millisecond + forwardSlack
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := h.Now()
	defer func() { r.Waited += h.Now().Sub(began) }()
	e := h.envelope(r, body)
	reply, err := callService(ctx, r, e, func() (*commonv1.EnvelopeReply, error) { return h.Controller.Handle(ctx, e) })
	r.Quota.Charge(h.Now(), throttle.Mutations, reply.GetMutations())
	r.Trace.Add(began, trace.Call{Service: trace.Controller, Timing: reply.GetTiming(), Err: err})
	if err != nil {
		h.Logger.Warn("request to the controller failed", "api", h.byKey[r.Key].Name, "error", err)
		return nil, err
	}
	h.awaitReply(ctx, reply)
	return reply.GetBody(), nil
}

// awaitReply waits until the image reaches a reply's metadata offset. On timeout the reply is sent anyway: the change is
// durable.
func (h *Handlers) awaitReply(ctx context.Context, reply *commonv1.EnvelopeReply) {
	offset := reply.GetMetadataOffset()
	if offset <= h.Image().Offset() {
		return
	}
	if err := h.Await(ctx, offset); err != nil {
		h.Logger.Warn("responding before this gateway's metadata has caught up", "metadata_offset", offset, "error", err)
	}
}

// catchUp waits until the image has what was acknowledged through any gateway, but goes on without a controller.
func (h *Handlers) catchUp(ctx context.Context, r *Request, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := h.Now()
	// Older controllers know this request too. It asks for nothing, and the reply has the metadata offset.
	q := &kmsg.ListPartitionReassignmentsRequest{Topics: []kmsg.ListPartitionReassignmentsRequestTopic{}}
	if reply, err := h.Controller.Handle(ctx, &commonv1.Envelope{ApiKey: int32(q.Key()), Body: q.AppendTo(nil), Trusted: true}); err == nil {
		h.awaitReply(ctx, reply)
	}
	r.Waited += h.Now().Sub(began)
}

// forwardCode is what a client is told when the controller gave no response. NOT_CONTROLLER would make it look for another
// controller, which it cannot find.
func forwardCode(err error) errcode.Code {
	switch code := errcode.Of(err); code {
	case errcode.NotController, errcode.NetworkException, errcode.UnknownServerError, errcode.None:
		return errcode.RequestTimedOut
	default:
		return code
	}
}
