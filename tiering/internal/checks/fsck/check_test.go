package fsck

import (
	"context"
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
)

// listing is a store that lists some objects of each partition.
type listing struct {
	objectstore.Manager
	objects map[int32][]objectstore.Object
}

func (s listing) ListObjects(_ context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	for _, o := range s.objects[scope.Partition] {
		if err := visit(o); err != nil {
			return err
		}
	}
	return nil
}

// TestDeletedObjectsAreNoOrphans: a segment may be deleted, and forgotten, between the look at the store and that at the metadata.
func TestDeletedObjectsAreNoOrphans(t *testing.T) {
	store := listing{objects: map[int32][]objectstore.Object{1: {{Key: "a"}, {Key: "left"}}, 2: {{Key: "gone"}}}}
	holder := openstore.NewHolder(openstore.Deps{})
	holder.Hold(&openstore.Store{Manager: store})
	c := &check{deps: Deps{Store: holder}}
	for key, want := range map[string]bool{"left": true, "gone": false} {
		there, err := c.isListed(t.Context(), objectstore.Object{Key: key}, kafka.TopicIDPartition{Partition: 1})
		if there != want || err != nil {
			t.Errorf("%s: got %t, %v, want %v", key, there, err, want)
		}
	}
}
