package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Requests about one group go to its coordinator unchanged. These functions return the group id.

func joinGroupGroup(q *kmsg.JoinGroupRequest) string { return q.Group }

func heartbeatGroup(q *kmsg.HeartbeatRequest) string { return q.Group }

func leaveGroupGroup(q *kmsg.LeaveGroupRequest) string { return q.Group }

func syncGroupGroup(q *kmsg.SyncGroupRequest) string { return q.Group }

func consumerHeartbeatGroup(q *kmsg.ConsumerGroupHeartbeatRequest) string { return q.Group }

func offsetDeleteGroup(q *kmsg.OffsetDeleteRequest) string { return q.Group }

func shareHeartbeatGroup(q *kmsg.ShareGroupHeartbeatRequest) string         { return q.GroupID }
func alterShareOffsetsGroup(q *kmsg.AlterShareGroupOffsetsRequest) string   { return q.GroupID }
func deleteShareOffsetsGroup(q *kmsg.DeleteShareGroupOffsetsRequest) string { return q.GroupID }

// toShareGroup is toGroup for requests that initialize share state, and so need __share_group_state to exist.
func toShareGroup[Q kmsg.Request](group func(Q) string) handleFunc {
	forward := toGroup(group)
	return func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		if h.Image().FeatureLevel(feature.ShareVersion) > 0 {
			h.shardTopic(ctx, r, metadata.ShareShard)
		}
		return forward(h, ctx, r)
	}
}
