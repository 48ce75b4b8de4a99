package clusterview

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestAMirrorsSegmentsDoNotExpireByItsSourcesLimits(t *testing.T) {
	id := uuid.Random()
	s := &View{node: configdef.NewNodeOf(configdef.Tiering, nil)}
	for state, want := range map[mirror.State]int64{mirror.Mirroring: -1, mirror.Promoted: 5} {
		stored := mirror.Encode(&mirror.Topic{State: state, Followed: map[string]string{"retention.ms": "5"}})
		delta, err := metadata.Empty("c").Apply(3, 1,
			&metarecord.TopicRecord{Name: "t", TopicID: id},
			&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "retention.ms", Value: new("5")},
			&metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(id), Name: mirror.ValueKey, Value: &stored})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.TopicConfig(delta.Image(), "t").RetentionMs; got != want {
			t.Errorf("%s: got a retention of %d ms, want %d", state, got, want)
		}
	}
}
