package ownership

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// The marker is an object whose name has an id that the cluster records in its metadata. An instance that finds it knows that its
// settings lead to the cluster's store. If the marker is gone, the shards' claims (claims.go) can still show that.

// MarkerKey is the key of the object by which instances recognize the cluster's store. It lies beside the claims, so that it needs no
// other permissions. Its name says all, so that it is never overwritten.
func (c Claims) MarkerKey(prefix, id string) string {
	return path.Join(prefix, "owner", c.ClusterID, "store."+id)
}

// HasMarker reports whether the store has a marker under a prefix.
func (c Claims) HasMarker(ctx context.Context, prefix, id string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	key := c.MarkerKey(prefix, id)
	_, err := c.Store.Get(ctx, key, 0, 1)
	if c.isMissing(ctx, key, err) {
		return false, nil
	}
	if errors.Is(err, objectstore.ErrArchived) || errors.Is(err, objectstore.ErrCorrupt) {
		return true, nil // Its bytes do not matter.
	}
	return err == nil, err
}

// Vouches reports whether the store has a claim that the shard has made since its last take-over. It fails with ErrRefused if the
// cluster does not own the store. It does not wait for the guard's turn, whose holder may be waiting for the answer.
func (g *Guard) Vouches(ctx context.Context) (bool, error) {
	// The log is read after the store, so that it has each claim of this cluster that the store had.
	stored, err := g.config.Claims.read(ctx, g.config.Claims.Prefix, g.config.Number, false)
	if err != nil && !errors.Is(err, objectstore.ErrCorrupt) {
		return false, err
	}
	recorded, claimErr := g.config.Shard.Claim(ctx)
	history, historyErr := g.config.Shard.History(ctx)
	if err := errors.Join(claimErr, historyErr); err != nil {
		return false, err
	}
	if claimState := remotestate.ClaimStateOf(recorded, g.config.Epoch, g.config.RestoreEpoch, false, stored); !claimState.Owns() {
		return false, fmt.Errorf("%w: this cluster does not own it: %s", ErrRefused, claimState.Problem())
	}
	// A take-over leaps by takeOverSteps, so none lies between two claims that are closer. Renewals take days to go that far.
	isCurrent := func(c remotelog.Claim) bool {
		return history.Has(c) && recorded.Number < remotestate.FirmAfter(c.Number, takeOverSteps)
	}
	return slices.ContainsFunc(stored, isCurrent), nil
}

// PutMarker writes a marker under the current prefix.
func (c Claims) PutMarker(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.Store.Put(ctx, c.MarkerKey(c.Prefix, id), []byte("Chancery recognizes its object store by this object. Do not delete it.\n"))
}

// DeleteMarker takes back a marker that the cluster has not recorded.
func (c Claims) DeleteMarker(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	errs := c.Store.Delete(ctx, []string{c.MarkerKey(c.Prefix, id)})
	return objectstore.FirstFailure(errs)
}

// HasObjects reports whether the store has a claim, a segment or a recovery point of the cluster under one of the prefixes.
func (c Claims) HasObjects(ctx context.Context, prefixes []string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	stopAtFirst := func(page []blob.Info) error {
		if len(page) > 0 {
			return errEnough
		}
		return nil
	}
	var refusal error
	for _, prefix := range union(prefixes, c.Prefix) {
		for _, folder := range []string{
			path.Join(prefix, "owner", c.ClusterID) + "/", segmentobject.Root(prefix, c.ClusterID), path.Join(prefix, "recovery", c.ClusterID) + "/",
		} {
			switch err := c.Store.List(ctx, folder, stopAtFirst); {
			case errors.Is(err, errEnough):
				return true, nil
			case objectstore.IsRefusal(err):
				refusal = err
			case err != nil:
				return false, err
			}
		}
	}
	return false, refusal
}
