package relay

import (
	"cmp"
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

const (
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

func key(prefix string, o storage.RelayObject) string {
	return fmt.Sprintf("%s%s-%d-%016x", prefix, time.Unix(int64(o.UnixSeconds), 0).UTC().Format(keyTime), o.Origin, o.Random)
}

// madeAt returns the age of an object by its key or by the store's clock, whichever is older. It reports false for another key.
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

func (r *Relay) ageOf(info blob.Info) time.Duration {
	if r.deps.Clock.Offset() < 0 {
		info.LastModified = time.Time{} // This machine's clock dates the files of a directory.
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
			}
		}
		return visit(own)
	})
}

// sweep deletes old objects, whichever instance made them. After its first listing it asks nothing of the store until the relay
// is used.
func (r *Relay) sweep() {
	interval := r.config.Retention() / sweepsPerRetention
	for left, failing := true, false; lifecycle.Sleep(r.ctx, interval/2+rand.N(interval)) == nil; {
		// An upload that has timed out may still arrive.
		if used := r.usedAt.Load(); !left && (used == nil || time.Since(*used) > r.config.Retention()) {
			continue
		}
		kept, err := r.deleteOld()
		if err != nil && !failing && r.ctx.Err() == nil {
			r.deps.Logger.Warn("cannot delete old relay objects", "prefix", r.config.Prefix, "error", err)
		}
		r.mu.Lock()
		r.sweepErr = err
		r.mu.Unlock()
		left = kept > 0 || err != nil
		failing = err != nil
	}
}

// deleteOld deletes the objects that are past their retention, and counts the others.
func (r *Relay) deleteOld() (kept int, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, sweepTimeout)
	defer cancel()
	var failure error
	err = r.list(ctx, func(page []blob.Info) error {
		var old []string
		for _, info := range page {
			if !r.deps.Clock.InDoubt() && r.ageOf(info) > r.config.Retention() {
				old = append(old, info.Key)
			}
		}
		kept += len(page) - len(old)
		if len(old) == 0 {
			return nil
		}
		if err := r.deps.MayDelete(); err != nil {
			return err
		}
		r.deps.Logger.Debug("deleting relay objects that are older than relay.retention.ms", "objects", len(old))
		err := r.delete(ctx, old)
		failure = cmp.Or(failure, err)
		return ctx.Err()
	})
	return kept, errors.Join(err, failure)
}
