package handler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A request is charged to Request.Memory before each step that allocates: decoding, each entry that it copies from the image, each
// reply of another service, encoding, and each edit of the response. After a refusal a handler may stop with any result, because
// answer replaces it.

const (
	// maxFanOut bounds the calls to other services that one request has in flight.
	maxFanOut = 32
	// smallReplyBytes is the room that a reply has at first, beside replyFactor times the size of its request.
	smallReplyBytes, replyFactor = 32 << 10, 8
	// Scans of the image build their result before it is charged, so only so many run at a time.
	maxScans, maxScansPerOwner = 8, 2
	// maxWideRebalanceWait bounds the wait for its group of a request for which others may be waiting.
	maxWideRebalanceWait = 5 * time.Second
	// refusalLogBurst refusals are logged at once, and then one each second.
	refusalLogBurst = 10
)

// admit charges a batch for what follows from the size of its requests.
func admit(ctx context.Context, a *API, rs []*Request) error {
	var cost int64
	for _, r := range rs {
		cost += a.RequestCost(a.MeasureRequest(r.Version, r.Body))
	}
	return rs[0].Memory.Add(ctx, cost)
}

// chargeEntry charges an entry that is added to the response, and reports whether the handler may go on.
func chargeEntry(r *Request, entry any) bool {
	r.BuiltBytes += api.SizeOf(entry, r.Memory.LimitBytes()).DecodedBytes
	return r.Memory.Reach(r.Ctx, r.BuiltBytes) == nil
}

// editBody replaces the body of a response with one for which it is decoded and encoded again.
func editBody(r *Request, m *wire.Message, edit func(key, version int16, body []byte) ([]byte, error)) error {
	at := r.ResponseBodyAt()
	if err := r.Memory.Reach(r.Ctx, api.Lookup(r.Key).MeasureResponse(r.Version, m.B[at:]).ResponseCost()); err != nil {
		return err
	}
	body, err := edit(r.Key, r.Version, m.B[at:])
	m.B = append(m.B[:at], body...)
	return err
}

// callService sends an envelope to another service, and charges the reply. The reply to a repeatable request is charged in advance: the
// service says how much room it needs, and is asked again.
func callService(
	ctx context.Context, r *Request, e *commonv1.Envelope, send func() (*commonv1.EnvelopeReply, error),
) (*commonv1.EnvelopeReply, error) {
	replies, err := callServices(ctx, r, e, func() ([]*commonv1.EnvelopeReply, error) {
		reply, err := send()
		return []*commonv1.EnvelopeReply{reply}, err
	})
	if err != nil {
		return nil, err
	}
	return replies[0], nil
}

// callServices is callService for an envelope that goes to several instances.
func callServices(
	ctx context.Context, r *Request, e *commonv1.Envelope, send func() ([]*commonv1.EnvelopeReply, error),
) ([]*commonv1.EnvelopeReply, error) {
	spec := api.Lookup(e.GetApiKey())
	room := int64(smallReplyBytes + replyFactor*len(e.GetBody()))
	for {
		if err := r.Memory.Err(); err != nil {
			return nil, err
		}
		if r.Memory != nil && spec.Repeatable && len(e.GetMore()) == 0 {
			e.RoomBytes = room
		}
		replies, err := send()
		if err != nil {
			return nil, err
		}
		var needed, excess int64
		for _, reply := range replies {
			needed = max(needed, reply.GetNeededRoomBytes())
			if body := reply.GetBody(); len(body) > smallReplyBytes/replyFactor {
				// Other requests have no limit.
				excess += max(0, spec.MeasureResponse(int16(e.GetApiVersion()), body).ResponseCost()-room)
			}
		}
		if needed == 0 {
			return replies, r.Memory.Add(ctx, excess)
		}
		// The state may grow meanwhile, and a service that stopped early knows only a part of its need.
		more := max(needed+needed/16-room, room/2)
		if err := r.Memory.Add(ctx, more*int64(len(replies))); err != nil {
			return nil, err
		}
		room += more
	}
}

// scanning makes a Handle take turns, for an API that goes through all of some kind of metadata.
func scanning(handle handleFunc) handleFunc {
	return func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		began := h.Now()
		release, err := h.scanSlots.Acquire(ctx, r.Conn.Owner())
		if err != nil {
			return nil, err
		}
		defer release()
		r.Waited += h.Now().Sub(began)
		return handle(h, ctx, r)
	}
}

// refuse answers a request for which there is no memory. It closes the connection if the response could not say so.
func (h *Handlers) refuse(r *Request, reason error) (*wire.Message, error) {
	a := h.byKey[r.Key]
	limit := r.Memory.LimitBytes()
	h.refusals.Add(1)
	if suppressed, ok := h.refusalLog.Allow(h.Now(), time.Second, refusalLogBurst); ok {
		h.Logger.Warn("refusing a request for lack of memory; see queued.max.request.bytes", "reason", reason, "limit_bytes", limit, "api", a.Name,
			"request_bytes", r.SizeBytes, "principal", r.Conn.Principal, "client", r.Conn.Host,
			"client_id", r.ClientIDString(), "suppressed", suppressed)
	}
	err := api.TooLarge(limit)
	if errors.Is(reason, memory.ErrBusy) {
		err = busyCode(a.Spec).Errorf("The gateway's memory is taken by other large requests. Try again.")
	}
	body := r.AdmittedBody
	if body == nil {
		body = a.Abridge(r.Version, r.Body)
	}
	switch kmsg.Key(r.Key) {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge:
		// The requests behind these depend on them, and their clients start over on a new connection.
	default:
		if resp := a.Refusal(r.Version, body, err); resp != nil {
			m := h.NewMessage(r)
			m.B = api.AppendResponse(m.B, resp)
			return m, nil
		}
	}
	return nil, fmt.Errorf("%s: %w", a.Name, reason)
}

// busyCode is the error after which the clients of an API try again.
func busyCode(s *api.Spec) errcode.Code {
	if (s.Needs.Group != 0 || s.Needs.TransactionalID != 0) && s.Needs.Cluster == 0 {
		return errcode.CoordinatorNotAvailable
	}
	return errcode.RequestTimedOut
}

// Refusals counts the requests that were refused for lack of memory.
func (h *Handlers) Refusals() int64 { return h.refusals.Load() }
