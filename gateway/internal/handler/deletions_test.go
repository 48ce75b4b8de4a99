package handler

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
)

// protecting sets the protection on the topic "protected".
type protecting struct{ metadata.Reader }

func (protecting) Config(_ metadata.ResourceType, name string) map[string]string {
	return map[string]string{configdef.DeletionProtection: strconv.FormatBool(name == "protected")}
}

func TestARefusedDeleteRecordsReachesNoLeader(t *testing.T) {
	for topic, want := range map[string]errcode.Code{
		"plain": errcode.None, "protected": errcode.PolicyViolation, "__consumer_offsets": errcode.InvalidTopicException,
	} {
		c := newLookUpCluster(map[string][]int32{topic: {1}})
		c.handlers.Image = func() metadata.Reader { return protecting{c.current()} }
		req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 5}},
		}}}
		got := errcode.Code(c.ask(t, req, 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
		if calls := c.nodes[1].calls; got != want || (calls > 0) != (want == errcode.None) {
			t.Errorf("%s: got %s after %d calls, want %s and a call only without an error", topic, got.Name(), calls, want.Name())
		}
	}
}
