package handler

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// shareCluster adds share coordinators that keep start offsets in a map, and logs that end at offset 10.
type shareCluster struct {
	*cluster
	starts map[int32]int64
	// outages is the number of requests for which the share coordinators are still loading.
	outages int
}

func newShareCluster(t *testing.T) *shareCluster {
	c := &shareCluster{cluster: newCluster(t), starts: map[int32]int64{}}
	d := metadata.NewDelta(c.image)
	if err := d.Apply(20, 1, &metarecord.FeatureLevelRecord{Name: feature.ShareVersion, FeatureLevel: 1},
		&metarecord.TopicRecord{Name: internaltopic.ShareGroupState, TopicID: uuid.UUID{9}}); err != nil {
		t.Fatal(err)
	}
	c.image = d.Image()
	c.h.config.EndOffsets = func(_ context.Context, _ metadata.Reader, partitions []kafka.TopicIDPartition) map[kafka.TopicIDPartition]EndOffset {
		ends := map[kafka.TopicIDPartition]EndOffset{}
		for _, p := range partitions {
			ends[p] = EndOffset{Offset: 10}
		}
		return ends
	}
	c.h.config.ShareState = func(_ context.Context, key kmsg.Key, _ string, entries []sharestate.Entry) []sharestate.Entry {
		c.outages--
		if c.outages >= 0 {
			return sharestate.Failed(entries, errcode.CoordinatorLoadInProgress.Err())
		}
		results := slices.Clone(entries)
		for i, e := range entries {
			switch key {
			case kmsg.InitializeShareGroupState:
				c.starts[e.Partition] = e.StartOffset
			case kmsg.DeleteShareGroupState:
				delete(c.starts, e.Partition)
			default:
				results[i].StartOffset = c.starts[e.Partition]
				results[i].DeliveryCompleteCount = 1
			}
		}
		return results
	}
	return c
}

func (c *shareCluster) reset(partition int32, offset int64) int16 {
	return send[*kmsg.AlterShareGroupOffsetsResponse](c.cluster, 0, &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "a", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}},
		}},
	}).Topics[0].Partitions[0].ErrorCode
}

func TestShareOffsetsAreResetWithinTheLog(t *testing.T) {
	c := newShareCluster(t)
	c.code("log end", c.reset(0, 10), errcode.None)
	c.code("inside the log", c.reset(0, 4), errcode.None)
	c.code("beyond the log end", c.reset(0, 11), errcode.OffsetOutOfRange)
	c.code("negative offset", c.reset(1, -5), errcode.None)
	c.code("negative partition", c.reset(-1, 0), errcode.UnknownTopicOrPartition)
	resp := send[*kmsg.DescribeShareGroupOffsetsResponse](c.cluster, 1, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
		{GroupID: "g"}, {GroupID: "g", Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "a", Partitions: []int32{7}}}},
	}})
	var got []string
	for _, g := range resp.Groups {
		for _, p := range g.Topics[0].Partitions {
			got = append(got, fmt.Sprintf("%d at %d lag %d", p.Partition, p.StartOffset, p.Lag))
		}
	}
	if want := []string{"0 at 4 lag 5", "1 at -1 lag -1", "7 at -1 lag -1"}; !slices.Equal(got, want) {
		t.Errorf("offsets = %q, want %q", got, want)
	}
}

func TestShareGroupOutlivesItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newShareCluster(t)
		c.code("reset", c.reset(0, 4), errcode.None)
		for _, step := range []struct {
			outages, left int
			want          errcode.Code
		}{{math.MaxInt, 1, errcode.CoordinatorNotAvailable}, {3, 0, errcode.None}, {0, 0, errcode.GroupIdNotFound}} {
			c.outages = step.outages
			c.code("DeleteGroups", send[*kmsg.DeleteGroupsResponse](c.cluster, 2, &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).Groups[0].ErrorCode, step.want)
			if len(c.starts) != step.left {
				t.Fatalf("state of %d partitions is left, want %d", len(c.starts), step.left)
			}
		}
	})
}

func TestShareAndStreamsGroupsCanBeOff(t *testing.T) {
	c := newCluster(t)
	c.h.config.Bounds().StreamsProtocol = true
	c.code("share.version=0", send[*kmsg.ShareGroupHeartbeatResponse](c, 1, &kmsg.ShareGroupHeartbeatRequest{}).ErrorCode, errcode.UnsupportedVersion)
	resp := send[*kmsg.StreamsGroupHeartbeatResponse](c, 1, &kmsg.StreamsGroupHeartbeatRequest{})
	c.code("streams.version=0", resp.ErrorCode, errcode.UnsupportedVersion)
	if resp.Status == nil {
		t.Error("the status list of an error response is null, want an empty one")
	}
}
