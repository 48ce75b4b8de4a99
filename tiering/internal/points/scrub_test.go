package points

import (
	"encoding/hex"
	"encoding/json"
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
			deleted := uuid.UUID{1}
			recreated := uuid.UUID{2}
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

// Release 0.7 has written these bytes, and must understand what a later one writes.
func TestTheMarkOfRelease07(t *testing.T) {
	const key = "purges/1798594842118.04c258fd"
	data, _ := hex.DecodeString("1f8b08000000000004ff04c0310e82401005d0de634cfd31f3ff0e0bbbe7b0925029058901a34b65bc3bef676d7faf8fafd5691209c500f68e448805" +
		"9223f74804f3089600cb08492005e6010c412cf30c3bb6b6beac9a5cb9a3bae437670dafa12ba3dc0df6dcb7c56afb1ccbff72060000ffffc9a5c02e7b000000")
	b := newTestBucket(t)
	succeed(t, b.put(t.Context(), key, data))
	marks, err := b.marks(t.Context())
	succeed(t, err)
	m := marks[purgeKey("cards", "1798594842118")]
	m.Tenant = "prefix"
	const want = `{"topics":[[211,247,150,31,219,220,65,31,168,194,198,222,112,167,142,219]],"tenant":"prefix",` +
		`"until":"2026-12-30T01:40:42.149Z","done":true}`
	if got, _ := json.Marshal(m); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
