//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// work lets each tenant read its history as a share group, which has the topic's name.
func (rs rivals) work(b *testing.B, bottleneck *testkit.Bandwidth) {
	ids := map[string][16]byte{}
	for _, r := range rs {
		ids[r.topic] = r.createShareGroup(b)
	}
	bottleneck.Limit(narrowRate)
	defer bottleneck.Limit(0)
	rs.report(b, narrowRate, func(at place) contender { return backlogWorker(at, ids[at.topic]) })
}

// createShareGroup returns the topic's id once the group's partitions are initialized.
func (r *rival) createShareGroup(b *testing.B) (topicID [16]byte) {
	testkit.Run(b, "configs", "set", "group", r.topic, "share.auto.offset.reset=earliest", "-b", r.address)
	client := targetAt(b, []string{r.address}).client
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: r.topic, MemberID: "first", SubscribedTopicNames: []string{r.topic}}
	testkit.Must(b, await(b.Context(), "the share group's assignment", func(ctx context.Context) error {
		joined, err := join.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		join.MemberEpoch = joined.MemberEpoch
		if joined.Assignment == nil || len(joined.Assignment.TopicPartitions) == 0 {
			return errors.Join(errors.New("it has no partitions"), kerr.ErrorForCode(joined.ErrorCode))
		}
		topicID = joined.Assignment.TopicPartitions[0].TopicID
		return nil
	}))
	return topicID
}

// backlogWorker takes ten records at a time, and accepts them with its next fetch.
func backlogWorker(at place, topicID [16]byte) contender {
	const accept = 1
	partitions := []kmsg.ShareFetchRequestTopicPartition{{Partition: at.partition}}
	request := &kmsg.ShareFetchRequest{
		Version: 1, GroupID: &at.topic, MemberID: new(fmt.Sprint("worker-", at.partition)),
		MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 50 << 20, MaxRecords: 10, BatchSize: 10,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topicID, Partitions: partitions}},
	}
	answer := func(c *conn) (int, error) {
		f, err := c.readFrame()
		if err != nil {
			return 0, err
		}
		response := kmsg.ShareFetchResponse{Version: request.Version}
		if err := response.ReadFrom(f[correlationBytes+1:]); err != nil { // The header ends with its empty tags.
			return 0, err
		}
		request.ShareSessionEpoch++
		partitions[0].AcknowledgementBatches = nil
		if len(response.Topics) == 0 {
			return 0, kerr.ErrorForCode(response.ErrorCode)
		}
		got := response.Topics[0].Partitions[0]
		for _, acquired := range got.AcquiredRecords {
			partitions[0].AcknowledgementBatches = append(partitions[0].AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: acquired.FirstOffset, LastOffset: acquired.LastOffset, AcknowledgeTypes: []int8{accept},
			})
		}
		return len(got.Records), kerr.ErrorForCode(cmp.Or(got.ErrorCode, got.AcknowledgeErrorCode))
	}
	return contender{inFlight: 1, next: func() []byte { return frame(request, 0) }, answer: answer}
}
