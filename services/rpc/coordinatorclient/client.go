// Package coordinatorclient sends requests about groups, transactions and share state to the instance that owns their
// shard.
//
// It owns the connections to coordinators and the retry policy. It must never look inside the requests, nor decide who owns
// a shard: the metadata image determines that.
package coordinatorclient

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/instances"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// ownerWait is the longest that a request waits for its shard to have a reachable owner. Then it is answered with
	// COORDINATOR_NOT_AVAILABLE, which clients retry at their own pace.
	ownerWait = 5 * time.Second
	// movedGrace is how long to wait for an owner that has lost the shard: it may be about to answer, or be paused. The wait is
	// shorter for requests that can be repeated at the new owner.
	movedGrace           = 3 * time.Second
	movedGraceRepeatable = 250 * time.Millisecond
	// moveWatchDelay is how long a request runs before the client starts watching for its shard to move.
	moveWatchDelay = 500 * time.Millisecond
)

// retryBackoff is the time between attempts when the metadata has not changed.
var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: 200 * time.Millisecond}

// Client sends requests to the owners of shards. It is safe for concurrent use.
type Client struct {
	*instances.Set
	config instances.Config
}

// New creates a client; it connects when it is first needed.
func New(c instances.Config) *Client {
	// Calls share one stream, since coordinator requests are small and frequent.
	dial := func(id int32, address string) (transport.Conn, error) {
		conn, err := c.Dial(id, address)
		if err != nil {
			return nil, err
		}
		return transport.Multiplexed(conn), nil
	}
	return &Client{config: c, Set: instances.New(metadata.Coordinator, dial)}
}

type ownerWaitKey struct{}

// WithOwnerWait makes Handle wait for a reachable owner only so long. It does not bound the wait for that owner's response.
func WithOwnerWait(ctx context.Context, wait time.Duration) context.Context {
	return context.WithValue(ctx, ownerWaitKey{}, wait)
}

func ownerWaitOf(ctx context.Context) time.Duration {
	if wait, ok := ctx.Value(ownerWaitKey{}).(time.Duration); ok {
		return wait
	}
	return ownerWait
}

// Handle sends a request, or part of one, to the owner of one shard, within the context's deadline.
//
// The client sets the envelope's metadata offset to that of the image it routes by. While the shard has no owner, or is
// moving, the client waits for the metadata to name the new one. The owner's response is returned unchanged.
// CoordinatorNotAvailable means that no owner could be reached, or that it was lost and the request is not idempotent.
func (c *Client) Handle(ctx context.Context, kind metadata.ShardKind, shard int32, envelope *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	ctx, cancel := transport.WithDefaultDeadline(ctx)
	defer cancel()
	req := &coordinatorv1.HandleRequest{Kind: coordinatorv1.ShardKind(kind), Shard: shard, Envelope: envelope}
	giveUp := time.Now().Add(ownerWaitOf(ctx))
	for attempt := 1; ; attempt++ {
		image := c.config.Image()
		envelope.MetadataOffset = image.Offset()
		owner := image.Shard(kind, shard).Owner
		grace := movedGrace
		if api.Repeatable(envelope.GetApiKey()) {
			grace = movedGraceRepeatable
		}
		attemptCtx, done := c.whileOwned(ctx, kind, shard, owner, grace)
		reply, err := c.attempt(attemptCtx, image, owner, req)
		if attemptCtx.Err() != nil {
			giveUp = time.Now().Add(ownerWaitOf(ctx)) // the shard has a new owner that has not been tried yet
		}
		done()
		switch {
		case err == nil:
			return reply.GetReply(), nil
		case errcode.Of(err) == errcode.NotCoordinator, transport.Unsent(err): // Even a request that is not idempotent goes again.
		case transport.Answered(err):
			return nil, err
		case !api.Repeatable(envelope.GetApiKey()):
			return nil, errcode.CoordinatorNotAvailable.Wrap(err)
		}
		if time.Now().After(giveUp) || !c.config.AwaitNewer(ctx, image.Offset(), backoff.Jitter(retryBackoff.Delay(attempt))) {
			return nil, errcode.CoordinatorNotAvailable.Wrap(err)
		}
	}
}

// HandleAll sends a request for all shards of a kind, such as ListGroups, to every instance that owns one. It returns all
// replies, or the first error.
func (c *Client) HandleAll(ctx context.Context, kind metadata.ShardKind, envelope *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	ctx, cancel := transport.WithDefaultDeadline(ctx)
	defer cancel()
	image := c.config.Image()
	envelope.MetadataOffset = image.Offset()
	owners := Owners(image, kind)
	if len(owners) == 0 && image.TopicByName(kind.Topic()) != nil { // an empty list would say that there is nothing
		return nil, errcode.CoordinatorNotAvailable.Errorf("No coordinator serves %s.", kind.Topic())
	}
	replies := make([]*commonv1.EnvelopeReply, len(owners))
	errs := make([]error, len(owners))
	var wg sync.WaitGroup
	for i, owner := range owners {
		wg.Go(func() {
			req := &coordinatorv1.HandleRequest{Kind: coordinatorv1.ShardKind(kind), Shard: -1, Envelope: envelope}
			resp, err := c.attempt(ctx, image, owner, req)
			if err != nil && !transport.Answered(err) {
				err = errcode.CoordinatorNotAvailable.Wrap(err)
			}
			replies[i] = resp.GetReply()
			errs[i] = err
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return replies, nil
}

// HandleAt sends a request for several shards to the instance that owns them, once. It does not follow shards that move.
func (c *Client) HandleAt(ctx context.Context, kind metadata.ShardKind, owner int32, envelope *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	image := c.config.Image()
	envelope.MetadataOffset = image.Offset()
	resp, err := c.attempt(ctx, image, owner, &coordinatorv1.HandleRequest{Kind: coordinatorv1.ShardKind(kind), Shard: -1, Envelope: envelope})
	return resp.GetReply(), err
}

// HoldMarkers calls one instance, once.
func (c *Client) HoldMarkers(ctx context.Context, id int32, req *coordinatorv1.HoldMarkersRequest) (*coordinatorv1.HoldMarkersResponse, error) {
	conn, err := c.Channel(c.config.Image(), id)
	if err != nil {
		return nil, err
	}
	return coordinatorv1.NewCoordinatorClient(conn).HoldMarkers(ctx, req)
}

// Owners returns the instances that own shards of a kind, by id.
func Owners(image metadata.Reader, kind metadata.ShardKind) []int32 {
	topic := image.TopicByName(kind.Topic())
	if topic == nil {
		return nil
	}
	var owners []int32
	for shard := range topic.Partitions {
		if owner := image.Shard(kind, int32(shard)).Owner; owner >= 0 && !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
	}
	slices.Sort(owners)
	return owners
}

// whileOwned returns a context that is canceled a grace period after the shard has moved.
func (c *Client) whileOwned(ctx context.Context, kind metadata.ShardKind, shard, owner int32, grace time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(moveWatchDelay, func() {
		for {
			image := c.config.Image()
			if image.Shard(kind, shard).Owner != owner {
				break
			}
			if c.config.Await(ctx, image.Offset()+1) != nil {
				return
			}
		}
		_ = lifecycle.Sleep(ctx, grace) // If the context ends first, cancel does nothing.
		cancel()
	})
	return ctx, func() { timer.Stop(); cancel() }
}

// attempt sends the request to one instance, without retrying.
func (c *Client) attempt(ctx context.Context, image metadata.Reader, owner int32, req *coordinatorv1.HandleRequest) (*coordinatorv1.HandleResponse, error) {
	conn, err := c.Channel(image, owner)
	if err != nil {
		return nil, err
	}
	return coordinatorv1.NewCoordinatorClient(conn).Handle(ctx, req)
}
