package membership

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestHashesForgetDeletedTopics(t *testing.T) {
	created, err := metadata.Empty("c").Apply(1, 1,
		&metarecord.TopicRecord{Name: "goes", TopicID: uuid.UUID{1}}, &metarecord.TopicRecord{Name: "stays", TopicID: uuid.UUID{2}})
	if err != nil {
		t.Fatal(err)
	}
	deleted, err := created.Image().Apply(2, 1, &metarecord.RemoveTopicRecord{TopicID: uuid.UUID{1}})
	if err != nil {
		t.Fatal(err)
	}
	h := NewHashes()
	h.Of(created.Image(), []string{"goes", "stays"})
	h.Prune(deleted.Image())
	if _, kept := h.known["stays"]; !kept || len(h.known) != 1 {
		t.Errorf("got %v, want only the topic that exists", h.known)
	}
}
