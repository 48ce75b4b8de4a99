package authorizer

import "github.com/twmb/franz-go/pkg/kmsg"

// Each of these functions returns the list of a response to which the results of denied items are added.

func alterConfigsResults(r *kmsg.AlterConfigsResponse) *[]kmsg.AlterConfigsResponseResource {
	return &r.Resources
}

func alterShareGroupOffsetsResults(r *kmsg.AlterShareGroupOffsetsResponse) *[]kmsg.AlterShareGroupOffsetsResponseTopic {
	return unlessFailed(r.ErrorCode, &r.Topics)
}

func consumerGroupDescribeResults(r *kmsg.ConsumerGroupDescribeResponse) *[]kmsg.ConsumerGroupDescribeResponseGroup {
	return &r.Groups
}

func createPartitionsResults(r *kmsg.CreatePartitionsResponse) *[]kmsg.CreatePartitionsResponseTopic {
	return &r.Topics
}

func createTopicsResults(r *kmsg.CreateTopicsResponse) *[]kmsg.CreateTopicsResponseTopic {
	return &r.Topics
}

func deleteGroupsResults(r *kmsg.DeleteGroupsResponse) *[]kmsg.DeleteGroupsResponseGroup {
	return &r.Groups
}

func deleteRecordsResults(r *kmsg.DeleteRecordsResponse) *[]kmsg.DeleteRecordsResponseTopic {
	return &r.Topics
}

func deleteShareGroupOffsetsResults(r *kmsg.DeleteShareGroupOffsetsResponse) *[]kmsg.DeleteShareGroupOffsetsResponseTopic {
	return unlessFailed(r.ErrorCode, &r.Topics)
}

func deleteTopicsResults(r *kmsg.DeleteTopicsResponse) *[]kmsg.DeleteTopicsResponseTopic {
	return &r.Topics
}

func describeConfigsResults(r *kmsg.DescribeConfigsResponse) *[]kmsg.DescribeConfigsResponseResource {
	return &r.Resources
}

func describeGroupsResults(r *kmsg.DescribeGroupsResponse) *[]kmsg.DescribeGroupsResponseGroup {
	return &r.Groups
}

func describeProducersResults(r *kmsg.DescribeProducersResponse) *[]kmsg.DescribeProducersResponseTopic {
	return &r.Topics
}

func describeShareGroupOffsetsResults(r *kmsg.DescribeShareGroupOffsetsResponse) *[]kmsg.DescribeShareGroupOffsetsResponseGroup {
	return &r.Groups
}

func describeTransactionsResults(r *kmsg.DescribeTransactionsResponse) *[]kmsg.DescribeTransactionsResponseTransactionState {
	return &r.TransactionStates
}

func findCoordinatorResults(r *kmsg.FindCoordinatorResponse) *[]kmsg.FindCoordinatorResponseCoordinator {
	return &r.Coordinators
}

func incrementalAlterConfigsResults(r *kmsg.IncrementalAlterConfigsResponse) *[]kmsg.IncrementalAlterConfigsResponseResource {
	return &r.Resources
}

func listOffsetsResults(r *kmsg.ListOffsetsResponse) *[]kmsg.ListOffsetsResponseTopic {
	return &r.Topics
}

func offsetCommitResults(r *kmsg.OffsetCommitResponse) *[]kmsg.OffsetCommitResponseTopic {
	return &r.Topics
}

func offsetDeleteResults(r *kmsg.OffsetDeleteResponse) *[]kmsg.OffsetDeleteResponseTopic {
	return unlessFailed(r.ErrorCode, &r.Topics)
}

func offsetFetchGroupResults(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup {
	return &r.Groups
}

func offsetFetchResults(r *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseTopic {
	return unlessFailed(r.ErrorCode, &r.Topics)
}

func offsetForLeaderEpochResults(r *kmsg.OffsetForLeaderEpochResponse) *[]kmsg.OffsetForLeaderEpochResponseTopic {
	return &r.Topics
}

func shareGroupDescribeResults(r *kmsg.ShareGroupDescribeResponse) *[]kmsg.ShareGroupDescribeResponseGroup {
	return &r.Groups
}

func streamsGroupDescribeResults(r *kmsg.StreamsGroupDescribeResponse) *[]kmsg.StreamsGroupDescribeResponseGroup {
	return &r.Groups
}

func txnOffsetCommitResults(r *kmsg.TxnOffsetCommitResponse) *[]kmsg.TxnOffsetCommitResponseTopic {
	return &r.Topics
}

// unlessFailed returns nil for a response with a top-level error, which gets no results.
func unlessFailed[O any](code int16, results *[]O) *[]O {
	if code != 0 {
		return nil
	}
	return results
}
