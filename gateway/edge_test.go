package gateway_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestFetchWithUnusualValues(t *testing.T) {
	c := fake.NewCluster(1)
	id := c.AddTopic("a", 1)
	k := dial(t, serve(t, c, nil))
	ask[*kmsg.ProduceResponse](k, produce(9, "a", 0, batchOf(t, 1, 10, -1)))
	for _, x := range []struct {
		name   string
		change func(*kmsg.FetchRequest)
		want   errcode.Code
	}{
		{"negative size", func(q *kmsg.FetchRequest) { q.MaxBytes = -1 }, errcode.UnknownServerError},
		{"negative partition size", func(q *kmsg.FetchRequest) { q.Topics[0].Partitions[0].PartitionMaxBytes = -1 }, errcode.UnknownServerError},
		{"unknown isolation level", func(q *kmsg.FetchRequest) { q.IsolationLevel = 2 }, errcode.UnknownServerError},
		{"debugging consumer", func(q *kmsg.FetchRequest) { q.ReplicaID = -2 }, errcode.None},
		{"not a replica", func(q *kmsg.FetchRequest) { q.ReplicaID = 9 }, errcode.NotLeaderOrFollower},
		{"not a replica, with an epoch", func(q *kmsg.FetchRequest) {
			q.Version = 15
			q.ReplicaState.ID = 9
			q.Topics[0].TopicID = id
			q.Topics[0].Partitions[0].CurrentLeaderEpoch = 0
		}, errcode.UnknownLeaderEpoch},
	} {
		req := fetch(12, "a", from(0, 0))
		x.change(req)
		wantCode(t, x.name, ask[*kmsg.FetchResponse](k, req).Topics[0].Partitions[0].ErrorCode, x.want)
	}
}

func TestListOffsetsWithAnUnknownIsolationLevel(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	req := &kmsg.ListOffsetsRequest{Version: 2, IsolationLevel: 2,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "a", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}}
	got := ask[*kmsg.ListOffsetsResponse](dial(t, serve(t, c, nil)), req)
	wantCode(t, "ListOffsets", got.Topics[0].Partitions[0].ErrorCode, errcode.UnknownServerError)
}

func TestATopicRecreatedUnderAFetchSession(t *testing.T) {
	c := fake.NewCluster(1)
	id := c.AddTopic("a", 1)
	k := dial(t, serve(t, c, nil))
	req := fetch(13, "", from(0, 0))
	req.Topics[0].TopicID = id
	req.SessionEpoch = 0
	req.SessionID = ask[*kmsg.FetchResponse](k, req).SessionID
	next := func() int16 {
		req.SessionEpoch++
		return ask[*kmsg.FetchResponse](k, req).Topics[0].Partitions[0].ErrorCode
	}
	c.Apply(&metarecord.RemoveTopicRecord{TopicID: id})
	wantCode(t, "deleted", next(), errcode.UnknownTopicOrPartition)
	c.AddTopic("a", 1)
	wantCode(t, "recreated", next(), errcode.InconsistentTopicId)
}

func TestATopicNamedTwiceInAProduceIsAnsweredOnce(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("a", 1, 1)
	c.AddTopic("b", 1)
	batch := batchOf(t, 1, 10, -1)
	req := produce(9, "a", 0, batch)
	req.Topics = append(req.Topics, produce(9, "b", 0, batch).Topics[0], produce(9, "a", 1, batch).Topics[0])
	got := ask[*kmsg.ProduceResponse](dial(t, serve(t, c, nil)), req).Topics
	if len(got) != 2 || len(got[0].Partitions) != 2 || got[0].Partitions[1].Partition != 1 {
		t.Errorf("got %+v, want a with partitions 0 and 1, then b", got)
	}
}

func TestANullArrayClosesTheConnection(t *testing.T) {
	k := dial(t, serve(t, fake.NewCluster(1), nil))
	frame := k.frame(&kmsg.DescribeGroupsRequest{})
	copy(frame[len(frame)-4:], "\xff\xff\xff\xff")
	k.write(frame)
	k.closed()
}
