package storagerpc

import (
	"context"
	"errors"
	"log/slog"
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
	"chancery.example/chancery.git/services/rpc/flows"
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
	Flows    flows.Rule
	// Descriptors limits the segment files that a node on the same host passes; nil means no limit.
	Descriptors *fdbudget.Budget
	Logger      *slog.Logger
}

// Client is a storage node in another process. It has several connections to the node, so that small requests and new records never queue
// behind large transfers. One shared connection carries what is small, and three groups carry reads of old records, reads at the logs'
// ends, and bulk appends. A lane is the queue of fetches or appends for one connection.
type Client struct {
	config ClientConfig
	// conns has the shared connection and those for old records, then as many for the logs' ends, and then those for bulk appends.
	conns   []transport.Conn
	control storagev1.StorageClient
	// small is for small, frequent calls, which share a stream.
	small storagev1.StorageClient
	// segments spreads the calls that read whole segments.
	segments *flows.Channel
	appends  *appender
	// fetches has a lane for each connection of the first two groups. The loads are those of its two halves.
	fetches             []*fetchLane
	bulkLoads, endLoads *flows.Loads
	ends                flows.Meter
	address             string
	// files is the channel for open files; nil when there is none, as with a node on another machine.
	files atomic.Pointer[fileChannel]

	closing sync.Once
	stop    context.CancelFunc
	stopped chan struct{}
}

var _ storage.Node = (*Client)(nil)

// NewClient creates a client of the node at an address; it connects when it is first needed.
func NewClient(address string, config ClientConfig) (*Client, error) {
	dial := func() (transport.Conn, error) { return config.Dialer.DialData(address) }
	first, err := dial()
	if err != nil {
		return nil, err
	}
	bulk := config.Flows.Count()
	ctx, stop := context.WithCancel(context.Background())
	c := &Client{
		config: config, address: address, stop: stop, stopped: make(chan struct{}),
		bulkLoads: flows.NewLoads(config.Flows), endLoads: flows.NewLoads(config.Flows), ends: flows.Meter{Rule: config.Flows},
	}
	c.conns = append([]transport.Conn{transport.Multiplexed(first)}, transport.Lazy(1+3*bulk, dial)...)
	c.control = storagev1.NewStorageClient(first)
	c.small = storagev1.NewStorageClient(c.conns[0])
	c.segments = flows.NewChannel(config.Flows, first, c.conns[1:1+bulk])
	fetching := 2 * (1 + bulk)
	for _, conn := range c.conns[:fetching] {
		c.fetches = append(c.fetches, newFetchLane(ctx, storagev1.NewStorageClient(conn), c.channel))
	}
	// Bulk appends have connections of their own, where no answer queues behind a backlog.
	lanes := []*appendLane{newAppendLane(ctx, c.small)}
	for _, conn := range c.conns[fetching:] {
		lanes = append(lanes, newAppendLane(ctx, storagev1.NewStorageClient(conn)))
	}
	c.appends = newAppender(config.Flows, lanes, config.Logger.With("node", address))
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

// watch expires requests that the node has left unanswered for too long, and reviews where the appends go.
func (c *Client) watch(ctx context.Context) {
	defer close(c.stopped)
	for lifecycle.Sleep(ctx, watchInterval) == nil {
		now := time.Now()
		c.appends.expire(now)
		c.appends.review(now)
	}
}

// Append sends record batches to the node. A partition whose batches never left this process fails with NotLeaderOrFollower;
// one whose connection was lost in flight gets the same error, with OutcomeUnknown.
func (c *Client) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	c.appends.submit(req, done)
}

// Fetch reads from the node.
func (c *Client) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	switch {
	case req.AtEnd:
		return c.fetchAtEnd(ctx, req)
	case req.MaxBytes <= bulkBytes:
		return c.fetches[0].fetch(ctx, req)
	}
	// A limit says little about what will come, so all fetches of a chunk or more count alike.
	bytes := min(int(req.MaxBytes), chunkBytes)
	lane := c.bulkLoads.BeginBulk(bytes)
	defer c.bulkLoads.End(lane, bytes)
	// Connecting takes several round trips. A session fetches again and again, so it can use the first bulk connection until then.
	if first := c.fetches[1]; req.Session != nil && c.fetches[lane].current() == nil && first.current() != nil {
		c.fetches[lane].connect()
		return first.fetch(ctx, req)
	}
	return c.fetches[lane].fetch(ctx, req)
}

// fetchAtEnd uses the second half of the lanes, so that a new record never queues behind a backlog.
func (c *Client) fetchAtEnd(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	bytes := 0
	if c.ends.Spreads() {
		bytes = req.ExpectedBytes
	}
	lane := c.endLoads.Begin(bytes)
	defer c.endLoads.End(lane, bytes)
	sentAt := time.Now()
	res, err := c.fetches[len(c.fetches)/2+lane].fetch(ctx, req)
	if err == nil {
		c.ends.Note(res, sentAt, time.Now())
	}
	return res, err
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
	return storagev1.NewStorageClient(c.segments).ReadSegment(ctx, req, flows.Carrying(int(req.GetLength())))
}

// HoldLogs implements storage.Node.
func (c *Client) HoldLogs(ctx context.Context, req *storagev1.HoldLogsRequest) (*storagev1.HoldLogsResponse, error) {
	return c.control.HoldLogs(ctx, req)
}

// ReadHeld implements storage.Node.
func (c *Client) ReadHeld(ctx context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error) {
	resp := &storagev1.ReadHeldResponse{}
	reading := flows.Reading(int(req.GetMaxBytes()), func() int { return len(resp.GetRecords()) })
	if err := c.segments.Invoke(ctx, storagev1.Storage_ReadHeld_FullMethodName, req, resp, reading); err != nil {
		return nil, err
	}
	return resp, nil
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
