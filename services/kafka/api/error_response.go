package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// OperationsOmitted is the value of an authorized-operations field that was not requested.
const OperationsOmitted int32 = math.MinInt32

// ErrorResponse returns the response to a request that failed as a whole, in the request's version and in the shape Kafka
// uses: the error is at the top level, on every item of the request, or both. Error messages are null unless err has a text
// of its own.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	f := failureOf(err)
	resp := kmsg.ResponseForKey(req.Key())
	resp.SetVersion(req.GetVersion())
	// The generated types have no setters, but all use these two field names.
	fields := reflect.ValueOf(resp).Elem()
	if code := fields.FieldByName("ErrorCode"); code.IsValid() {
		code.SetInt(int64(f.code))
	}
	if message := fields.FieldByName("ErrorMessage"); message.IsValid() {
		message.Set(reflect.ValueOf(f.message))
	}
	if from, to := echoedList(req); from != "" {
		f.echo(reflect.ValueOf(req).Elem().FieldByName(from), fields.FieldByName(to))
	}
	f.addSpecifics(req, resp)
	return resp
}

// failure is an error as responses carry it.
type failure struct {
	code    int16
	message *string
}

func failureOf(err error) failure {
	f := failure{code: int16(errcode.Of(err))}
	if e, ok := errors.AsType[*errcode.Error](err); ok && e.Text != "" {
		f.message = new(e.Text)
	}
	return f
}

// ErrorResult returns the result R of one item of a request that has failed, in the shape that it has in an ErrorResponse.
func ErrorResult[R, I any](item I, err error) R {
	var results []R
	failureOf(err).echo(reflect.ValueOf([]I{item}), reflect.ValueOf(&results).Elem())
	return results[0]
}

// AnsweredBy is a request whose response has the type R. With it the compiler checks that the two belong to one API.
type AnsweredBy[R kmsg.Response] interface {
	kmsg.Request
	// RequestWith is the only method of kmsg's requests that names the response's type.
	RequestWith(context.Context, kmsg.Requestor) (R, error)
}

// echo adds a failed entry to a response's list for each entry of a request's list.
func (f failure) echo(from, to reflect.Value) {
	echoOf(from.Type().Elem(), to.Type().Elem()).appendAll(f, from, to)
}

// echoedList names the list of a request whose entries each get the error, and its counterpart in the response.
func echoedList(req kmsg.Request) (from, to string) {
	switch kmsg.Key(req.Key()) {
	case kmsg.Produce, kmsg.ListOffsets, kmsg.DeleteRecords, kmsg.OffsetForLeaderEpoch, kmsg.DescribeProducers, kmsg.Metadata,
		kmsg.DescribeTopicPartitions, kmsg.CreateTopics, kmsg.CreatePartitions, kmsg.ElectLeaders,
		kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.AddPartitionsToTxn,
		kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
		kmsg.ReadShareGroupStateSummary:
		return "Topics", "Topics"
	case kmsg.OffsetFetch, kmsg.DescribeGroups, kmsg.DeleteGroups, kmsg.ConsumerGroupDescribe, kmsg.StreamsGroupDescribe,
		kmsg.DescribeShareGroupOffsets:
		return "Groups", "Groups"
	case kmsg.ShareGroupDescribe:
		return "GroupIDs", "Groups"
	case kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs:
		return "Resources", "Resources"
	case kmsg.CreateACLs:
		return "Creations", "Results"
	case kmsg.DeleteACLs:
		return "Filters", "Results"
	case kmsg.DescribeUserSCRAMCredentials:
		return "Users", "Results"
	case kmsg.AlterClientQuotas:
		return "Entries", "Entries"
	case kmsg.FindCoordinator:
		return "CoordinatorKeys", "Coordinators"
	case kmsg.WriteTxnMarkers:
		return "Markers", "Markers"
	case kmsg.DescribeTransactions:
		return "TransactionalIDs", "TransactionStates"
	}
	return "", ""
}

// addSpecifics adds what only some error responses have.
func (f failure) addSpecifics(req kmsg.Request, resp kmsg.Response) {
	echo := func(from, to any) { f.echo(reflect.ValueOf(from), reflect.ValueOf(to).Elem()) }
	switch r := resp.(type) {
	case *kmsg.FetchResponse:
		q := req.(*kmsg.FetchRequest)
		r.SessionID = q.SessionID
		if q.Version < 13 {
			echo(q.Topics, &r.Topics)
		}
	case *kmsg.OffsetFetchResponse:
		if r.Version < 2 { // It has no top-level error.
			echo(req.(*kmsg.OffsetFetchRequest).Topics, &r.Topics)
		}
	case *kmsg.AlterReplicaLogDirsResponse:
		var topics []kmsg.AlterReplicaLogDirsRequestDirTopic
		for _, dir := range req.(*kmsg.AlterReplicaLogDirsRequest).Dirs {
			topics = append(topics, dir.Topics...)
		}
		echo(topics, &r.Topics)
	case *kmsg.MetadataResponse:
		for i, t := range r.Topics {
			r.Topics[i].Topic = cmp.Or(t.Topic, new(""))
		}
	case *kmsg.CreateTopicsResponse:
		for i := range r.Topics {
			r.Topics[i].Configs = []kmsg.CreateTopicsResponseTopicConfig{}
		}
	case *kmsg.DeleteTopicsResponse:
		q := req.(*kmsg.DeleteTopicsRequest)
		echo(q.TopicNames, &r.Topics)
		echo(q.Topics, &r.Topics)
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		echo(usersOf(req.(*kmsg.AlterUserSCRAMCredentialsRequest)), &r.Results)
	case *kmsg.CreateDelegationTokenResponse:
		r.PrincipalType = "User"
		r.PrincipalName = "ANONYMOUS"
		r.TokenRequesterPrincipalType = "User"
		r.TokenRequesterPrincipalName = "ANONYMOUS"
		r.IssueTimestamp = -1
		r.ExpiryTimestamp = -1
		r.MaxTimestamp = -1
	case *kmsg.FindCoordinatorResponse:
		r.NodeID = -1
		r.Port = -1
	case *kmsg.JoinGroupResponse:
		r.MemberID = req.(*kmsg.JoinGroupRequest).MemberID
		if r.Version < 7 {
			r.Protocol = new("") // not nullable yet
		}
	case *kmsg.StreamsGroupHeartbeatResponse:
		r.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{}
	case *kmsg.InitProducerIDResponse:
		r.ProducerEpoch = -1
	}
}

func usersOf(q *kmsg.AlterUserSCRAMCredentialsRequest) (users []string) {
	for _, d := range q.Deletions {
		users = append(users, d.Name)
	}
	for _, u := range q.Upsertions {
		users = append(users, u.Name)
	}
	slices.Sort(users)
	return slices.Compact(users)
}
