// Package resolver gets the bytes of relay references from a tiering instance in the node's zone, for leaders and followers.
//
// It owns their deadline. It must never retry: the sender of a reference still has the bytes.
package resolver

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
)

// Relay is the way to the relay; *tieringclient.Relay is one.
type Relay interface {
	// Serves reports whether a zone has a tiering instance that relays.
	Serves(image metadata.Reader, zone string) bool
	// Resolve returns the checked bytes of all references, or none.
	Resolve(ctx context.Context, references []*storage.Reference) ([]storage.Buffers, error)
}

// Resolver is safe for concurrent use. A nil Resolver resolves nothing.
type Resolver struct {
	Relay Relay
	Zone  string
	// Timeout is relay.timeout.ms.
	Timeout time.Duration
	Image   func() metadata.Reader
	Logger  *slog.Logger

	bytes, failures atomic.Int64
	log             ratelimit.Log
}

// timeoutDivisor leaves a resolution a third of the relay's timeout. The object is normally in the instance's memory.
const timeoutDivisor = 3

// Saves reports whether references from a leader would keep bytes from crossing zones, and can be resolved.
func (r *Resolver) Saves(leader int32) bool {
	if r == nil {
		return false
	}
	image := r.Image()
	return image.Broker(leader).Zone() != r.Zone && r.Relay.Serves(image, r.Zone)
}

// Resolve returns the bytes of all references, or none. The caller frees them.
func (r *Resolver) Resolve(references []*storage.Reference) ([]storage.Buffers, error) {
	if r == nil {
		return nil, errors.New("the node has no broker.rack")
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.Timeout/timeoutDivisor)
	defer cancel()
	resolved, err := r.Relay.Resolve(ctx, references)
	if err != nil {
		r.failures.Add(int64(len(references)))
		if suppressed, ok := r.log.Allow(time.Now(), time.Minute, 1); ok {
			r.Logger.Warn("cannot get records from the relay; they are sent directly", "error", err, "suppressed", suppressed)
		}
		return nil, err
	}
	for _, reference := range references {
		r.bytes.Add(int64(reference.Length))
	}
	return resolved, nil
}

// Collect reports the resolver's metrics.
func (r *Resolver) Collect(to *telemetry.Scrape) {
	if r == nil {
		return
	}
	to.Counter("chancery_storage_relay_bytes_total", "Bytes that the node got from the relay in its zone, as leader or follower.", r.bytes.Load())
	to.Counter("chancery_storage_relay_failures_total", "References that could not be resolved, so that their batches were sent directly.", r.failures.Load())
}
