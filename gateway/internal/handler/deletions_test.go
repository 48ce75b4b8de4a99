package handler

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// protecting sets the protection on the topic "protected".
type protecting struct{ metadata.Reader }

func (protecting) Config(_ metadata.ResourceType, name string) map[string]string {
	return map[string]string{string(configdef.DeletionProtectionEnable): strconv.FormatBool(name == "protected")}
}

func TestARefusedDeleteRecordsReachesNoLeader(t *testing.T) {
	for topic, want := range map[string]errcode.Code{
		"plain": errcode.None, "protected": errcode.PolicyViolation, "__consumer_offsets": errcode.InvalidTopicException,
	} {
		c := newLookUpCluster(map[string][]int32{topic: {1}})
		c.handlers.Image = func() metadata.Reader { return protecting{c.current()} }
		got := c.trim(t, topic)
		if calls := c.nodes[1].calls; got != want || (calls > 0) != (want == errcode.None) {
			t.Errorf("%s: got %s after %d calls, want %s and a call only without an error", topic, got.Name(), calls, want.Name())
		}
	}
}

// controllerAt answers with its metadata offset, or not at all if that is 0.
type controllerAt int64

func (c controllerAt) Handle(ctx context.Context, _ *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	if c == 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &commonv1.EnvelopeReply{MetadataOffset: int64(c)}, nil
}

func TestAProtectionSetThroughAnotherGatewayCounts(t *testing.T) {
	const protectedAt = 9
	for controller, want := range map[controllerAt]errcode.Code{protectedAt: errcode.PolicyViolation, 0: errcode.None} {
		synctest.Test(t, func(t *testing.T) {
			c := newLookUpCluster(map[string][]int32{"protected": {1}})
			c.handlers.Controller = controller
			c.handlers.Await = func(_ context.Context, offset int64) error {
				if offset >= protectedAt {
					c.handlers.Image = func() metadata.Reader { return protecting{c.current()} }
				}
				return nil
			}
			if got := c.trim(t, "protected"); got != want {
				t.Errorf("with the controller at %d: got %s, want %s", controller, got.Name(), want.Name())
			}
		})
	}
}

func (c *lookUpCluster) trim(t *testing.T, topic string) errcode.Code {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 5}},
	}}}
	return errcode.Code(c.ask(t, req, 2).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
}
