package api

import (
	"errors"
	"math"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// OperationsOmitted is the value of an authorized-operations field that was not requested.
const OperationsOmitted int32 = math.MinInt32

// ErrorResponse returns the response to a request that failed as a whole, in the request's version and in the shape Kafka
// uses: the error is at the top level, on every item of the request, or both. Error messages are null unless err has a text
// of its own.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	f := failure{code: int16(errcode.Of(err))}
	if e, ok := errors.AsType[*errcode.Error](err); ok && e.Text != "" {
		f.message = new(e.Text)
	}
	resp := f.items(req)
	resp.SetVersion(req.GetVersion())
	// The generated types have no setters, but all use these two field names.
	fields := reflect.ValueOf(resp).Elem()
	if code := fields.FieldByName("ErrorCode"); code.IsValid() {
		code.SetInt(int64(f.code))
	}
	if message := fields.FieldByName("ErrorMessage"); message.IsValid() {
		message.Set(reflect.ValueOf(f.message))
	}
	return resp
}

// failure is an error as responses carry it.
type failure struct {
	code    int16
	message *string
}

// items builds everything but the top-level error.
func (f failure) items(req kmsg.Request) kmsg.Response {
	switch q := req.(type) {
	case *kmsg.ProduceRequest:
		return f.produce(q)
	case *kmsg.FetchRequest:
		return f.fetch(q)
	case *kmsg.ListOffsetsRequest:
		return f.listOffsets(q)
	case *kmsg.DeleteRecordsRequest:
		return f.deleteRecords(q)
	case *kmsg.OffsetForLeaderEpochRequest:
		return f.offsetForLeaderEpoch(q)
	case *kmsg.DescribeProducersRequest:
		return f.describeProducers(q)
	case *kmsg.AlterReplicaLogDirsRequest:
		return f.alterReplicaLogDirs(q)
	case *kmsg.MetadataRequest:
		return f.metadata(q)
	case *kmsg.DescribeTopicPartitionsRequest:
		return f.describeTopicPartitions(q)
	case *kmsg.CreateTopicsRequest:
		return f.createTopics(q)
	case *kmsg.DeleteTopicsRequest:
		return f.deleteTopics(q)
	case *kmsg.CreatePartitionsRequest:
		return f.createPartitions(q)
	case *kmsg.ElectLeadersRequest:
		return f.electLeaders(q)
	case *kmsg.AlterPartitionAssignmentsRequest:
		return f.alterPartitionAssignments(q)
	case *kmsg.ListPartitionReassignmentsRequest:
		return f.listPartitionReassignments(q)
	case *kmsg.DescribeConfigsRequest:
		return f.describeConfigs(q)
	case *kmsg.AlterConfigsRequest:
		return f.alterConfigs(q)
	case *kmsg.IncrementalAlterConfigsRequest:
		return f.incrementalAlterConfigs(q)
	case *kmsg.CreateACLsRequest:
		return f.createACLs(q)
	case *kmsg.DeleteACLsRequest:
		return f.deleteACLs(q)
	case *kmsg.AlterClientQuotasRequest:
		return f.alterClientQuotas(q)
	case *kmsg.DescribeUserSCRAMCredentialsRequest:
		return f.describeUserSCRAMCredentials(q)
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return f.alterUserSCRAMCredentials(q)
	case *kmsg.CreateDelegationTokenRequest:
		return f.createDelegationToken()
	case *kmsg.FindCoordinatorRequest:
		return f.findCoordinator(q)
	case *kmsg.JoinGroupRequest:
		return f.joinGroup(q)
	case *kmsg.OffsetCommitRequest:
		return f.offsetCommit(q)
	case *kmsg.OffsetFetchRequest:
		return f.offsetFetch(q)
	case *kmsg.DescribeGroupsRequest:
		return f.describeGroups(q)
	case *kmsg.ConsumerGroupDescribeRequest:
		return f.consumerGroupDescribe(q)
	case *kmsg.StreamsGroupHeartbeatRequest:
		resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
		resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
		return resp
	case *kmsg.StreamsGroupDescribeRequest:
		return f.streamsGroupDescribe(q)
	case *kmsg.DeleteGroupsRequest:
		return f.deleteGroups(q)
	case *kmsg.ShareGroupDescribeRequest:
		return f.shareGroupDescribe(q)
	case *kmsg.DescribeShareGroupOffsetsRequest:
		return f.describeShareGroupOffsets(q)
	case *kmsg.InitializeShareGroupStateRequest:
		return f.initializeShareGroupState(q)
	case *kmsg.ReadShareGroupStateRequest:
		return f.readShareGroupState(q)
	case *kmsg.WriteShareGroupStateRequest:
		return f.writeShareGroupState(q)
	case *kmsg.DeleteShareGroupStateRequest:
		return f.deleteShareGroupState(q)
	case *kmsg.ReadShareGroupStateSummaryRequest:
		return f.readShareGroupStateSummary(q)
	case *kmsg.InitProducerIDRequest:
		return f.initProducerID()
	case *kmsg.AddPartitionsToTxnRequest:
		return f.addPartitionsToTxn(q)
	case *kmsg.TxnOffsetCommitRequest:
		return f.txnOffsetCommit(q)
	case *kmsg.WriteTxnMarkersRequest:
		return f.writeTxnMarkers(q)
	case *kmsg.DescribeTransactionsRequest:
		return f.describeTransactions(q)
	}
	return kmsg.ResponseForKey(req.Key())
}
