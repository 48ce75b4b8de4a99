package points

import (
	"context"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

type leaderWith struct {
	storage.Node
	log *storagev1.TierDescription
}

func (l leaderWith) DescribeTier(context.Context, *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{l.log}}, nil
}

func TestACutIsInDoubtIfARoundMayHaveUsedLaterRecords(t *testing.T) {
	table := partition{Topic: "table", ID: uuid.Random()}
	for name, c := range map[string]struct {
		policy     string
		localStart int64
		doubts     bool
	}{
		"the disk still has what follows the cut": {"compact", 90, false},
		"a later record has left the disk":        {"compact", 91, true},
		"the topic is not compacted":              {"delete", 91, false},
	} {
		config := func(key, value string) metarecord.Record {
			return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: table.Topic, Name: key, Value: &value}
		}
		delta, err := metadata.Empty("cluster").Apply(4, 1,
			&metarecord.TopicRecord{Name: table.Topic, TopicID: table.ID},
			&metarecord.PartitionRecord{TopicID: table.ID, Replicas: []int32{0}, ISR: []int32{0}},
			config("cleanup.policy", c.policy), config("remote.storage.enable", "true"))
		succeed(t, err)
		leader := leaderWith{log: &storagev1.TierDescription{LocalLogStartOffset: 50, LastStableOffset: 90, HighWatermark: 100}}
		cut := &cutter{
			Env:   &Env{Node: configdef.NewNode(nil), Nodes: func(int32) (storage.Node, error) { return leader, nil }},
			image: delta.Image(), logs: map[partition]cutLog{},
		}
		cut.read(t.Context(), recordsStage, logHold{})
		leader.log = &storagev1.TierDescription{LocalLogStartOffset: c.localStart, LastStableOffset: 200, HighWatermark: 200}
		cut.followStarts(t.Context())
		if got := cut.logs[table].doubt; (got != "") != c.doubts {
			t.Errorf("%s: got the doubt %q, want one: %v", name, got, c.doubts)
		}
	}
}

type fixedImage struct {
	Metadata
	image *metadata.Image
}

func (f fixedImage) Image() *metadata.Image { return f.image }

func TestARestoreDoesNotCompactATieredTopicByAnInheritedPolicy(t *testing.T) {
	e := &Env{Node: configdef.NewNode(nil), Metadata: fixedImage{image: metadata.Empty("cluster")}}
	p := &Point{Defaults: map[string]string{"cleanup.policy": "compact,delete"}}
	for tiered, want := range map[string]string{"true": "delete", "false": "compact,delete"} {
		topic := &Topic{Name: "events", Configs: map[string]string{"remote.storage.enable": tiered}}
		if got := e.configsOf(p, topic)["cleanup.policy"]; got != want {
			t.Errorf("with remote.storage.enable=%s: got the policy %q, want %q", tiered, got, want)
		}
	}
}
