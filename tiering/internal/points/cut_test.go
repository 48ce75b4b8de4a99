package points

import (
	"context"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// movingLog is a tiered partition whose leadership goes from node 0 to node 1. The leader's id is also its epoch.
type movingLog struct {
	leader int32
	start  int64
}

type replicaOf struct {
	storage.Node
	log *movingLog
	id  int32
}

func (r replicaOf) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	d := &storagev1.TierDescription{ErrorCode: int32(errcode.NotLeaderOrFollower)}
	if r.id == r.log.leader {
		d = &storagev1.TierDescription{
			LeaderEpoch: r.id, LogStartOffset: r.log.start, LocalLogStartOffset: 50, LastStableOffset: 100, HighWatermark: 100,
			Held: req.GetHoldId() != 0,
		}
	}
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{d}}, nil
}

func TestACutFollowsALeaderThatMoves(t *testing.T) {
	orders := partition{Topic: "orders", ID: uuid.Random()}
	ledBy := func(node int32) *metadata.Image {
		delta, err := metadata.Empty("cluster").Apply(2, 1,
			&metarecord.TopicRecord{Name: orders.Topic, TopicID: orders.ID},
			&metarecord.PartitionRecord{TopicID: orders.ID, Replicas: []int32{0, 1}, ISR: []int32{0, 1}, Leader: node})
		succeed(t, err)
		return delta.Image()
	}
	for name, want := range map[string]struct {
		// The log is read twice, for its end and for its start.
		atEnd, atStart movingLog
		doubt          string
	}{
		"before the end is read":   {movingLog{leader: 1}, movingLog{leader: 1}, ""},
		"before the start is read": {movingLog{leader: 0}, movingLog{leader: 1}, ""},
		"and the start moves too":  {movingLog{leader: 0}, movingLog{leader: 1, start: 10}, "remote records were deleted during the cut"},
		"only retention":           {movingLog{leader: 0}, movingLog{leader: 0, start: 10}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			log := want.atEnd
			c := &cutter{
				Env:          &Env{Nodes: func(id int32) (storage.Node, error) { return replicaOf{log: &log, id: id}, nil }},
				currentImage: func(context.Context) (*metadata.Image, error) { return ledBy(log.leader), nil },
				image:        ledBy(0),
				logs:         map[partition]cutLog{},
			}
			c.read(t.Context(), recordsStage, logHold{id: 7})
			log = want.atStart
			c.followStarts(t.Context())
			got := c.logs[orders]
			if got.doubt != want.doubt || got.node != want.atEnd.leader || got.GetHighWatermark() != 100 {
				t.Errorf("got the end %d on node %d and the doubt %q, want 100 on node %d and %q",
					got.GetHighWatermark(), got.node, got.doubt, want.atEnd.leader, want.doubt)
			}
		})
	}
}
