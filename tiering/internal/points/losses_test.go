package points

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func TestALossCountsWhileAnyKeptPointNeedsTheObject(t *testing.T) {
	ctx := t.Context()
	b := Bucket{Store: storetest.Objects(t, new(storetest.Bucket)), ClusterID: "c"}
	// Each point has a topic that the next one lacks.
	var packs []string
	last := new(Point)
	for i := range byte(4) {
		p := &Point{ID: last.ID + 100, Parent: last.ID}
		topic := uuid.UUID{i + 1}
		piece, err := b.putPack(ctx, topicsFolder+"t/", p.ID, topic, []byte("records"))
		succeed(t, err)
		p.Metadata, err = b.putPack(ctx, metadataFolder, p.ID, uuid.Zero, []byte("metadata"))
		succeed(t, err)
		p.Topics = []Topic{{Name: fmt.Sprint("t", i), ID: topic, Logs: []Log{{Pieces: []Piece{piece}}}}}
		succeed(t, b.putIndex(ctx, last, p))
		succeed(t, b.putPoint(ctx, p))
		packs = append(packs, piece.Key)
		last = p
	}
	expect := func(when string, want ...string) []Loss {
		t.Helper()
		losses, err := b.Losses(ctx)
		succeed(t, err)
		var got []string
		for _, l := range losses {
			pack := slices.Index(packs, strings.TrimPrefix(l.Key, b.root()))
			got = append(got, fmt.Sprintf("%d newest=%t given-up=%t", pack, l.OfNewest, l.GivenUp))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
		return losses
	}
	expect("intact")
	succeed(t, b.put(ctx, purgeKey("t2", "1"), backup.Compress(mark{Topics: []uuid.UUID{{3}}, Until: last.ID.Time()})))
	succeed(t, b.delete(ctx, packs))
	losses := expect("lost or purged", "0 newest=false given-up=false", "1 newest=false given-up=false", "3 newest=true given-up=false")
	succeed(t, b.GiveUp(ctx, losses))
	expect("given up", "0 newest=false given-up=true", "1 newest=false given-up=true", "3 newest=true given-up=false")
	_, err := newSweep(b, last, 250).run(ctx, func(inspection) {})
	succeed(t, err)
	expect("expired", "3 newest=true given-up=false")
}
