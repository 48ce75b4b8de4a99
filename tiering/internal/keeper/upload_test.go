package keeper

import (
	"context"
	"slices"
	"testing"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAnotherInstanceUploads(t *testing.T) {
	for name, tt := range map[string]struct {
		upload func(ctx context.Context, w *world, u Upload) ([]byte, error)
		// calls is how often the other instance is asked, and records how many the shard gets for three segments.
		calls, records int
	}{
		"it succeeds": {func(ctx context.Context, w *world, u Upload) ([]byte, error) {
			return w.env.Upload(ctx, Node{Tier: w.leader}, u)
		}, 3, 6},
		"it is older": {func(context.Context, *world, Upload) ([]byte, error) { return nil, errcode.UnsupportedVersion.Err() }, 1, 6},
		"its answer is lost": {func(ctx context.Context, w *world, u Upload) ([]byte, error) {
			w.env.Upload(ctx, Node{Tier: w.leader}, u)
			return nil, errcode.NetworkException.Err()
		}, 1, 9},
		"it has another store": {func(ctx context.Context, w *world, u Upload) ([]byte, error) {
			return newWorld(w.t).env.Upload(ctx, Node{Tier: w.leader}, u)
		}, 1, 9},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			calls := 0
			w.leader.grow(35)
			p := w.pass()
			p.Uploader = func(ctx context.Context, u Upload) ([]byte, error) {
				calls++
				return tt.upload(ctx, w, u)
			}
			if err := p.Run(t.Context(), &Lag{}); err != nil {
				t.Fatal(err)
			}
			if got, want := w.checkBucket(), []string{"0-9", "10-19", "20-29"}; !slices.Equal(got, want) || calls != tt.calls || len(w.written) != tt.records {
				t.Errorf("got %v after %d calls and the records %v; want %v, %d calls and %d records", got, calls, w.written, want, tt.calls, tt.records)
			}
		})
	}
}
