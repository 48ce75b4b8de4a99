package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// TestTopicsAskedByName: when a topic is deleted while a request is under way, the storage node does not know the id any more. A
// client that has named the topic is told so in words that it knows.
func TestTopicsAskedByName(t *testing.T) {
	c := newLookUpCluster(map[string][]int32{"a": {1}})
	c.nodes[1].code = errcode.UnknownTopicId
	resp := c.ask(t, listOffsetsOf(-1, map[string][]int32{"a": {0}}), 11).(*kmsg.ListOffsetsResponse)
	if got := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); got != errcode.UnknownTopicOrPartition {
		t.Errorf("ListOffsets: got %s, want UNKNOWN_TOPIC_OR_PARTITION", got.Name())
	}
}
