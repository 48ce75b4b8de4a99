package ownership

import (
	"context"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// pickyStore takes uploads only with a checksum, or only without.
type pickyStore struct {
	blob.Store
	wantsChecksum bool
}

func (s pickyStore) Put(ctx context.Context, o blob.PutObject) error {
	if s.wantsChecksum == (o.Checksums == blob.NoChecksums) {
		return &objectstore.Error{Kind: objectstore.ErrRejected, Err: blob.ErrUnsupported}
	}
	return s.Store.Put(ctx, o)
}

func TestAClaimIsStoredWhateverTheStoreThinksOfChecksums(t *testing.T) {
	for _, wantsChecksum := range []bool{true, false} {
		store, err := dirstore.Open(dirstore.Config{Root: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		claims := Claims{Store: storetest.Objects(t, pickyStore{store, wantsChecksum}), ClusterID: "c"}
		want := remotelog.Claim{Number: 7}
		if _, err := claims.write(t.Context(), "", 0, want); err != nil {
			t.Fatalf("a store that wants a checksum: %v: %v", wantsChecksum, err)
		}
		if got, err := claims.read(t.Context(), "", 0, false); err != nil || !slices.Equal(got, []remotelog.Claim{want}) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
}

func FuzzNumberedName(f *testing.F) {
	f.Add(int64(1<<20), "-1.x")
	f.Fuzz(func(t *testing.T, number int64, other string) {
		parseNumberedName(other)
		want := remotelog.Claim{Number: max(1, number), Token: uuid.UUID{1}}
		if got, ok := parseNumberedName(numberedName(want)); !ok || got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
