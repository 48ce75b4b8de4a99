package replicas

import (
	"errors"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

func TestANodeThatCannotBeReachedIsLeftOut(t *testing.T) {
	id := uuid.UUID{1}
	delta, err := metadata.Empty("c").Apply(4, 1,
		&metarecord.TopicRecord{Name: "t", TopicID: id},
		&metarecord.PartitionRecord{TopicID: id, PartitionID: 0, Replicas: []int32{1, 2, 3}, ISR: []int32{3}, Leader: 3},
		&metarecord.PartitionRecord{TopicID: id, PartitionID: 1, Replicas: []int32{2}, ISR: []int32{2}, Leader: 2},
		&metarecord.PartitionRecord{TopicID: id, PartitionID: 2, Replicas: []int32{1}, ISR: []int32{1}, Leader: metadata.NoLeader})
	if err != nil {
		t.Fatal(err)
	}
	view := new(clusterview.View)
	view.Advance(delta.Image())
	f := NewFinder(view, func(id int32) (storage.Node, error) {
		if id == 2 {
			return nil, errors.New("it has no address")
		}
		return struct{ storage.Node }{}, nil
	})
	first := kafka.TopicIDPartition{TopicID: id}
	if got := f.ReplicasOf(first); len(got) != 2 || got[0].ID != 1 || got[1].ID != 3 {
		t.Errorf("got the replicas %v, want nodes 1 and 3", got)
	}
	if got, err := f.LeaderOf(view.Newest(), first); got.ID != 3 || err != nil {
		t.Errorf("got the leader %d and %v, want node 3", got.ID, err)
	}
	// Passes and repairs tell these failures from the store's by ErrLeader.
	for partition, what := range map[int32]string{1: "an unreachable leader", 2: "no leader", 3: "no partition"} {
		if _, err := f.LeaderOf(view.Newest(), kafka.TopicIDPartition{TopicID: id, Partition: partition}); !errors.Is(err, keeper.ErrLeader) {
			t.Errorf("%s: got %v, want ErrLeader", what, err)
		}
	}
}
