package points

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Owner knows whether the store is this cluster's; *ownership.Guard implements it.
type Owner interface {
	MayWrite(ctx context.Context) error
	MayDelete(ctx context.Context, morePrefixes ...string) error
}

// checkClaim returns nil if the store is this cluster's now. It outlasts as much throttling as the point's other requests do, because
// it follows right on the uploads that have caused it, and a failure costs the whole point. The guard gives up much sooner, for the
// sake of its other callers.
func (w *Writer) checkClaim(ctx context.Context) error {
	const patience, pause = 30 * time.Second, time.Second
	began := time.Now()
	for {
		err := w.owner.MayWrite(ctx)
		if !objectstore.IsBusy(err) || time.Since(began) >= patience {
			return err
		}
		if lifecycle.Sleep(ctx, pause) != nil {
			return err
		}
	}
}
