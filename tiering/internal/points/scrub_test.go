package points

import (
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func TestAPurgeRemovesEveryCopyOrNamesIt(t *testing.T) {
	for name, c := range map[string]struct {
		versioned, deleteVersions, locked bool
		denied, want                      string
	}{
		"plain":                 {},
		"plain with few rights": {denied: "list_versions"},
		"versions to delete":    {versioned: true, deleteVersions: true},
		"versions to keep":      {versioned: true, want: "former versions are left under v1/cluster/ (1 in all)"},
		"hidden versions":       {versioned: true, deleteVersions: true, denied: "list_versions", want: "s3:ListBucketVersions"},
		"protected versions":    {versioned: true, deleteVersions: true, denied: "delete_version", want: "left under recovery/cluster/packs/topics/cards/"},
		"locked":                {locked: true, want: "objects are left under recovery/cluster/packs/shared/"},
	} {
		t.Run(name, func(t *testing.T) {
			store := &storetest.Bucket{Versioned: c.versioned, Locked: c.locked, Deny: func(op, _ string) bool { return op == c.denied }}
			m := storetest.Manager(t, store, func(config *segmentstore.Config) { config.DeleteVersions = c.deleteVersions })
			b := Bucket{Store: m.Objects(objectstore.ForPoints), ClusterID: "cluster"}
			deleted, recreated := uuid.UUID{1}, uuid.UUID{2}
			var shared []byte
			for id, text := range map[uuid.UUID]string{deleted: "secret", recreated: "kept"} {
				shared = append(appendHeader(shared, partition{Topic: "cards", ID: id}, len(text)), text...)
				store.Set(b.root()+packKey(topicsFolder+"cards/", 100, id), text)
				store.Set(segmentobject.ByTopicID.Key("", "cluster", &objectstore.SegmentMetadata{TopicID: id}), text)
			}
			store.Set(b.root()+packKey(sharedFolderOf(""), 100, uuid.Zero), string(shared))

			p := newPurge("cards", purgeKey("cards", "200"), ID(200).Time())
			p.isPurged = func(_ string, id uuid.UUID) bool { return id == deleted }
			p.hasOrphans = true
			p.include([]Topic{{Name: "cards", ID: deleted}, {Name: "cards", ID: recreated}})
			err := p.clear(t.Context(), b)
			if left := store.Holding("secret"); c.want == "" && (err != nil || len(left) > 0) {
				t.Errorf("got %v, and %q is left; want neither", err, left)
			}
			if c.want != "" && (!objectstore.IsRefusal(err) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want a refusal with %q", err, c.want)
			}
			if kept := slices.Compact(store.Holding("kept")); len(kept) != 3 {
				t.Errorf("the later topic of the name is in %q, want all three objects", kept)
			}
		})
	}
}
