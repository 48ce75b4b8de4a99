package tieringclient

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/instances"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/transport"
)

// relayInstance notes its id with each call. Each of its objects is "abc".
type relayInstance struct {
	id    int32
	calls *[]int32
	hangs *bool
}

func (i relayInstance) Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	req.Payload.Free()
	*i.calls = append(*i.calls, i.id)
	if *i.hangs {
		<-ctx.Done()
	}
	return &tieringv1.RelayUploadResponse{}, ctx.Err()
}

func (i relayInstance) Load(context.Context, *tieringv1.RelayLoadRequest) (*tieringv1.RelayLoadResponse, error) {
	*i.calls = append(*i.calls, i.id)
	return &tieringv1.RelayLoadResponse{}, nil
}

func (i relayInstance) Resolve(context.Context, *tieringv1.RelayResolveRequest) (*storagerpc.RelayBytes, error) {
	*i.calls = append(*i.calls, i.id)
	return &storagerpc.RelayBytes{Payload: storage.Buffers{mem.SliceBuffer("abc")}}, nil
}

// relayZones has the instances 1 and 2 in zone a, 3 and 4 in zone b, and 5 and 6, which are of an older release, in b and c.
type relayZones struct {
	image *metadata.Image
	calls []int32
	hangs bool
}

func newRelayZones(t *testing.T) *relayZones {
	var records []metarecord.Record
	for i, zone := range []string{"a", "a", "b", "b", "b", "c"} {
		r := &metarecord.RegisterServiceRecord{Kind: int8(metadata.Tiering), ID: int32(i + 1), Rack: &zone}
		if r.ID <= 4 {
			r.EndPoints = []metarecord.Endpoint{{Name: string(metadata.Relays)}}
		}
		records = append(records, r)
	}
	delta, err := metadata.Empty("c").Apply(int64(len(records)), 1, records...)
	if err != nil {
		t.Fatal(err)
	}
	return &relayZones{image: delta.Image()}
}

func (z *relayZones) client(zone string) *Relay {
	r := NewRelay(instances.Config{Image: func() metadata.Reader { return z.image }}, metadata.Member{}, zone)
	local := transport.NewLocal(transport.NewBuffers())
	for id := int32(1); id <= 6; id++ {
		channel := local.Channel(strconv.Itoa(int(id)))
		storagerpc.RegisterRelay(channel, relayInstance{id, &z.calls, &z.hangs})
		r.AddLocal(id, channel)
	}
	return r
}

func TestAZoneReadsAnObjectWhereItWasLoaded(t *testing.T) {
	z := newRelayZones(t)
	holders := map[int32]bool{}
	a := z.client("a")
	b := z.client("b")
	reference := &storage.Reference{Length: 3, CRC32C: storage.Checksum(storage.Buffers{mem.SliceBuffer("abc")})}
	for random := range uint64(50) {
		z.calls = nil
		reference.Object = storage.RelayObject{Origin: 2, Random: random}
		loaded := a.Load(t.Context(), "b", reference.Object)
		_, inB := b.Resolve(t.Context(), []*storage.Reference{reference})
		_, inA := a.Resolve(t.Context(), []*storage.Reference{reference})
		if err := errors.Join(loaded, inB, inA); err != nil || z.calls[0] != z.calls[1] || z.calls[2] != 2 {
			t.Fatalf("got the calls %v and %v, want two to one instance of zone b, and one to the origin", z.calls, err)
		}
		holders[z.calls[0]] = true
	}
	if len(holders) != 2 || holders[5] {
		t.Errorf("the objects were loaded by %v, want 3 and 4", holders)
	}
	if err := a.Load(t.Context(), "c", reference.Object); !errors.Is(err, ErrNoRelay) || a.Serves(z.image, "c") {
		t.Errorf("a zone with only an older instance: got %v, want no relay", err)
	}
	reference.CRC32C++
	if _, err := b.Resolve(t.Context(), []*storage.Reference{reference}); !errors.Is(err, storage.ErrRelayMismatch) {
		t.Errorf("other bytes: got %v, want a mismatch", err)
	}
}

func TestInstancesThatHangAreLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := newRelayZones(t)
		a := z.client("a")
		upload := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err := a.Upload(ctx, &storagerpc.RelayBytes{})
			return err
		}
		z.hangs = true
		if first, second, third := upload(), upload(), upload(); first == nil || second == nil || !errors.Is(third, ErrNoRelay) || len(z.calls) != 2 || z.calls[0] == z.calls[1] {
			t.Errorf("got the calls %v and at last %v, want one to each instance and then none", z.calls, third)
		}
		z.hangs = false
		time.Sleep(time.Second)
		if err := upload(); err != nil {
			t.Errorf("after the pause: %v", err)
		}
	})
}

func TestALargeResolveTakesSeveralCalls(t *testing.T) {
	var references []*storage.Reference
	for _, object := range []uint64{1, 2, 1, 1} {
		references = append(references, &storage.Reference{Object: storage.RelayObject{Random: object}, Length: pieceBytes / 2})
	}
	if got, want := fmt.Sprint(piecesOf(references)), "[[0 2] [1] [3]]"; got != want {
		t.Errorf("got the calls %s, want %s", got, want)
	}
}
