package tiering

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// TestTieredTopicWithoutAStore wants one complaint where tiered storage was switched off and tiered topics are left.
func TestTieredTopicWithoutAStore(t *testing.T) {
	var log bytes.Buffer
	image := metadata.Empty("cluster")
	s := wire(Config{}, Deps{Metadata: &world{image: image}, Logger: slog.New(slog.NewTextHandler(&log, nil))}, standIns{})
	for i, enable := range []string{"false", "true", "true"} {
		delta := metadata.NewDelta(image)
		name := fmt.Sprint("topic-", i)
		for _, r := range []metarecord.Record{
			&metarecord.TopicRecord{Name: name, TopicID: uuid.UUID{byte(i + 1)}},
			&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: name, Name: "remote.storage.enable", Value: &enable},
		} {
			if err := delta.Apply(int64(i+1), 1, r); err != nil {
				t.Fatal(err)
			}
		}
		image = delta.Image()
		s.reportMissingStore(t.Context(), delta, image)
		if got, want := strings.Count(log.String(), "level=ERROR"), min(i, 1); got != want {
			t.Fatalf("after %d topics %d complaints, want %d: %s", i+1, got, want, log.String())
		}
	}
	if !strings.Contains(log.String(), "topic=topic-1") {
		t.Errorf("got %v, want a line about topic-1", log.String())
	}
}
