package tiered

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// The special positions of ListOffsets.
const (
	Latest          = -1
	Earliest        = -2
	EarliestLocal   = -4
	LatestTiered    = -5
	EarliestPending = -6
)

// OffsetAt asks for a special position, or a time.
func OffsetAt(t *testing.T, bootstrap []string, topic string, partition int32, at int64) int64 {
	t.Helper()
	offset, err := TryOffsetAt(t.Context(), testkit.ClientOf(t, bootstrap), topic, partition, at)
	if err != nil {
		t.Fatalf("offset at %d of %s-%d: %v", at, topic, partition, err)
	}
	return offset
}

// TryOffsetAt is OffsetAt for a request that may fail.
func TryOffsetAt(ctx context.Context, cl *kgo.Client, topic string, partition int32, at int64) (int64, error) {
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition = partition
	rp.CurrentLeaderEpoch = -1
	rp.Timestamp = at
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic
	rt.Partitions = []kmsg.ListOffsetsRequestTopicPartition{rp}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{rt}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("an answer for %d topics", len(resp.Topics))
	}
	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// AwaitOffset waits until a special position is at least at an offset.
func AwaitOffset(t *testing.T, bootstrap []string, topic string, partition int32, at, least int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	cl := testkit.ClientOf(t, bootstrap)
	wait.Within(ctx, t, fmt.Sprintf("position %d of %s-%d to be %d", at, topic, partition, least), func() (bool, error) {
		offset, err := TryOffsetAt(ctx, cl, topic, partition, at)
		return offset >= least && err == nil, err
	})
}
