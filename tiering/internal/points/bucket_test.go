package points

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func newTestBucket(t *testing.T) Bucket {
	store, err := dirstore.Open(dirstore.Config{Root: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	return Bucket{Store: storetest.Objects(t, store), ClusterID: "cluster"}
}

func (b Bucket) add(t *testing.T, p Point) {
	p.Time, p.IntervalMs = (p.ID + 5).Time(), 100
	if err := b.putPoint(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
}

// A writer that has lost its shard may still store a point, beside its successor's.
func TestAForkKeepsThePacksOfBothBranches(t *testing.T) {
	b := newTestBucket(t)
	for _, p := range []Point{
		{ID: 100, Metadata: Piece{Key: "first"}}, {ID: 200, Parent: 100, Metadata: Piece{Key: "successor's"}},
		{ID: 250, Parent: 100, Metadata: Piece{Key: "first"}}, {ID: 300, Parent: 200, Metadata: Piece{Key: "successor's"}},
		{ID: 400, Parent: 300, Metadata: Piece{Key: "own"}},
	} {
		b.add(t, p)
	}
	points, _ := b.list(t.Context(), pointsFolder)
	expired, needed, oldest, err := b.sort(t.Context(), points, 250)
	if want := map[string]bool{"first": true, "successor's": true}; err != nil || len(expired) != 2 || oldest.ID != 250 || !maps.Equal(needed, want) {
		t.Errorf("got %q, %v, %+v and %v; want two expired points, and %v", expired, needed, oldest, err, want)
	}
}

func TestChoose(t *testing.T) {
	b := newTestBucket(t)
	for _, p := range []Point{{ID: 100, Atomic: 100}, {ID: 200, Atomic: 200}, {ID: 300, Atomic: 200, Doubt: "x"}, {ID: 500, Atomic: 200, Doubt: "x"}} {
		b.add(t, p)
	}
	for at, want := range map[ID]ID{0: 500, 104: 0, 105: 100, 204: 100, 205: 200, 499: 200, 505: 500} {
		if p, err := b.Choose(t.Context(), at.Time()); cmp.Or(p, &Point{}).ID != want || (err != nil) != (want == 0) {
			t.Errorf("at %d: got %+v and %v, want point %d", at, p, err, want)
		}
	}
}

// A later release must read this.
func TestManifestFormat(t *testing.T) {
	const text = `{"id":2,"parent":1,"time":"2026-03-01T12:00:00Z","interval_ms":60000,"doubt":"d","atomic":1,` +
		`"metadata":{"key":"m","bytes":3,"crc32c":4},"defaults":{"retention.ms":"5"},"topics":[{"name":"t",` +
		`"id":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"configs":{"a":"b"},"replicas":3,"restoring":true,"from":"2026-03-01T11:00:00Z",` +
		`"to":"2026-03-01T11:30:00Z","logs":[{"start":1,"base":2,"end":3,"pieces":[{"key":"p","position":23,"bytes":61,"crc32c":7,"next":3}],` +
		`"leader_epoch":4,"epochs":[{"Epoch":4,"StartOffset":1}],"cleaned_to":2,"whole_bytes":61,"compacted_mirror":true}]}]}`
	var p Point
	err := json.Unmarshal([]byte(text), &p)
	if got, _ := json.Marshal(p); err != nil || string(got) != text {
		t.Errorf("got %s and %v, want %s", got, err, text)
	}
}

func FuzzErase(f *testing.F) {
	f.Add([]byte("kept"), []byte("secret"), []byte{})
	f.Add([]byte{}, []byte("secret"), []byte("a tail that is no header, and is longer than one"))
	f.Fuzz(func(t *testing.T, kept, secret, tail []byte) {
		before := append(appendHeader(nil, partition{Topic: "a"}, len(kept)), kept...)
		pack := slices.Concat(appendHeader(slices.Clone(before), partition{Topic: "b"}, len(secret)), secret, before, tail)
		changed := erase(pack, func(topic string, _ uuid.UUID) bool { return topic == "b" })
		erased := pack[len(before)+headerBytes:][:1+len(secret)]
		after := pack[len(pack)-len(tail)-len(before):][:len(before)]
		if !changed || !bytes.HasPrefix(pack, before) || !bytes.Equal(after, before) || len(bytes.Trim(erased, "\x00")) > 0 {
			t.Errorf("got %q, want only the run of topic b zeroed", pack)
		}
	})
}
