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
	// budgetBytes bounds the frames of all connections, and again the work on them. It is also the most that one request may cost.
	budgetBytes = 128 << 20
	// smallBytes is what a connection may take of each without waiting, so that wide requests hold up no heartbeat.
	smallBytes = 64 << 10
	// describeRoomBytes is set aside for a response that shows stored state.
	describeRoomBytes = 32 << 20
	// readTimeout is how long a client may take to send a frame for which memory is held.
	readTimeout = 30 * time.Second
)

// lease is the memory of one request, until its response is written.
type lease struct {
	frameBytes, workBytes int64
}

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

// chargeFrame waits for the memory of the next frame.
func (c conn) chargeFrame(r *bufio.Reader, held *lease) error {
	const lengthBytes, growth = 4, 2
	prefix, err := r.Peek(lengthBytes)
	if err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(prefix))
	if size > int64(c.l.maxRequestBytes) {
		return nil // Reading it fails.
	}
	held.frameBytes, err = take(c.ctx, c.l.frames, growth*size)
	if err != nil || held.frameBytes == 0 {
		return err
	}
	return c.Socket.SetReadDeadline(time.Now().Add(readTimeout))
}

// roomFor is the room for a request's response; 0 if that follows from the request.
func roomFor(s *api.Spec) int64 {
	if s.Repeatable && s.Needs.Cluster != acl.ClusterAction {
		return describeRoomBytes
	}
	return 0
}

// cost is the memory that serving a request takes, with the one inside it if it is an envelope.
func (l *Listener) cost(h header, body []byte) int64 {
	s := l.apis[h.key].Spec
	cost := s.RequestCost(s.MeasureRequest(h.version, body)) + roomFor(s)
	if envelope := (kmsg.EnvelopeRequest{}); kmsg.Key(h.key) == kmsg.Envelope && cost <= budgetBytes && envelope.ReadFrom(body) == nil {
		if inner, innerBody, err := l.parseHeader(envelope.RequestData); err == nil && inner.key != h.key {
			cost += l.cost(inner, innerBody)
		}
	}
	return cost
}

// respondWithin is respond for a frame that has not been charged yet.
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
	// A client that is slow to read holds no more than its response.
	kept := min(held.workBytes, int64(len(resp)))
	l.work.Release(held.workBytes - kept)
	held.workBytes = kept
	return resp, err
}

// refuse returns the body of the response to a request that needs more than a limit, or an error if it could not say so.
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
