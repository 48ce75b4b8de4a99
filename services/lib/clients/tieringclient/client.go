// Package tieringclient reads data held only in the remote tier from the tiering instance that owns the partition's shard
// of remote log metadata.
//
// It owns the connections to tiering instances and the retry policy. It must never decide who owns a shard: the metadata
// image determines that.
package tieringclient

import (
	"context"
	"errors"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/clients/instances"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storagerpc"
	"chancery.example/chancery.git/services/lib/transport"
)

// retryPause is the time between attempts when the metadata has not changed; it doubles up to retryPauseMax.
const (
	retryPause    = 20 * time.Millisecond
	retryPauseMax = 200 * time.Millisecond
)

// Client asks the owners of remote segments. It is safe for concurrent use.
type Client struct {
	config    instances.Config
	instances *instances.Set
}

// New creates a client; it connects when it is first needed.
func New(c instances.Config) *Client {
	return &Client{config: c, instances: instances.New(metadata.Tiering, c.Dialer)}
}

// AddLocal routes calls to the instance with this id over an in-process channel.
func (c *Client) AddLocal(id int32, conn transport.Conn) { c.instances.AddLocal(id, conn) }

// Update closes the connections to instances that are no longer in the image.
func (c *Client) Update(image metadata.Reader) { c.instances.Update(image) }

// Close closes all connections.
func (c *Client) Close() error { return c.instances.Close() }

// Read reads batches, within the context's deadline. It sets the request's metadata offset. It waits while no owner is
// serving the shard, and returns the context's error if none appears. The caller releases the records.
func (c *Client) Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	var resp *storagerpc.TierRead
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, conn transport.Conn, offset int64) (err error) {
		req.MetadataOffset = offset
		resp, err = storagerpc.ReadTier(ctx, conn, req)
		return err
	})
	return resp, err
}

// FindOffset looks up a record by timestamp, waiting as Read does.
func (c *Client) FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	var resp *tieringv1.FindOffsetResponse
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, conn transport.Conn, offset int64) (err error) {
		req.MetadataOffset = offset
		resp, err = tieringv1.NewTieringClient(conn).FindOffset(ctx, req)
		return err
	})
	return resp, err
}

// question is one call to an instance.
type question func(ctx context.Context, conn transport.Conn, metadataOffset int64) error

// ask calls the owner of a partition's shard, retrying while there is none or it is not serving yet.
func (c *Client) ask(ctx context.Context, topicID []byte, partition int32, question question) error {
	id, ok := uuid.FromBytes(topicID)
	if !ok {
		return errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	}
	for pause := retryPause; ; pause = min(2*pause, retryPauseMax) {
		image := c.config.Image()
		err := c.askOwner(ctx, image, id, partition, question)
		if err == nil || ctx.Err() == nil && !again(err) {
			return err
		}
		if !c.config.AwaitNewer(ctx, image.Offset(), pause) {
			return errcode.RequestTimedOut.Wrap(err)
		}
	}
}

// ownerCheckInterval is how often a call that takes long checks whether its instance still owns the shard.
const ownerCheckInterval = 250 * time.Millisecond

// askOwner makes one call. Reads have no deadline, so one to an instance that hangs ends only because its shard moves.
func (c *Client) askOwner(ctx context.Context, image metadata.Reader, topicID uuid.UUID, partition int32, question question) error {
	instance, err := c.owner(image, topicID, partition)
	if err != nil {
		return err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(ownerCheckInterval, func() {
		defer cancel()
		for {
			if now, err := c.owner(c.config.Image(), topicID, partition); err != nil || now != instance || lifecycle.Sleep(call, ownerCheckInterval) != nil {
				return
			}
		}
	}).Stop()
	if err = question(call, instance, image.Offset()); err != nil && call.Err() != nil && ctx.Err() == nil {
		return errcode.NotCoordinator.Errorf("the shard has moved during the call")
	}
	return err
}

// again reports whether an answer comes from an instance that does not own the shard, or not yet.
func again(err error) bool {
	if errors.Is(err, instances.ErrClosed) {
		return false
	}
	switch errcode.Of(err) {
	case errcode.NotCoordinator, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.LeaderNotAvailable,
		errcode.ThrottlingQuotaExceeded, errcode.NetworkException, errcode.BrokerNotAvailable:
		return true
	}
	return !transport.Answered(err)
}

// owner returns the channel to the instance that owns a partition's shard.
func (c *Client) owner(image metadata.Reader, topicID uuid.UUID, partition int32) (transport.Conn, error) {
	topic := image.TopicByName(internaltopic.RemoteLogMetadata)
	if topic == nil || len(topic.Partitions) == 0 {
		return nil, errcode.NotCoordinator.Errorf("there is no %s", internaltopic.RemoteLogMetadata)
	}
	shard := image.Shard(metadata.RemoteLogShard, hash.RemoteLogMetadataPartition(topicID, partition, len(topic.Partitions)))
	return c.instances.Channel(image, shard.Owner)
}
