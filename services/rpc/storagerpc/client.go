package storagerpc

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// bulkBytes is the size up to which a request counts as small. Sharing a connection with bulk traffic makes small requests
	// many times slower.
	bulkBytes = 64 << 10

	// answerGrace is how far a node may overrun a request's timeout before it is presumed lost.
	answerGrace = 10 * time.Second
	// watchInterval is how often a client looks for answers that are overdue.
	watchInterval = time.Second
)

// Dialer creates connections for record batches; *transport.Dialer is one.
type Dialer interface {
	DialData(address string) (*grpc.ClientConn, error)
}

// ClientConfig configures a Client.
type ClientConfig struct {
	Dialer Dialer
	// Identity authenticates the channel to a peer on this machine; nil without mutual TLS.
	Identity *mtls.Identity
	// BulkConnections is how many connections carry requests above 64 KiB; 0 follows the cores.
	BulkConnections int
	// Descriptors limits the segment files that a node on the same host passes; nil means no limit.
	Descriptors *fdbudget.Budget
	Logger      *slog.Logger
}

// Client is a storage node in another process.
type Client struct {
	config  ClientConfig
	conns   []transport.Conn
	control storagev1.StorageClient
	// small is for small, frequent calls, which share a stream.
	small   storagev1.StorageClient
	appends *appender
	// fetches has the small lane, the bulk lanes, and the lane for the logs' ends.
	fetches  []*fetchLane
	nextBulk atomic.Uint32
	address  string
	// files is the channel for open files; nil when there is none, as with a node on another machine.
	files atomic.Pointer[fileChannel]

	closing sync.Once
	stop    context.CancelFunc
	stopped chan struct{}
}

var _ storage.Node = (*Client)(nil)

// NewClient creates a client of the node at an address; it connects when it is first needed.
func NewClient(address string, config ClientConfig) (*Client, error) {
	if config.BulkConnections == 0 {
		// One goroutine copies and encrypts all that a connection sends.
		config.BulkConnections = min(max(runtime.GOMAXPROCS(0)/4, 2), 8)
	}
	ctx, stop := context.WithCancel(context.Background())
	c := &Client{config: config, address: address, stop: stop, stopped: make(chan struct{})}
	var lanes []*appendLane
	for range 2 + config.BulkConnections {
		conn, err := config.Dialer.DialData(address)
		if err != nil {
			stop()
			return nil, errors.Join(err, c.closeConns())
		}
		if len(c.conns) == 0 {
			shared := transport.Multiplexed(conn)
			c.conns = append(c.conns, shared)
			c.control = storagev1.NewStorageClient(conn)
			c.small = storagev1.NewStorageClient(shared)
		} else {
			c.conns = append(c.conns, conn)
		}
		rpc := storagev1.NewStorageClient(conn)
		lanes = append(lanes, newAppendLane(ctx, rpc))
		c.fetches = append(c.fetches, newFetchLane(ctx, rpc, c.channel))
	}
	c.appends = newAppender(lanes[:len(lanes)-1], config.Logger.With("node", address))
	go c.watch(ctx)
	return c, nil
}

// Close closes the connections. Appends that may have reached the node fail with OutcomeUnknown.
func (c *Client) Close() error {
	var err error
	c.closing.Do(func() {
		c.stop()
		<-c.stopped
		c.appends.close()
		for _, lane := range c.fetches {
			lane.close()
		}
		if files := c.files.Swap(nil); files != nil {
			files.close()
		}
		err = c.closeConns()
	})
	return err
}

// channel returns the file channel. If the node is on this machine, the channel is opened along with a stream, which sets
// renew.
func (c *Client) channel(renew bool) *fileChannel {
	present := c.files.Load()
	if !renew || present.alive() {
		return present
	}
	opened, err := dialFiles(c.address, c.config.Identity, c.config.Descriptors)
	if err != nil {
		return nil // the usual case: the node is on another machine
	}
	if !c.files.CompareAndSwap(present, opened) {
		opened.close()
		return c.files.Load()
	}
	go opened.receive()
	return opened
}

func (c *Client) closeConns() error {
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// watch expires requests that the node has left unanswered for too long.
func (c *Client) watch(ctx context.Context) {
	defer close(c.stopped)
	for lifecycle.Sleep(ctx, watchInterval) == nil {
		c.appends.expire(time.Now())
	}
}

// Append sends record batches to the node. A partition whose batches never left this process fails with NotLeaderOrFollower;
// one whose connection was lost in flight gets the same error, with OutcomeUnknown.
func (c *Client) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	c.appends.submit(req, done)
}

// Fetch reads from the node.
func (c *Client) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	lane := c.fetches[0]
	if req.AtEnd {
		lane = c.fetches[len(c.fetches)-1]
	} else if req.MaxBytes > bulkBytes {
		lane = c.fetches[1+c.nextBulk.Add(1)%uint32(c.config.BulkConnections)]
	}
	return lane.fetch(ctx, req)
}

// ListOffsets implements storage.Node.
func (c *Client) ListOffsets(ctx context.Context, req *storagev1.ListOffsetsRequest) (*storagev1.ListOffsetsResponse, error) {
	return c.control.ListOffsets(ctx, req)
}

// OffsetForLeaderEpoch implements storage.Node.
func (c *Client) OffsetForLeaderEpoch(ctx context.Context, req *storagev1.OffsetForLeaderEpochRequest) (*storagev1.OffsetForLeaderEpochResponse, error) {
	return c.control.OffsetForLeaderEpoch(ctx, req)
}

// DeleteRecords implements storage.Node.
func (c *Client) DeleteRecords(ctx context.Context, req *storagev1.DeleteRecordsRequest) (*storagev1.DeleteRecordsResponse, error) {
	return c.control.DeleteRecords(ctx, req)
}

// Handle implements storage.Node.
func (c *Client) Handle(ctx context.Context, req *storagev1.HandleRequest) (*storagev1.HandleResponse, error) {
	return c.small.Handle(ctx, req)
}

// DescribeTier implements storage.Node.
func (c *Client) DescribeTier(ctx context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	return c.control.DescribeTier(ctx, req)
}

// UpdateTier implements storage.Node.
func (c *Client) UpdateTier(ctx context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	return c.control.UpdateTier(ctx, req)
}

// DescribeSegment implements storage.Node.
func (c *Client) DescribeSegment(ctx context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	return c.control.DescribeSegment(ctx, req)
}

// ReadSegment implements storage.Node.
func (c *Client) ReadSegment(ctx context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	return c.control.ReadSegment(ctx, req)
}

// HoldLogs implements storage.Node.
func (c *Client) HoldLogs(ctx context.Context, req *storagev1.HoldLogsRequest) (*storagev1.HoldLogsResponse, error) {
	return c.control.HoldLogs(ctx, req)
}

// ReadHeld implements storage.Node.
func (c *Client) ReadHeld(ctx context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error) {
	return c.control.ReadHeld(ctx, req)
}

// ReadIntact implements storage.Node.
func (c *Client) ReadIntact(ctx context.Context, req *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error) {
	return c.control.ReadIntact(ctx, req)
}

// DescribeMirror implements storage.Node.
func (c *Client) DescribeMirror(ctx context.Context, req *storagev1.DescribeMirrorRequest) (*storagev1.DescribeMirrorResponse, error) {
	return c.control.DescribeMirror(ctx, req)
}

// EndMirror implements storage.Node.
func (c *Client) EndMirror(ctx context.Context, req *storagev1.EndMirrorRequest) (*storagev1.EndMirrorResponse, error) {
	return c.control.EndMirror(ctx, req)
}

// failed is the result of an append that the node did not answer.
func failed(req *storage.AppendRequest, code errcode.Code, outcomeUnknown bool) *storage.AppendResult {
	result := &storage.AppendResult{Partitions: make([]storage.PartitionAppendResult, len(req.Partitions))}
	for i := range req.Partitions {
		result.Partitions[i] = storage.PartitionAppendResult{
			TopicID:         req.Partitions[i].TopicID,
			Partition:       req.Partitions[i].Partition,
			Error:           code,
			BaseOffset:      -1,
			LogAppendTimeMs: -1,
			LogStartOffset:  -1,
			Leader:          storage.NoLeader,
			OutcomeUnknown:  outcomeUnknown,
		}
	}
	return result
}
