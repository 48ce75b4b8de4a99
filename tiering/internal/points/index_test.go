package points

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// samplePoints returns a point, and one that differs from it in every way.
func samplePoints() (first, second *Point) {
	a := Piece{"a", 23, 61, 7, 10}
	b := Piece{"b", 24, 62, 8, 20}
	c := Piece{"c", 25, 63, 9, 30}
	epochs := []kafka.EpochStart{{Epoch: 4, StartOffset: 1}}
	first = &Point{
		ID:      1,
		Topics:  []Topic{{Name: "gone", ID: uuid.UUID{2}}, {Name: "t", ID: uuid.UUID{1}, Logs: []Log{{Pieces: []Piece{a, b}, Epochs: epochs}}}},
		Deleted: []Topic{{Name: "forgotten", ID: uuid.UUID{3}}},
	}
	second = &Point{
		ID: 2, Parent: 1, Time: ID(3).Time(), IntervalMs: 60_000, RestoreEpoch: 5, Metadata: Piece{Key: "m", Bytes: 3},
		Topics: []Topic{{
			Name: "t", ID: uuid.UUID{1}, Configs: map[string]string{"a": "b"}, Replicas: 3, Restoring: true, From: ID(1).Time(),
			Logs: []Log{{
				Start: 11, Base: 12, End: 31, Pieces: []Piece{b, c}, LeaderEpoch: 4, Epochs: epochs, CopiedFrom: 10, CleanedTo: 13,
				WholeBytes: 14, CompactedMirror: true, Unfinished: Unfinished{Since: 1, PurgedTo: 15},
			}, {Epochs: epochs}},
		}},
		Deleted: []Topic{{Name: "gone", ID: uuid.UUID{2}, From: ID(1).Time(), To: ID(2).Time()}},
	}
	return first, second
}

func jsonOf(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

// samplePart is the difference between the sample points. Every later release must read it.
const samplePart = "0a01631204676f6e651a230a01741210010000000000000000000000000000001a060a016112016220032801300122330a0174180b200c" +
	"281f30043801480d500e58016001680f72021001721408011a01002201192a013f3204090000003a011e780a220b0a0174100142040804" +
	"10012a1003000000000000000000000000000000321c0a04676f6e6512100200000000000000000000000000000030013802"

func TestIndexFormat(t *testing.T) {
	first, second := samplePoints()
	var written []byte
	succeed(t, diffPoints(first, second, func(part *tieringv1.IndexPart) (err error) {
		written, err = proto.Marshal(part)
		return err
	}))
	stored, _ := hex.DecodeString(samplePart)
	if !bytes.Equal(written, stored) {
		t.Fatalf("got %x, want %x", written, stored)
	}

	b, _ := newStrictBucket(t)
	succeed(t, b.putIndex(t.Context(), new(Point), first))
	succeed(t, b.putIndex(t.Context(), first, second))
	succeed(t, b.putPoint(t.Context(), second))
	if got, err := b.point(t.Context(), second.ID); err != nil || jsonOf(got) != jsonOf(second) {
		t.Errorf("got %s and %v, want %s", jsonOf(got), err, jsonOf(second))
	}
}

func TestIndexedManifestFormat(t *testing.T) {
	// Releases up to 1.0 have begun each manifest with this.
	const placeholder = `"id":0,"time":"1970-01-01T00:00:00.003Z","interval_ms":60000,` +
		`"metadata":{"key":"packs/metadata/this-point-needs-release-0.8-or-later","bytes":1,"crc32c":0},"defaults":null,"topics":null,`
	const want = `{"format":2,"indexed":{"id":2,"parent":1,"time":"1970-01-01T00:00:00.003Z","interval_ms":60000,"restore_epoch":5,` +
		`"doubt":"d","atomic":1,"tenants":{"by_prefix":{"_t4k3x9q-":{"doubt":"d","atomic":1}},"others":{"atomic":2}},` +
		`"metadata":{"key":"m","bytes":3,"crc32c":0},"defaults":null,"topics":null},` +
		`"index":{"snapshot":[{"key":"s","bytes":4,"crc32c":5}],"changes":[{"key":"c","bytes":6,"crc32c":7}]}}`
	_, p := samplePoints()
	p.judge(&Point{Atomic: 1}, []doubt{{north + "t", "d"}})
	p.index = index{Snapshot: []Piece{{Key: "s", Bytes: 4, CRC32C: 5}}, Changes: []Piece{{Key: "c", Bytes: 6, CRC32C: 7}}}
	if got := jsonOf(manifestOf(p)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, text := range []string{want, "{" + placeholder + want[1:]} {
		b, _ := newStrictBucket(t)
		succeed(t, b.put(t.Context(), pointsFolder+"2.1", backup.Compress(json.RawMessage(text))))
		listed, err := b.listPoints(t.Context(), pointsFolder)
		succeed(t, err)
		got, err := b.loadManifest(t.Context(), listed[0])
		succeed(t, err)
		if again := jsonOf(manifestOf(got)); again != want {
			t.Errorf("read %s as %s, want %s", text, again, want)
		}
	}
}

func TestASweepDeletesNoPackPastAPointThatItCannotRead(t *testing.T) {
	for want, data := range map[string][]byte{"has format 3": backup.Compress(manifest{Format: 3}), "corrupt": []byte("no manifest")} {
		b, store := newStrictBucket(t)
		succeed(t, b.put(t.Context(), sharedFolder+"100.pack", []byte("needed")))
		succeed(t, b.put(t.Context(), pointsFolder+"0000000000200.100", data))
		last := &Point{ID: 300}
		succeed(t, b.putPoint(t.Context(), last))
		_, err := newSweep(b, last, 150).run(t.Context(), func(inspection) {})
		if err == nil || !strings.Contains(err.Error(), want) || len(store.sizes) != 3 {
			t.Errorf("got %v and the objects %v, want an error with %q and all three", err, store.sizes, want)
		}
	}
}

func TestALostIndexIsWrittenAgain(t *testing.T) {
	s := newSite(t, day*minute)
	topics := []cutTopic{{Topic: Topic{Name: "t"}, logs: make([]cutLog, partPieces/logWeight+1)}}
	succeed(t, s.commit(s.finish(s.draft(topics))))
	succeed(t, s.bucket.delete(t.Context(), []string{s.chain.last.index.Snapshot[1].Key}))
	if err := s.beginSweep()(); !isDamage(err) {
		t.Fatalf("got %v, want the sweep to name the damage", err)
	}
	succeed(t, s.commit(s.finish(s.draft(topics))))
	p, err := s.bucket.Choose(t.Context(), ID(0).Time())
	succeed(t, err)
	if got := len(p.Topics[0].Logs); got != len(topics[0].logs) {
		t.Errorf("got %d logs, want %d", got, len(topics[0].logs))
	}
}

// A part is refused, or leaves topics that can be stored and read again.
func FuzzIndexPart(f *testing.F) {
	stored, _ := hex.DecodeString(samplePart)
	f.Add(stored)
	f.Fuzz(func(t *testing.T, data []byte) {
		first, _ := samplePoints()
		r := newReplay()
		again := newReplay()
		succeed(t, diffPoints(new(Point), first, r.apply))
		succeed(t, diffPoints(new(Point), first, again.apply))
		part := new(tieringv1.IndexPart)
		if proto.Unmarshal(data, part) != nil || r.apply(part) != nil {
			return
		}
		var want, got Point
		r.finish(&want)
		succeed(t, diffPoints(first, &want, again.apply))
		again.finish(&got)
		if jsonOf(got) != jsonOf(want) {
			t.Errorf("got %s, want %s", jsonOf(got), jsonOf(want))
		}
	})
}
