package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestHeartbeatsWriteWhenTheyJoinOrSubscribe(t *testing.T) {
	for want, request := range map[int]*kmsg.ConsumerGroupHeartbeatRequest{
		0:               {Group: "g", MemberEpoch: 3},
		recordBytes + 1: {Group: "g"},
		recordBytes + 4: {Group: "g", MemberEpoch: 3, SubscribedTopicRegex: new("a.*")},
		recordBytes + 8: {Group: "g", MemberEpoch: 3, SubscribedTopicNames: []string{"orders"}},
	} {
		if _, got := EstimateWrite(&ConsumerHeartbeat{Request: request}); got != want {
			t.Errorf("%+v: got %d bytes, want %d", request, got, want)
		}
	}
}
