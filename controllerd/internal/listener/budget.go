package listener

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
)

const (
	// budgetBytes is the size of two separate budgets, which all connections share: Listener.frames for the bytes of requests, and
	// Listener.work for the memory that their handlers need. A request whose handler would need more than the whole budget is refused.
	budgetBytes = 128 << 20
	// smallBytes is the largest amount that is not charged to a budget at all. So a small request, such as a heartbeat, never waits behind
	// large ones.
	smallBytes = 64 << 10
	// describeRoomBytes is reserved for a response that lists stored state, because the request does not show how large that will be.
	describeRoomBytes = 32 << 20
	// readTimeout is how long a client may take to send a frame once memory is reserved for it.
	readTimeout = 30 * time.Second
)

// lease is what one request has taken from the two budgets. It is released when the response has been written.
type lease struct {
	frameBytes, workBytes int64
}

// take waits until a budget has the bytes, and returns how many the caller must release: 0 for an amount of up to smallBytes.
func take(ctx context.Context, from *ratelimit.Budget, bytes int64) (int64, error) {
	if bytes <= smallBytes {
		return 0, nil
	}
	taken, err := from.Acquire(ctx, bytes)
	if err != nil {
		return 0, err
	}
	return taken, nil
}

func (l *Listener) release(held *lease) {
	l.frames.Release(held.frameBytes)
	l.work.Release(held.workBytes)
}

// chargeFrame peeks at the length of the next frame, and waits until the budget for frames has room to read it.
func (c conn) chargeFrame(r *bufio.Reader, held *lease) error {
	const lengthBytes = 4
	const growth = 2 // ReadFrame's buffer grows by copying, so a frame is charged twice its size.
	prefix, err := r.Peek(lengthBytes)
	if err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(prefix))
	if size > int64(c.l.maxRequestBytes) {
		return nil // ReadFrame will refuse the frame, so it needs no memory.
	}
	held.frameBytes, err = take(c.ctx, c.l.frames, growth*size)
	if err != nil || held.frameBytes == 0 {
		return err
	}
	return c.Socket.SetReadDeadline(time.Now().Add(readTimeout))
}

// roomFor returns the memory to reserve for a response, beyond what the size of its request predicts. Only a client's read, such as
// DescribeConfigs, needs any: a short request can get a long answer. The reads are the repeatable APIs, without those that the cluster's own
// members send.
func roomFor(s *api.Spec) int64 {
	if s.Repeatable && s.Needs.Cluster != acl.ClusterAction {
		return describeRoomBytes
	}
	return 0
}

// cost estimates the memory that it takes to serve a request. For an Envelope, that includes the request which it carries.
func (l *Listener) cost(h header, body []byte) int64 {
	s := l.apis[h.key].Spec
	cost := s.RequestCost(s.MeasureRequest(h.version, body)) + roomFor(s)
	// An envelope that exceeds the budget by itself is refused anyway, and decoding it would take the memory that the budget protects.
	if kmsg.Key(h.key) != kmsg.Envelope || cost > budgetBytes {
		return cost
	}
	var envelope kmsg.EnvelopeRequest
	if err := envelope.ReadFrom(body); err != nil {
		return cost
	}
	inner, innerBody, err := l.parseHeader(envelope.RequestData)
	if err != nil || kmsg.Key(inner.key) == kmsg.Envelope { // Envelopes within envelopes are not followed.
		return cost
	}
	return cost + l.cost(inner, innerBody)
}

// respondWithin waits until the budget for work has room for a request, and then answers it. It refuses a request that could never fit.
func (l *Listener) respondWithin(ctx context.Context, c client, frame []byte, held *lease) ([]byte, error) {
	h, body, err := l.parseHeader(frame)
	if err != nil {
		return nil, err
	}
	cost := l.cost(h, body)
	if cost > budgetBytes {
		refusal, err := l.refuse(c, h, l.apis[h.key].Abridge(h.version, body), budgetBytes)
		return append(response(h), refusal...), err
	}
	held.workBytes, err = take(ctx, l.work, cost)
	if err != nil {
		return nil, err
	}
	resp, err := l.respond(ctx, c, frame)
	// The handler is done, so only the response's bytes stay charged. A client that reads slowly then holds no more than those.
	kept := min(held.workBytes, int64(len(resp)))
	l.work.Release(held.workBytes - kept)
	held.workBytes = kept
	return resp, err
}

// refuse returns the body of the error response to a request that needs more memory than limitBytes. It fails if the request is malformed, or
// if the API's response has no field for the error.
func (l *Listener) refuse(c client, h header, body []byte, limitBytes int64) ([]byte, error) {
	s := l.apis[h.key].Spec
	err := api.TooLarge(limitBytes)
	if suppressed, ok := l.refusals.Allow(time.Now(), time.Second, 1); ok {
		l.Logger.Warn("refusing a request that needs more memory than a controller's listener gives to one", "limit_bytes", limitBytes,
			"api", s.Name, "principal", c.principal, "client", c.host, "suppressed", suppressed)
	}
	if resp := s.Refusal(h.version, s.Abridge(h.version, body), err); resp != nil {
		return api.AppendResponse(nil, resp), nil
	}
	return nil, fmt.Errorf("%s: %w", s.Name, err)
}
