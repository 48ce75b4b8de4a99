package openstore

import (
	"errors"
	"log/slog"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// fixedImage is metadata that never changes.
type fixedImage struct {
	clusterview.Metadata
	image *metadata.Image
}

func (f fixedImage) Image() *metadata.Image { return f.image }

func TestTheStoreIsOpenFromHoldUntilClose(t *testing.T) {
	startup := settings.New(controllerclient.Instance{Properties: map[string]string{
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(), "rsm.config.prefix": "prod",
	}})
	holder := NewHolder(Deps{
		Settings: startup, Limits: settings.NewLimits(startup), Logger: slog.New(slog.DiscardHandler),
		View: clusterview.New(fixedImage{image: metadata.Empty("c")}, nil, startup.Node),
	})
	// Reports and new configs may come before the store.
	holder.FollowLimits()
	if err := errors.Join(holder.Full(), holder.Close()); err != nil || holder.IsOpen() {
		t.Fatalf("before Hold: got %v and open %t, want neither", err, holder.IsOpen())
	}

	store, err := holder.Open(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	holder.Hold(store)
	if !holder.IsOpen() || store.Prefix != "prod" || store.ClusterID != "c" {
		t.Errorf("got open %t with %+v, want an open store with the prefix of the settings and the id of the metadata", holder.IsOpen(), store)
	}

	if err := holder.Close(); err != nil || holder.IsOpen() || holder.Current() != store {
		t.Errorf("after Close: got %v and open %t, want a closed store that running requests still find", err, holder.IsOpen())
	}
}
