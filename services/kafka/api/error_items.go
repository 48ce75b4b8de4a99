package api

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The error responses that are more than a top-level error code.

func (f failure) produce(q *kmsg.ProduceRequest) kmsg.Response {
	resp := kmsg.NewPtrProduceResponse()
	for _, t := range q.Topics {
		out := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewProduceResponseTopicPartition()
			o.Partition, o.BaseOffset, o.ErrorCode, o.ErrorMessage = p.Partition, -1, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) fetch(q *kmsg.FetchRequest) kmsg.Response {
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = q.SessionID
	if q.Version >= 13 {
		return resp
	}
	for _, t := range q.Topics {
		out := kmsg.FetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			o := kmsg.NewFetchResponseTopicPartition()
			o.Partition, o.HighWatermark, o.RecordBatches, o.ErrorCode = p.Partition, -1, []byte{}, f.code
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) listOffsets(q *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range q.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			o := kmsg.NewListOffsetsResponseTopicPartition()
			o.Partition, o.ErrorCode = p.Partition, f.code
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) deleteRecords(q *kmsg.DeleteRecordsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, t := range q.Topics {
		out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, LowWatermark: -1, ErrorCode: f.code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) offsetForLeaderEpoch(q *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for _, t := range q.Topics {
		out := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			o := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			o.Partition, o.ErrorCode = p.Partition, f.code
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) describeProducers(q *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeProducersResponse()
	for _, t := range q.Topics {
		out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: f.code, ErrorMessage: f.message})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) alterReplicaLogDirs(q *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, dir := range q.Dirs {
		for _, t := range dir.Topics {
			out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: f.code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
	return resp
}

func (f failure) metadata(q *kmsg.MetadataRequest) kmsg.Response {
	resp := kmsg.NewPtrMetadataResponse()
	for _, t := range q.Topics {
		resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{
			Topic: cmp.Or(t.Topic, new("")), TopicID: t.TopicID, ErrorCode: f.code, AuthorizedOperations: OperationsOmitted,
		})
	}
	return resp
}

func (f failure) describeTopicPartitions(q *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	for _, t := range q.Topics {
		resp.Topics = append(resp.Topics, kmsg.DescribeTopicPartitionsResponseTopic{Topic: &t.Topic, ErrorCode: f.code, AuthorizedOperations: OperationsOmitted})
	}
	return resp
}

func (f failure) createTopics(q *kmsg.CreateTopicsRequest) kmsg.Response {
	resp := kmsg.NewPtrCreateTopicsResponse()
	for _, t := range q.Topics {
		resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{
			Topic: t.Topic, ErrorCode: f.code, ErrorMessage: f.message, NumPartitions: -1, ReplicationFactor: -1,
			Configs: []kmsg.CreateTopicsResponseTopicConfig{},
		})
	}
	return resp
}

func (f failure) deleteTopics(q *kmsg.DeleteTopicsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, name := range q.TopicNames {
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &name, ErrorCode: f.code, ErrorMessage: f.message})
	}
	for _, t := range q.Topics {
		resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID, ErrorCode: f.code, ErrorMessage: f.message})
	}
	return resp
}

func (f failure) createPartitions(q *kmsg.CreatePartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for _, t := range q.Topics {
		resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: f.code, ErrorMessage: f.message})
	}
	return resp
}

func (f failure) electLeaders(q *kmsg.ElectLeadersRequest) kmsg.Response {
	resp := kmsg.NewPtrElectLeadersResponse()
	for _, t := range q.Topics {
		out := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: p, ErrorCode: f.code, ErrorMessage: f.message})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) alterPartitionAssignments(q *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	for _, t := range q.Topics {
		out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: f.code, ErrorMessage: f.message})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) listPartitionReassignments(q *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	for _, t := range q.Topics {
		out := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: p})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) describeConfigs(q *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, r := range q.Resources {
		resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: f.code, ErrorMessage: f.message,
		})
	}
	return resp
}

func (f failure) alterConfigs(q *kmsg.AlterConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, r := range q.Resources {
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: f.code, ErrorMessage: f.message,
		})
	}
	return resp
}

func (f failure) incrementalAlterConfigs(q *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for _, r := range q.Resources {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: f.code, ErrorMessage: f.message,
		})
	}
	return resp
}

func (f failure) createACLs(q *kmsg.CreateACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrCreateACLsResponse()
	resp.Results = slices.Repeat([]kmsg.CreateACLsResponseResult{{ErrorCode: f.code, ErrorMessage: f.message}}, len(q.Creations))
	return resp
}

func (f failure) deleteACLs(q *kmsg.DeleteACLsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteACLsResponse()
	resp.Results = slices.Repeat([]kmsg.DeleteACLsResponseResult{{ErrorCode: f.code, ErrorMessage: f.message}}, len(q.Filters))
	return resp
}

func (f failure) alterClientQuotas(q *kmsg.AlterClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	for _, entry := range q.Entries {
		out := kmsg.AlterClientQuotasResponseEntry{ErrorCode: f.code, ErrorMessage: f.message}
		for _, e := range entry.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: e.Type, Name: e.Name})
		}
		resp.Entries = append(resp.Entries, out)
	}
	return resp
}

func (f failure) describeUserSCRAMCredentials(q *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	resp.Results = slices.Repeat([]kmsg.DescribeUserSCRAMCredentialsResponseResult{{ErrorCode: f.code, ErrorMessage: f.message}}, len(q.Users))
	return resp
}

func (f failure) alterUserSCRAMCredentials(q *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	var users []string
	for _, d := range q.Deletions {
		users = append(users, d.Name)
	}
	for _, u := range q.Upsertions {
		users = append(users, u.Name)
	}
	slices.Sort(users)
	for _, user := range slices.Compact(users) {
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: f.code, ErrorMessage: f.message})
	}
	return resp
}

func (f failure) createDelegationToken() kmsg.Response {
	resp := kmsg.NewPtrCreateDelegationTokenResponse()
	resp.PrincipalType, resp.PrincipalName = "User", "ANONYMOUS"
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = "User", "ANONYMOUS"
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	return resp
}

func (f failure) findCoordinator(q *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := kmsg.NewPtrFindCoordinatorResponse()
	resp.NodeID, resp.Port = -1, -1
	for _, key := range q.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
			Key: key, NodeID: -1, Port: -1, ErrorCode: f.code, ErrorMessage: f.message,
		})
	}
	return resp
}

func (f failure) joinGroup(q *kmsg.JoinGroupRequest) kmsg.Response {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.MemberID = q.MemberID
	if q.Version < 7 {
		resp.Protocol = new("") // not nullable yet
	}
	return resp
}

func (f failure) offsetCommit(q *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetCommitResponse()
	for _, t := range q.Topics {
		out := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: f.code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) offsetFetch(q *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: f.code})
	}
	if q.Version >= 2 {
		return resp
	}
	// Version 1 has no top-level error.
	for _, t := range q.Topics {
		out := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseTopicPartition{Partition: p, Offset: -1, Metadata: new(""), ErrorCode: f.code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) describeGroups(q *kmsg.DescribeGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.DescribeGroupsResponseGroup{
			Group: g, ErrorCode: f.code, ErrorMessage: f.message, AuthorizedOperations: OperationsOmitted,
		})
	}
	return resp
}

func (f failure) consumerGroupDescribe(q *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.ConsumerGroupDescribeResponseGroup{
			Group: g, ErrorCode: f.code, ErrorMessage: f.message, AuthorizedOperations: OperationsOmitted,
		})
	}
	return resp
}

func (f failure) streamsGroupDescribe(q *kmsg.StreamsGroupDescribeRequest) kmsg.Response {
	resp := kmsg.NewPtrStreamsGroupDescribeResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.StreamsGroupDescribeResponseGroup{
			Group: g, ErrorCode: f.code, ErrorMessage: f.message, AuthorizedOperations: OperationsOmitted,
		})
	}
	return resp
}

func (f failure) deleteGroups(q *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: g, ErrorCode: f.code, ErrorMessage: f.message})
	}
	return resp
}

func (f failure) shareGroupDescribe(q *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	for _, g := range q.GroupIDs {
		resp.Groups = append(resp.Groups, kmsg.ShareGroupDescribeResponseGroup{
			GroupID: g, ErrorCode: f.code, ErrorMessage: f.message, AuthorizedOperations: OperationsOmitted,
		})
	}
	return resp
}

func (f failure) describeShareGroupOffsets(q *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	for _, g := range q.Groups {
		resp.Groups = append(resp.Groups, kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID, ErrorCode: f.code, ErrorMessage: f.message})
	}
	return resp
}

func (f failure) initializeShareGroupState(q *kmsg.InitializeShareGroupStateRequest) kmsg.Response {
	resp := kmsg.NewPtrInitializeShareGroupStateResponse()
	for _, t := range q.Topics {
		out := kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewInitializeShareGroupStateResponseTopicPartition()
			o.Partition, o.ErrorCode, o.ErrorMessage = p.Partition, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) readShareGroupState(q *kmsg.ReadShareGroupStateRequest) kmsg.Response {
	resp := kmsg.NewPtrReadShareGroupStateResponse()
	for _, t := range q.Topics {
		out := kmsg.ReadShareGroupStateResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewReadShareGroupStateResponseTopicPartition()
			o.Partition, o.ErrorCode, o.ErrorMessage = p.Partition, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) writeShareGroupState(q *kmsg.WriteShareGroupStateRequest) kmsg.Response {
	resp := kmsg.NewPtrWriteShareGroupStateResponse()
	for _, t := range q.Topics {
		out := kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewWriteShareGroupStateResponseTopicPartition()
			o.Partition, o.ErrorCode, o.ErrorMessage = p.Partition, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) deleteShareGroupState(q *kmsg.DeleteShareGroupStateRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteShareGroupStateResponse()
	for _, t := range q.Topics {
		out := kmsg.DeleteShareGroupStateResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewDeleteShareGroupStateResponseTopicPartition()
			o.Partition, o.ErrorCode, o.ErrorMessage = p.Partition, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) readShareGroupStateSummary(q *kmsg.ReadShareGroupStateSummaryRequest) kmsg.Response {
	resp := kmsg.NewPtrReadShareGroupStateSummaryResponse()
	for _, t := range q.Topics {
		out := kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			o := kmsg.NewReadShareGroupStateSummaryResponseTopicPartition()
			o.Partition, o.ErrorCode, o.ErrorMessage = p.Partition, f.code, f.message
			out.Partitions = append(out.Partitions, o)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) initProducerID() kmsg.Response {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerEpoch = -1
	return resp
}

func (f failure) addPartitionsToTxn(q *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	for _, t := range q.Topics {
		out := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: f.code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) txnOffsetCommit(q *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	for _, t := range q.Topics {
		out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: f.code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (f failure) writeTxnMarkers(q *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, m := range q.Markers {
		marker := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			out := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: f.code})
			}
			marker.Topics = append(marker.Topics, out)
		}
		resp.Markers = append(resp.Markers, marker)
	}
	return resp
}

func (f failure) describeTransactions(q *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	for _, id := range q.TransactionalIDs {
		resp.TransactionStates = append(resp.TransactionStates, kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id, ErrorCode: f.code})
	}
	return resp
}
