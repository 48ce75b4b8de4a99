package points

import (
	"context"
	"fmt"
	"testing"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// lyingBucket leaves all but the first key out of its listings of versions, or agrees to deletions that it does not make.
type lyingBucket struct {
	storetest.Bucket
	cuts, keeps bool
}

func (b *lyingBucket) ListVersions(ctx context.Context, prefix string, visit func(blob.Version)) error {
	return b.Bucket.ListVersions(ctx, prefix, func(v blob.Version) {
		if !b.cuts || v.Key == "f/0" {
			visit(v)
		}
	})
}

func (b *lyingBucket) DeleteVersions(ctx context.Context, objects []blob.Version) []error {
	if b.keeps {
		return nil
	}
	return b.Bucket.DeleteVersions(ctx, objects)
}

func TestAPurgeFailsUnlessItHasSeenTheRecordsGone(t *testing.T) {
	for name, b := range map[string]*lyingBucket{"honest": {}, "cuts": {cuts: true}, "keeps": {keeps: true}} {
		b.Versioned = true
		for i := range 3 {
			b.Set(fmt.Sprint("f/", i), "secret")
		}
		store := storetest.Manager(t, b, func(c *segmentstore.Config) { c.DeleteVersions = true }).Objects(objectstore.ForPoints)
		err := eraseVersions(t.Context(), store, "f/", func(blob.Version) bool { return true })
		if left := b.Holding("secret"); objectstore.IsRefusal(err) != (len(left) > 0) || (err == nil) != (name == "honest") {
			t.Errorf("%s: got %v, and %q is left; want a refusal if anything is", name, err, left)
		}
	}
	b := &lyingBucket{keeps: true}
	b.Set("f/0", "secret")
	if err := deleteMatching(t.Context(), Bucket{Store: storetest.Objects(t, b)}, "f/", func(string) bool { return true }); !objectstore.IsRefusal(err) {
		t.Errorf("got %v for an object that stays, want a refusal", err)
	}
}
