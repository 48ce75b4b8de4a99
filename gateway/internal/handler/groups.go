package handler

import "github.com/twmb/franz-go/pkg/kmsg"

// Requests about one group go to its coordinator unchanged. These functions return the group id.

func joinGroupGroup(q *kmsg.JoinGroupRequest) string { return q.Group }

func heartbeatGroup(q *kmsg.HeartbeatRequest) string { return q.Group }

func leaveGroupGroup(q *kmsg.LeaveGroupRequest) string { return q.Group }

func syncGroupGroup(q *kmsg.SyncGroupRequest) string { return q.Group }

func consumerHeartbeatGroup(q *kmsg.ConsumerGroupHeartbeatRequest) string { return q.Group }

func offsetDeleteGroup(q *kmsg.OffsetDeleteRequest) string { return q.Group }
