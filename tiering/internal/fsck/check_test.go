package fsck

import (
	"context"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/instance"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// oneSegment is a store that lists nothing and answers reads of any segment alike.
type oneSegment struct {
	objectstore.Manager
	err error
}

func (oneSegment) ObjectKey(*objectstore.SegmentMetadata) (string, error) { return "former/key", nil }

func (s oneSegment) CheckFooter(context.Context, *objectstore.SegmentMetadata) error { return s.err }

// TestMissingSegments: a segment counts as missing only when the store itself says so. What is not in the listing may have been copied
// under another prefix, and be read every day.
func TestMissingSegments(t *testing.T) {
	for name, x := range map[string]struct {
		answer error
		kind   string
		fails  bool
	}{
		"under another prefix": {nil, "", false},
		"gone":                 {objectstore.ErrNotFound, "missing", false},
		"store away":           {objectstore.ErrTransient, "", true},
	} {
		store := oneSegment{err: x.answer}
		c := &check{server: &Fsck{Instance: &instance.Instance{Store: store}}, began: time.Now()}
		kind, _, err := c.inspect(t.Context(), &objectstore.SegmentMetadata{SizeBytes: 10}, false)
		if kind != x.kind || (err != nil) != x.fails {
			t.Errorf("%s: got %q, error %v; want %q, error %v", name, kind, err, x.kind, x.fails)
		}
	}
}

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
	c := &check{server: &Fsck{Instance: &instance.Instance{Store: store}}}
	for key, want := range map[string]bool{"left": true, "gone": false} {
		there, err := c.isListed(t.Context(), objectstore.Object{Key: key}, kafka.TopicIDPartition{Partition: 1})
		if there != want || err != nil {
			t.Errorf("%s: got %t, %v, want %v", key, there, err, want)
		}
	}
}
