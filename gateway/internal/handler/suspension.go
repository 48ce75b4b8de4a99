package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// whileReadOnly are the APIs that a read-only tenant keeps. Any other is refused, so also one that is added later.
var whileReadOnly = []kmsg.Key{
	kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
	kmsg.GetTelemetrySubscriptions, kmsg.PushTelemetry,

	kmsg.Metadata, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.FindCoordinator, kmsg.OffsetCommit, kmsg.OffsetFetch,
	kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat, kmsg.StreamsGroupHeartbeat,
	kmsg.StreamsGroupTopologyDescriptionUpdate, kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.AlterShareGroupOffsets,

	// An open transaction can end, and offsets can be committed in one. Produce refuses each batch itself, without copying the records.
	kmsg.InitProducerID, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.Produce,

	kmsg.DescribeCluster, kmsg.DescribeTopicPartitions, kmsg.DescribeConfigs, kmsg.ListConfigResources, kmsg.DescribeLogDirs,
	kmsg.ListPartitionReassignments, kmsg.DescribeProducers, kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.DescribeQuorum,
	kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe,
	kmsg.DescribeShareGroupOffsets, kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials,
	kmsg.DescribeDelegationToken,
}

// checkSuspension returns the error for a request that the suspension of the client's tenant forbids.
func (h *Handlers) checkSuspension(r *Request, key kmsg.Key) error {
	if r.Conn.Tenant == "" {
		return nil
	}
	reason := h.Image().Tenants().Get(r.Conn.Tenant).CheckWrite()
	if reason != nil && !slices.Contains(whileReadOnly, key) {
		return errcode.PolicyViolation.Errorf("%v", reason)
	}
	return nil
}

// refuseWhole answers a request with one error for all its items.
func (h *Handlers) refuseWhole(r *Request, reason error) (*wire.Message, error) {
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, wire.ErrMalformed
	}
	if create, ok := q.(*kmsg.CreateDelegationTokenRequest); ok {
		// The usual response names an anonymous owner, who is not the tenant's and so cannot be translated.
		resp := delegation.NewCreateResponse(create, r.Conn.Principal)
		resp.Version = r.Version
		resp.ErrorCode = int16(errcode.Of(reason))
		return h.encode(r, resp), nil
	}
	return h.encode(r, api.ErrorResponse(q, reason)), nil
}
