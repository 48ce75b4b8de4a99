package tieringclient

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
)

func with(t *testing.T, image *metadata.Image, records ...metarecord.Record) *metadata.Image {
	t.Helper()
	delta, err := image.Apply(image.Offset()+int64(len(records)), 1, records...)
	if err != nil {
		t.Fatal(err)
	}
	return delta.Image()
}

func registered(id int32, zone string, fenced bool) metarecord.Record {
	return &metarecord.RegisterServiceRecord{Kind: int8(metadata.Tiering), ID: id, Epoch: int64(id), Rack: &zone, Fenced: fenced}
}

func TestInZone(t *testing.T) {
	image := with(t, owned(t), registered(1, "a", false), registered(2, "b", false), registered(3, "b", false), registered(4, "b", true))
	noStore := with(t, image, metadata.ReachabilityRecords(image, metadata.Reachability{States: map[metadata.Path]metadata.PathState{
		{Caller: metadata.Member{Kind: metadata.Tiering, ID: 3}, Callee: metadata.Member{Kind: metadata.ObjectStore}}: metadata.PathDown,
	}}, 1)...)
	picked := map[int32]int{}
	for key := range uint64(1000) {
		id, _ := InZone(image, metadata.Member{}, "b", key)
		picked[id]++
		if id, _ := InZone(noStore, metadata.Member{}, "b", key); id != 2 {
			t.Fatalf("got instance %d, want the one that reaches the store", id)
		}
	}
	if len(picked) != 2 || picked[2] < 400 || picked[3] < 400 {
		t.Errorf("got %v, want about half of the keys at each live instance of the zone", picked)
	}
	if id, ok := InZone(image, metadata.Member{}, "c", 0); ok {
		t.Errorf("got instance %d for a zone that has none", id)
	}
}

func TestReadPrefersTheCallersZone(t *testing.T) {
	for name, tt := range map[string]struct {
		zone       string
		near       tieringv1.TieringServer
		ownerAsked int
	}{
		"an instance in the zone": {"b", &instance{}, 0},
		"the owner's zone":        {"a", &instance{}, 1},
		"a zone without one":      {"c", &instance{}, 1},
		"no zone":                 {"", &instance{}, 1},
		"an older release":        {"b", &instance{refusals: []errcode.Code{errcode.NotCoordinator}}, 1},
		"one that fails":          {"b", &instance{refusals: []errcode.Code{errcode.OffsetOutOfRange}}, 1},
		"one that hangs":          {"b", hanging{}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				image := with(t, owned(t), registered(1, "a", false), registered(2, "b", false))
				owner := &instance{}
				began := time.Now()
				fenced := with(t, image, registered(2, "b", true))
				c := newTestClient(image, owner)
				local := transport.NewLocal(transport.NewBuffers())
				tieringv1.RegisterTieringServer(local.Channel("near"), tt.near)
				c.AddLocal(2, local.Channel("near"))
				c.config.Zone = tt.zone
				c.config.Image = func() metadata.Reader {
					if time.Since(began) < 9*time.Second {
						return image
					}
					return fenced
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if got, err := c.Read(ctx, &tieringv1.ReadRequest{TopicId: make([]byte, 16)}); err != nil || got.EndOffset != 1 || owner.asked != tt.ownerAsked {
					t.Errorf("got %+v, %v after %d questions to the owner; want the records after %d", got, err, owner.asked, tt.ownerAsked)
				}
			})
		})
	}
}
