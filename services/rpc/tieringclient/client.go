// Package tieringclient reads data held only in the remote tier from a tiering instance in the caller's zone, or else from the one
// that owns the partition's shard of remote log metadata.
//
// It owns the connections to tiering instances and the retry policy. It must never decide who owns a shard: the metadata
// image determines that.
package tieringclient

import (
	"context"
	"errors"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/instances"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/transport"
)

// retryBackoff is the time between attempts when the metadata has not changed.
var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: 200 * time.Millisecond}

// Config configures a Client.
type Config struct {
	instances.Config
	// Self is the member that calls, and Zone its broker.rack.
	Self metadata.Member
	Zone string
	// CrossZone counts the records from other zones.
	CrossZone *crosszone.Meter
}

// Client asks the owners of remote segments. It is safe for concurrent use.
type Client struct {
	*instances.Set
	config Config
}

// New creates a client; it connects when it is first needed.
func New(c Config) *Client {
	return &Client{config: c, Set: instances.New(metadata.Tiering, c.DialSpread)}
}

// Read reads batches, within the context's deadline. It sets the request's metadata offset. It waits while no owner is
// serving the shard, and returns the context's error if none appears. The caller releases the records.
//
// If the owner is in another zone, an instance in the caller's is asked first. Only the owner's errors are returned.
func (c *Client) Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	var resp *storagerpc.TierRead
	topicID, _ := uuid.FromBytes(req.GetTopicId()) // ask refuses a malformed one.
	read := func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = storagerpc.ReadTier(ctx, to.conn, req)
		if err == nil {
			c.config.CrossZone.AddRead(ctx, report.ZoneColdRead, c.config.Image().Service(metadata.Tiering, to.id).Zone(), topicID, resp.Records.Len())
		}
		return err
	}
	if id, ok := c.readerInZone(topicID, req.GetPartition()); ok {
		req.AnyInstance = true
		err := c.askPicked(ctx, id, read)
		req.AnyInstance = false
		if err == nil {
			return resp, nil
		}
	}
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), read)
	return resp, err
}

// readerInZone returns the instance in the caller's zone that reads a partition; false if the owner is there, or none is.
func (c *Client) readerInZone(topicID uuid.UUID, partition int32) (int32, bool) {
	image := c.config.Image()
	if id, err := owner(image, topicID, partition); err != nil || image.Service(metadata.Tiering, id).Zone() == c.config.Zone {
		return 0, false
	}
	return InZone(image, c.config.Self, c.config.Zone, PartitionKey(topicID, partition))
}

// FindOffset looks up a record by timestamp, waiting as Read does.
func (c *Client) FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	var resp *tieringv1.FindOffsetResponse
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewTieringClient(to.conn).FindOffset(ctx, req)
		return err
	})
	return resp, err
}

// FindEnd asks for the remote segments that continue a log, waiting as Read does. It finds none in a cluster that has never tiered
// anything.
func (c *Client) FindEnd(ctx context.Context, req *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error) {
	if c.config.Image().TopicByName(internaltopic.RemoteLogMetadata) == nil {
		return &tieringv1.FindEndResponse{}, nil
	}
	var resp *tieringv1.FindEndResponse
	err := c.ask(ctx, req.GetTopicId(), req.GetPartition(), func(ctx context.Context, to target) (err error) {
		req.MetadataOffset = to.metadataOffset
		resp, err = tieringv1.NewTieringClient(to.conn).FindEnd(ctx, req)
		return err
	})
	return resp, err
}

// question is one call to an instance.
type question func(ctx context.Context, to target) error

// target is the instance that a question goes to.
type target struct {
	id             int32
	conn           transport.Conn
	metadataOffset int64
}

// ask calls the owner of a partition's shard, retrying while there is none or it is not serving yet.
func (c *Client) ask(ctx context.Context, topicID []byte, partition int32, question question) error {
	id, ok := uuid.FromBytes(topicID)
	if !ok {
		return errcode.InvalidRequest.Errorf("a topic id has 16 bytes")
	}
	for attempt := 1; ; attempt++ {
		image := c.config.Image()
		err := c.askOwner(ctx, image, id, partition, question)
		if err == nil || ctx.Err() == nil && !again(err) {
			return err
		}
		if !c.config.AwaitNewer(ctx, image.Offset(), backoff.Jitter(retryBackoff.Delay(attempt))) {
			return errcode.RequestTimedOut.Wrap(err)
		}
	}
}

// checkInterval is how often a call that takes long checks whether its instance is still the right one.
const checkInterval = 250 * time.Millisecond

// askOwner makes one call, which ends when the shard moves.
func (c *Client) askOwner(ctx context.Context, image metadata.Reader, topicID uuid.UUID, partition int32, question question) error {
	id, err := owner(image, topicID, partition)
	if err != nil {
		return err
	}
	return c.askWhile(ctx, image, id, question, func(image metadata.Reader) bool {
		now, err := owner(image, topicID, partition)
		return err == nil && now == id
	})
}

// askWhile makes one call to an instance. Calls have no deadline, so one to an instance that hangs would never end. It is canceled once
// fits reports that the newest image no longer gives the instance this work, or the instance has got another connection.
func (c *Client) askWhile(ctx context.Context, image metadata.Reader, id int32, question question, fits func(metadata.Reader) bool) error {
	conn, err := c.Channel(image, id)
	if err != nil {
		return err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(checkInterval, func() {
		defer cancel()
		for {
			image := c.config.Image()
			if now, err := c.Channel(image, id); err != nil || now != conn || !fits(image) || lifecycle.Sleep(call, checkInterval) != nil {
				return
			}
		}
	}).Stop()
	err = question(call, target{id, conn, image.Offset()})
	if err != nil && call.Err() != nil && ctx.Err() == nil {
		return errcode.NotCoordinator.Errorf("the work has moved away from tiering instance %d during the call", id)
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

// owner returns the instance that owns a partition's shard; -1 for nobody.
func owner(image metadata.Reader, topicID uuid.UUID, partition int32) (int32, error) {
	topic := image.TopicByName(internaltopic.RemoteLogMetadata)
	if topic == nil || len(topic.Partitions) == 0 {
		return -1, errcode.NotCoordinator.Errorf("there is no %s", internaltopic.RemoteLogMetadata)
	}
	return image.Shard(metadata.RemoteLogShard, hash.RemoteLogMetadataPartition(topicID, partition, len(topic.Partitions))).Owner, nil
}
