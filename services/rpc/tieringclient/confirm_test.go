package tieringclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

type confirming struct {
	tieringv1.UnimplementedTieringServer
	presence tieringv1.Presence
	code     errcode.Code
}

func (c confirming) Confirm(context.Context, *tieringv1.ConfirmRequest) (*tieringv1.ConfirmResponse, error) {
	if c.code != errcode.None {
		return nil, c.code.Err()
	}
	return &tieringv1.ConfirmResponse{ConfirmedOffset: 20, Presence: c.presence}, nil
}

func TestOnlyAnAnswerConfirmsOffsets(t *testing.T) {
	for name, tt := range map[string]struct {
		owner    confirming
		offset   int64
		presence Presence
	}{
		"present":           {confirming{presence: tieringv1.Presence_PRESENCE_PRESENT}, 20, Present},
		"missing":           {confirming{presence: tieringv1.Presence_PRESENCE_MISSING}, 20, Missing},
		"a later release's": {confirming{presence: 99}, 20, Unknown},
		"loading for ever":  {confirming{code: errcode.CoordinatorLoadInProgress}, 10, Unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestClient(owned(t), &instance{})
			channel := transport.NewLocal(transport.NewBuffers()).Channel("owner")
			tieringv1.RegisterTieringServer(channel, tt.owner)
			c.AddLocal(1, channel)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			got := c.Confirm(ctx, &tieringv1.ConfirmRequest{TopicId: make([]byte, 16), FromOffset: 10, EndOffset: 20})
			if got.Offset != tt.offset || got.Presence != tt.presence {
				t.Errorf("%s: got %+v, want offset %d and presence %d", name, got, tt.offset, tt.presence)
			}
		})
	}
}
