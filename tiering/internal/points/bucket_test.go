package points

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func newTestBucket(t *testing.T) Bucket {
	store, err := dirstore.Open(dirstore.Config{Root: storetest.Dir(t)})
	if err != nil {
		t.Fatal(err)
	}
	return Bucket{Store: storetest.Objects(t, store), ClusterID: "cluster"}
}

func (b Bucket) add(t *testing.T, p Point) {
	p.Time = (p.ID + 5).Time()
	p.IntervalMs = 100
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
	points, _ := b.listPoints(t.Context(), pointsFolder)
	if e := expire(points, 250, 400, nil); len(e.expired) != 2 || len(e.roots) != 2 || e.roots[0].id != 250 || e.roots[1].id != 300 {
		t.Errorf("got %+v, want two expired points, and the first of each branch as roots", e)
	}
	if e := expire(points, 250, 500, nil); len(e.expired) > 0 || e.edge != 0 {
		t.Errorf("got %+v for a listing without the writer's last point, want nothing to go", e)
	}
}

func TestATenantIsNotSetBackByAnother(t *testing.T) {
	b := newTestBucket(t)
	first := Point{ID: 100, Atomic: 100}
	second := Point{ID: 200}
	second.judge(&first, []doubt{{north + "orders", "it has no leader"}})
	b.add(t, first)
	b.add(t, second)
	for topic, want := range map[string]ID{north + "payments": 100, south + "orders": 200, "orders": 200} {
		if p, err := b.chooseFor(t.Context(), topic, ID(0).Time()); err != nil || p.ID != want {
			t.Errorf("%s: got %+v and %v, want point %d", topic, p, err, want)
		}
	}
	third := Point{ID: 300}
	third.judge(&second, []doubt{{"__consumer_offsets", "it has no leader"}})
	if n, s := third.atomicityFor(north+"orders"), third.atomicityFor(south+"orders"); n.Atomic != 100 || s.Atomic != 200 || s.Doubt == "" {
		t.Errorf("got %+v and %+v after a trouble of all tenants, want their last atomic points 100 and 200", n, s)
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

// Release 0.7 has written this format, which has no index.
func TestManifestFormat(t *testing.T) {
	const text = `{"id":2,"parent":1,"time":"2026-03-01T12:00:00Z","interval_ms":60000,"doubt":"d","atomic":1,` +
		`"metadata":{"key":"m","bytes":3,"crc32c":4},"defaults":{"retention.ms":"5"},"topics":[{"name":"t",` +
		`"id":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"configs":{"a":"b"},"replicas":3,"restoring":true,"from":"2026-03-01T11:00:00Z",` +
		`"to":"2026-03-01T11:30:00Z","logs":[{"start":1,"base":2,"end":3,"pieces":[{"key":"p","position":23,"bytes":61,"crc32c":7,"next":3}],` +
		`"leader_epoch":4,"epochs":[{"Epoch":4,"StartOffset":1}],"cleaned_to":2,"whole_bytes":61,"compacted_mirror":true}]}]}`
	var p Point
	err := json.Unmarshal([]byte(text), &p)
	if got, _ := json.Marshal(manifestOf(&p)); err != nil || string(got) != text {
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
