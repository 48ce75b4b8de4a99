package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestTakeoverTopicKeepsItsIdentity(t *testing.T) {
	id := uuid.Random()
	w := newWorld(t, map[string]string{"takeover.topics": "old:" + id.String() + ":7"})
	w.up(1)
	if got := w.mustCreate(newTopic("old", 2, 1)); got.ID != id || got.Partitions[1].LeaderEpoch != 7 {
		t.Errorf("listed topic has id %s and leader epoch %d, want %s and 7", got.ID, got.Partitions[1].LeaderEpoch, id)
	}
	w.mustCreate(newTopic("new", 1, 1))
	for name, want := range map[string]errcode.Code{"old": errcode.TopicDeletionDisabled, "new": errcode.None} {
		resp := w.apply(w.m.DeleteTopics(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}})).(*kmsg.DeleteTopicsResponse)
		if got := errcode.Code(resp.Topics[0].ErrorCode); got != want {
			t.Errorf("deleting %s: got %s, want %s", name, got.Name(), want.Name())
		}
	}
}
