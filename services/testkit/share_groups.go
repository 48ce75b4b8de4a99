package testkit

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// StartShareGroupAt sets a share group's start offset in partition 0 of a topic. Unlike a bare AlterShareGroupOffsets request, it
// waits for a coordinator that is still loading.
func StartShareGroupAt(t testing.TB, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	plan := kafkaadmin.ResetPlan{Group: group, Type: kafkaadmin.ShareGroup, Changes: []kafkaadmin.OffsetChange{
		{TopicPartition: kafkaadmin.TopicPartition{Topic: topic}, New: &offset},
	}}
	if err := kafkaadmin.New(client).ApplyReset(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
}
