package testkit

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// StartShareGroupAt sets a share group's start offset in partition 0 of a topic.
func StartShareGroupAt(t testing.TB, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	adm := kadm.NewClient(client)
	// The client waits for a loading coordinator when it describes a group, but not when it sets a share group's offsets.
	if _, err := adm.DescribeGroups(t.Context(), group); err != nil {
		t.Fatalf("wait for the coordinator of %s: %v", group, err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	results, err := adm.AlterShareGroupOffsets(t.Context(), group, offsets)
	err = errors.Join(err, results.Error())
	if err != nil {
		t.Fatalf("start share group %s at offset %d of %s: %v", group, offset, topic, err)
	}
}
