package handler

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// missingInternalTopics is the status of a StreamsGroupHeartbeat response that reports failed topic creations.
	missingInternalTopics int8 = 3
	// streamsTopicsWait bounds how long a heartbeat waits for internal topics; the controller goes on creating them.
	streamsTopicsWait = 2 * time.Second
)

// streamsGroupHeartbeat forwards a heartbeat and creates the internal topics that the coordinator finds missing.
func (h *Handlers) streamsGroupHeartbeat(ctx context.Context, r *Request, req *kmsg.StreamsGroupHeartbeatRequest) (kmsg.Response, error) {
	began := h.Now()
	defer func() { r.Waited += h.Now().Sub(began) }()
	reply, err := h.askShard(ctx, r, metadata.GroupShard, req.Group)
	if err != nil {
		return api.ErrorResponse(req, coordinatorCode(err).Err()), nil
	}
	resp := &kmsg.StreamsGroupHeartbeatResponse{Version: req.Version}
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return nil, fmt.Errorf("decode the StreamsGroupHeartbeat response: %w", err)
	}
	for i, status := range resp.Status {
		if status.StatusCode == missingInternalTopics {
			resp.Status[i].StatusDetail += h.createStreamsTopics(ctx, r, reply.GetCreateTopics())
		}
	}
	return resp, nil
}

// createStreamsTopics creates the topics if the client may create all of them. It returns the failures as an addition to the
// status detail.
func (h *Handlers) createStreamsTopics(ctx context.Context, r *Request, create *commonv1.Envelope) string {
	ctx, cancel := context.WithTimeout(ctx, streamsTopicsWait)
	defer cancel()
	q := &kmsg.CreateTopicsRequest{Version: int16(create.GetApiVersion())}
	if err := q.ReadFrom(create.GetBody()); err != nil {
		return fmt.Sprintf("; Creation failed: %v.", err)
	}
	if err := h.checkNewTopics(r); err != nil {
		return fmt.Sprintf("; Creation failed: %s.", errcode.Text(err))
	}
	var denied []string
	for _, t := range q.Topics {
		if r.Access.DeniesCreation(t.Topic) {
			denied = append(denied, t.Topic)
		}
	}
	if denied != nil {
		return listFailures("Unauthorized to CREATE on topics", denied)
	}
	// The application cannot start without these topics, so they do not count towards its quota.
	resp, err := h.createFor(ctx, &Request{Key: r.Key, ClientID: r.ClientID, Conn: r.Conn}, q)
	if err != nil {
		return "; The controller has not confirmed their creation yet."
	}
	var failed []string
	for _, t := range resp.Topics {
		switch code := errcode.Code(t.ErrorCode); code {
		case errcode.None, errcode.TopicAlreadyExists:
		default:
			failed = append(failed, fmt.Sprintf("%s (%s)", t.Topic, r.Access.Redact(*cmp.Or(t.ErrorMessage, new(code.Message())))))
		}
	}
	return listFailures("Creation failed:", failed)
}

func listFailures(heading string, list []string) string {
	const shown = 3
	switch {
	case len(list) == 0:
		return ""
	case len(list) > shown:
		return fmt.Sprintf("; %s %s and %d more.", heading, strings.Join(list[:shown], ", "), len(list)-shown)
	}
	return fmt.Sprintf("; %s %s.", heading, strings.Join(list, ", "))
}
