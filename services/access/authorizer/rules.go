package authorizer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Check authorizes a request, from which it may remove the denied items.
func (a *Access) Check(req kmsg.Request) Decision {
	if a == nil {
		return Decision{}
	}
	if rule := ruleFor(a.spec); rule != nil {
		return rule(a, req)
	}
	// An API without a rule is closed to everybody.
	return failUnlessNone(req, errcode.ClusterAuthorizationFailed)
}

type rule func(*Access, kmsg.Request) Decision

// ruleFor returns nil for an API whose rights are missing from the API table, or whose resources no rule finds.
func ruleFor(spec *api.Spec) rule {
	switch needs, own := spec.Needs, rules[kmsg.Key(spec.Key)]; {
	case needs == api.Rights{}:
		return nil
	case own != nil:
		return own
	case needs == api.Rights{None: true}: // The API is open to everybody.
		return func(*Access, kmsg.Request) Decision { return Decision{} }
	case needs == api.Rights{Cluster: needs.Cluster, OrCluster: needs.OrCluster}: // The API needs rights on the cluster only.
		return func(a *Access, q kmsg.Request) Decision { return a.onCluster(q, a.spec.Needs.Cluster) }
	}
	return nil
}

func typed[Q kmsg.Request](check func(*Access, Q) Decision) rule {
	return func(a *Access, q kmsg.Request) Decision { return check(a, q.(Q)) }
}

// rules has the APIs that name resources other than the cluster.
var rules = map[kmsg.Key]rule{
	kmsg.Metadata:                typed((*Access).metadata),
	kmsg.DescribeTopicPartitions: typed((*Access).describeTopicPartitions),
	kmsg.ListOffsets:             typed((*Access).listOffsets),
	kmsg.DeleteRecords:           typed((*Access).deleteRecords),
	kmsg.OffsetForLeaderEpoch:    typed((*Access).offsetForLeaderEpoch),
	kmsg.DescribeProducers:       typed((*Access).describeProducers),
	kmsg.CreatePartitions:        typed((*Access).createPartitions),
	kmsg.CreateTopics:            typed((*Access).createTopics),
	kmsg.DeleteTopics:            typed((*Access).deleteTopics),

	kmsg.FindCoordinator:        typed((*Access).findCoordinator),
	kmsg.JoinGroup:              typed((*Access).joinGroup),
	kmsg.SyncGroup:              typed((*Access).syncGroup),
	kmsg.Heartbeat:              typed((*Access).heartbeat),
	kmsg.LeaveGroup:             typed((*Access).leaveGroup),
	kmsg.ConsumerGroupHeartbeat: typed((*Access).consumerGroupHeartbeat),
	kmsg.ListGroups:             typed((*Access).listGroups),
	kmsg.DeleteGroups:           typed((*Access).deleteGroups),
	kmsg.DescribeGroups:         typed((*Access).describeGroups),
	kmsg.ConsumerGroupDescribe:  typed((*Access).consumerGroupDescribe),

	kmsg.StreamsGroupHeartbeat:                 typed((*Access).streamsGroupHeartbeat),
	kmsg.StreamsGroupTopologyDescriptionUpdate: typed((*Access).streamsGroupTopologyDescriptionUpdate),
	kmsg.StreamsGroupDescribe:                  typed((*Access).streamsGroupDescribe),

	kmsg.OffsetCommit: typed((*Access).offsetCommit),
	kmsg.OffsetDelete: typed((*Access).offsetDelete),
	kmsg.OffsetFetch:  typed((*Access).offsetFetch),

	kmsg.ShareGroupHeartbeat:       typed((*Access).shareGroupHeartbeat),
	kmsg.ShareFetch:                typed((*Access).shareFetch),
	kmsg.ShareAcknowledge:          typed((*Access).shareAcknowledge),
	kmsg.ShareGroupDescribe:        typed((*Access).shareGroupDescribe),
	kmsg.DescribeShareGroupOffsets: typed((*Access).describeShareGroupOffsets),
	kmsg.AlterShareGroupOffsets:    typed((*Access).alterShareGroupOffsets),
	kmsg.DeleteShareGroupOffsets:   typed((*Access).deleteShareGroupOffsets),

	kmsg.InitProducerID:       typed((*Access).initProducerID),
	kmsg.AddPartitionsToTxn:   typed((*Access).addPartitionsToTxn),
	kmsg.AddOffsetsToTxn:      typed((*Access).addOffsetsToTxn),
	kmsg.EndTxn:               typed((*Access).endTxn),
	kmsg.TxnOffsetCommit:      typed((*Access).txnOffsetCommit),
	kmsg.DescribeTransactions: typed((*Access).describeTransactions),
	kmsg.ListTransactions:     typed((*Access).listTransactions),

	kmsg.DescribeCluster:         typed((*Access).describeCluster),
	kmsg.DescribeConfigs:         typed((*Access).describeConfigs),
	kmsg.AlterConfigs:            typed((*Access).alterConfigs),
	kmsg.IncrementalAlterConfigs: typed((*Access).incrementalAlterConfigs),

	kmsg.CreateDelegationToken:   typed((*Access).createDelegationToken),
	kmsg.DescribeDelegationToken: typed((*Access).describeDelegationToken),
}
