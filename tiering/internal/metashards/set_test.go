package metashards

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Clients look for the owner again after NOT_COORDINATOR, and give up after most other errors.
func TestAPartitionWithoutAShardHereIsSentOn(t *testing.T) {
	id := uuid.UUID{1}
	withTopic, err := metadata.Empty("c").Apply(3, 1,
		&metarecord.TopicRecord{Name: internaltopic.RemoteLogMetadata, TopicID: id},
		&metarecord.PartitionRecord{TopicID: id, Replicas: []int32{9}, ISR: []int32{9}, Leader: 9},
		&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Owner: 2, Epoch: 5})
	if err != nil {
		t.Fatal(err)
	}
	for name, image := range map[string]*metadata.Image{"before the topic exists": metadata.Empty("c"), "another's shard": withTopic.Image()} {
		view := new(clusterview.View)
		view.Advance(image)
		s := New(Deps{Settings: settings.New(controllerclient.Instance{NodeID: 1}), View: view})
		if _, err := s.Of(kafka.TopicIDPartition{TopicID: uuid.UUID{7}}); errcode.Of(err) != errcode.NotCoordinator {
			t.Errorf("%s: got %v, want NOT_COORDINATOR", name, err)
		}
	}
}
