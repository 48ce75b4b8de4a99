package plan

import (
	"maps"
	"reflect"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const prefix = "_t4k3x9q-"

func imageOf(t *testing.T, records ...metarecord.Record) *metadata.Image {
	t.Helper()
	delta, err := metadata.Empty("cluster").Apply(0, 0, records...)
	if err != nil {
		t.Fatal(err)
	}
	return delta.Image()
}

func config(kind metadata.ResourceType, resource, key, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(kind), ResourceName: resource, Name: key, Value: &value}
}

func TestEligible(t *testing.T) {
	for name, want := range map[string]bool{
		"orders": true, "_schemas": true, "__consumer_offsets": false, "__transaction_state": false, "__share_group_state": false,
		"__remote_log_metadata": false, "__cluster_metadata": false, prefix + "orders": false, "flagged": false,
	} {
		if got := Eligible(&mirror.Link{Prefix: prefix}, SourceTopic{Name: name, Internal: name == "flagged"}); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}

func TestLoss(t *testing.T) {
	one := []int32{0}
	for _, c := range []struct {
		name, sourceID string
		topic          SourceTopic
		want           mirror.Reason
	}{
		{"the same", "a", SourceTopic{ID: "a", Epochs: one}, ""},
		{"deleted", "a", SourceTopic{Code: errcode.UnknownTopicOrPartition}, mirror.Deleted},
		{"hidden", "a", SourceTopic{Code: errcode.TopicAuthorizationFailed}, ""},
		{"without leaders", "a", SourceTopic{Code: errcode.LeaderNotAvailable}, ""},
		{"another id", "a", SourceTopic{ID: "b", Epochs: one}, mirror.Recreated},
		{"the source was upgraded", "", SourceTopic{ID: "b", Epochs: one}, ""},
		{"an old broker answers", "a", SourceTopic{Epochs: one}, ""},
		{"fewer partitions", "", SourceTopic{}, mirror.Recreated},
	} {
		var got mirror.Reason
		if stop := mirrorIn("in", mirror.Topic{SourceID: c.sourceID}).Loss(c.topic); stop != nil {
			got = stop.Reason
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestConfigs(t *testing.T) {
	got, invalid := Configs(map[string]string{
		"cleanup.policy": "compact", "min.insync.replicas": "2", "remote.storage.enable": "true", "segment.bytes": "100",
		OldTimestampLimit: "5", "message.timestamp.before.max.ms": "7",
	})
	want := map[string]string{"cleanup.policy": "compact", "message.timestamp.after.max.ms": "5", "message.timestamp.before.max.ms": "7"}
	if !maps.Equal(got, want) || len(invalid) != 1 || invalid["segment.bytes"] == "" {
		t.Errorf("got %v without %v, want %v without segment.bytes", got, invalid, want)
	}
}

func TestFollow(t *testing.T) {
	followed := map[string]string{"retention.ms": "1"}
	existing := mirrorIn("in", mirror.Topic{State: mirror.Mirroring, SourceID: "a", Followed: followed})
	withConfig := imageOf(t, &metarecord.TopicRecord{Name: "in", TopicID: uuid.UUID{9}}, config(metadata.ResourceTopic, "in", "retention.ms", "2"))
	starts := offsets{in: 3, kafka.TopicPartition{Topic: "in", Partition: 1}: 4}
	starting := func(p, epoch int32, offset int64) []mirror.PartitionChange {
		return []mirror.PartitionChange{{Number: p, SourceEpoch: epoch, Partition: mirror.Partition{StartOffset: offset}}}
	}
	for _, c := range []struct {
		name    string
		image   *metadata.Image
		mirror  Mirror
		epochs  []int32
		configs map[string]string
		needed  bool
		want    []mirror.PartitionChange
	}{
		{"new", imageOf(t), Mirror{}, []int32{6}, followed, true, starting(0, 6, 3)},
		{"unchanged", withConfig, existing, []int32{899}, followed, false, nil},
		{"the source's epoch is near", withConfig, existing, []int32{900}, followed, true, starting(0, 900, 0)},
		{"a new partition", withConfig, existing, []int32{0, -1}, followed, true, starting(1, 0, 4)},
		{"a new value", withConfig, existing, []int32{0}, map[string]string{"retention.ms": "3"}, true, nil},
		{"an override was removed", imageOf(t), existing, []int32{0}, followed, true, nil},
	} {
		got, needed := Follow(c.image, &mirror.Link{}, c.mirror, SourceTopic{Name: "in", ID: "a", Epochs: c.epochs}, c.configs, starts)
		if needed != c.needed || !reflect.DeepEqual(got.Partitions, c.want) || got.SourceID != "a" || int(got.PartitionCount) != len(c.epochs) {
			t.Errorf("%s: got %+v, needed %t; want %+v, needed %t", c.name, got, needed, c.want, c.needed)
		}
	}
}

func TestATenantsTopicIsLeftOutOfAnOperatorsLink(t *testing.T) {
	for name, leftOut := range map[string]bool{"orders": false, prefix + "orders": true} {
		if got := Obstacle(imageOf(t), &mirror.Link{Name: "old"}, SourceTopic{Name: name}); (got != "") != leftOut {
			t.Errorf("%s: got the obstacle %q, want one: %v", name, got, leftOut)
		}
	}
}
