package relay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// The relay's objects are needed only briefly, and no metadata lists them. So each has its time in its key, and every instance lists the
// folder now and then and deletes those that are older than relay.retention.ms.

const (
	// keyTime is the layout of the time in a key. Its slash gives each minute a folder.
	keyTime = "20060102T1504/05"
	// sweepsPerRetention is how often the store is listed within an object's life.
	sweepsPerRetention = 10
	sweepTimeout       = 5 * time.Minute
)

// Prefix returns the beginning of the keys of a cluster's relay objects, with a trailing slash. It lies beside that of the segments.
func Prefix(storePrefix, clusterID string) string {
	if storePrefix != "" {
		storePrefix += "/"
	}
	return storePrefix + "relay/" + clusterID + "/"
}

// key begins with the time, so that an object's age can be told from a listing.
func key(prefix string, o storage.RelayObject) string {
	return fmt.Sprintf("%s%s-%d-%016x", prefix, time.Unix(int64(o.UnixSeconds), 0).UTC().Format(keyTime), o.Origin, o.Random)
}

// madeAt returns when an object was made, by its key or by the store's clock, whichever is earlier. It reports false for a key that
// is not the relay's.
func madeAt(prefix string, info blob.Info) (time.Time, bool) {
	rest, ok := strings.CutPrefix(info.Key, prefix)
	stamp, _, _ := strings.Cut(rest, "-")
	at, err := time.Parse(keyTime, stamp)
	if !ok || err != nil {
		return time.Time{}, false
	}
	if !info.LastModified.IsZero() && info.LastModified.Before(at) {
		return info.LastModified, true
	}
	return at, true
}

// ageOf returns an object's age by the cluster's time.
func (r *Relay) ageOf(info blob.Info) time.Duration {
	if r.deps.Clock.Offset() < 0 {
		// This machine's clock dates the files of a directory. It is behind the cluster's, so they would look too old.
		info.LastModified = time.Time{}
	}
	at, _ := madeAt(r.config.Prefix, info)
	return r.deps.Clock.Now().Sub(at)
}

// Count counts the relay's objects in the store, and those among them that should have been deleted long ago.
func (r *Relay) Count(ctx context.Context) (objects, overdue int, err error) {
	err = r.list(ctx, func(page []blob.Info) error {
		objects += len(page)
		for _, info := range page {
			if r.ageOf(info) > 2*r.config.Retention() {
				overdue++
			}
		}
		return nil
	})
	return objects, overdue, err
}

// list visits the relay's objects, a page at a time.
func (r *Relay) list(ctx context.Context, visit func([]blob.Info) error) error {
	return r.deps.Sweeps.List(ctx, r.config.Prefix, func(page []blob.Info) error {
		r.metrics.lists.Add(1)
		var own []blob.Info
		for _, info := range page {
			if _, ok := madeAt(r.config.Prefix, info); ok {
				own = append(own, info)
				r.hasListedObjects.Store(true)
			}
		}
		return visit(own)
	})
}

// sweep deletes old objects, whichever instance made them, until the relay closes. Listings cost money, so it pauses while the last
// one has left nothing and the relay is not in use.
func (r *Relay) sweep() {
	interval := r.config.Retention() / sweepsPerRetention
	mayHaveObjects := true // An earlier process may have left some.
	for {
		// The random part keeps the instances from listing at the same time.
		pause := interval/2 + rand.N(interval)
		if lifecycle.Sleep(r.ctx, pause) != nil {
			return
		}
		if !mayHaveObjects && !r.wasUsedLately() {
			continue
		}
		kept, err := r.deleteOld()
		r.noteSweep(err)
		// After a failure, nobody knows what is left, so list again.
		mayHaveObjects = err != nil || kept > 0
	}
}

// wasUsedLately reports whether an object may appear that the last listing has not shown. An upload that has timed out may still arrive.
func (r *Relay) wasUsedLately() bool {
	usedAt := r.usedAt.Load()
	return usedAt != nil && time.Since(*usedAt) <= r.config.Retention()
}

// noteSweep keeps a sweep's outcome for reports, and logs the first failure of a series.
func (r *Relay) noteSweep(err error) {
	r.mu.Lock()
	wasFailing := r.sweepErr != nil
	r.sweepErr = err
	r.mu.Unlock()
	isClosing := r.ctx.Err() != nil
	if err != nil && !wasFailing && !isClosing {
		r.deps.Logger.Warn("cannot delete old relay objects", "prefix", r.config.Prefix, "error", err)
	}
}

// deleteOld deletes the objects that are past their retention, and counts the others.
func (r *Relay) deleteOld() (kept int, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, sweepTimeout)
	defer cancel()
	// An object that cannot be deleted must not keep those of later pages, so the listing goes on.
	var deleteErr error
	listErr := r.list(ctx, func(page []blob.Info) error {
		expired := r.expiredKeys(page)
		kept += len(page) - len(expired)
		if len(expired) == 0 {
			return nil
		}
		if err := r.deps.MayDelete(); err != nil {
			return err
		}
		r.deps.Logger.Debug("deleting relay objects that are older than relay.retention.ms", "objects", len(expired))
		if err := r.delete(ctx, expired); deleteErr == nil {
			deleteErr = err
		}
		return ctx.Err()
	})
	return kept, errors.Join(listErr, deleteErr)
}

// expiredKeys returns the keys of the objects that are past their retention. There are none while the cluster's time is in doubt.
func (r *Relay) expiredKeys(page []blob.Info) (keys []string) {
	for _, info := range page {
		if !r.deps.Clock.InDoubt() && r.ageOf(info) > r.config.Retention() {
			keys = append(keys, info.Key)
		}
	}
	return keys
}
