// Package controllerclient reaches the controllers: it finds the active one, repeats what may be repeated, and keeps a
// service registered.
//
// It owns where the active controller is thought to be. It must never repeat a request whose outcome is unknown unless
// doing it twice is the same as once.
package controllerclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// defaultTimeout bounds a request whose context has no deadline.
	defaultTimeout = 30 * time.Second
	// attemptTimeout bounds one attempt of a request that may be repeated, so that a controller that hangs costs little.
	attemptTimeout = 3 * time.Second
)

var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: 500 * time.Millisecond}

// Dialer opens channels; *transport.Dialer implements it.
type Dialer interface {
	Dial(address string) (transport.Conn, error)
}

// Config says where the controllers are.
type Config struct {
	// Targets are the addresses of the controllers that are known from the start; there must be at least one.
	Targets []string
	Dialer  Dialer
	Logger  *slog.Logger
}

// Client sends requests to the active controller. All methods may be called from any goroutine.
type Client struct {
	dialer  Dialer
	logger  *slog.Logger
	targets []string

	mu     sync.Mutex
	conns  map[string]transport.Conn
	closed bool
	// active is where calls go: the active controller, or a standby that relays to it. It is empty when unknown.
	active string
	// named is the active controller's address as the controllers last gave it. It differs from active while a standby relays the calls.
	named string
	// broken has the paths that Watch has found broken, by address.
	broken map[string]BrokenLink
	// nextTarget and nextFollow go round robin through targets. nextTarget is the one to call while the active controller is unknown,
	// and nextFollow the one that the next Open asks for the metadata log.
	nextTarget int
	nextFollow int
	// failures has the last error of each address that has failed since metadata last arrived.
	failures map[string]error
}

var _ metadata.Source = (*Client)(nil)

// New creates a client; it connects when it is first needed.
func New(c Config) (*Client, error) {
	if len(c.Targets) == 0 {
		return nil, errors.New("no addresses of controllers")
	}
	return &Client{
		dialer: c.Dialer, logger: c.Logger, targets: c.Targets,
		conns: map[string]transport.Conn{}, failures: map[string]error{}, broken: map[string]BrokenLink{},
	}, nil
}

// Close breaks all connections.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var errs []error
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	clear(c.conns)
	return errors.Join(errs...)
}

// Sender identifies the origin of a request.
type Sender struct {
	Principal string
	// MetadataOffset is the offset of the asking service's image.
	MetadataOffset int64
	// Trusted marks a service of the cluster itself.
	Trusted bool
}

// Handle sends a request in Kafka's format to the active controller and returns its answer, within the context's time.
//
// A controller that is not the active one, or that cannot be reached, is not an answer: the client goes on to another.
// An error is either the controller's own, or RequestTimedOut, or NetworkException for a request that may or may not have
// been executed.
func (c *Client) Handle(ctx context.Context, envelope *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return ask(ctx, c, api.Repeatable(envelope.GetApiKey()), controllerv1.ControllerClient.Handle, envelope)
}

// ask calls one method of the active controller.
func ask[Q, R any](ctx context.Context, c *Client, repeatable bool,
	method func(controllerv1.ControllerClient, context.Context, Q, ...grpc.CallOption) (R, error), req Q) (resp R, err error) {
	err = c.call(ctx, repeatable, func(ctx context.Context, cc controllerv1.ControllerClient) (err error) {
		resp, err = method(cc, ctx, req)
		return err
	})
	return resp, err
}

// ReportQuotas sends a gateway's usage of cluster-wide limits to the active controller.
func (c *Client) ReportQuotas(ctx context.Context, req *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.ReportQuotas, req)
}

// ReportLinks tells the active controller which members this one cannot reach.
func (c *Client) ReportLinks(ctx context.Context, req *controllerv1.ReportLinksRequest) error {
	_, err := ask(ctx, c, true, controllerv1.ControllerClient.ReportLinks, req)
	return err
}

// DeclareSettings sends what a member's file says to the active controller.
func (c *Client) DeclareSettings(ctx context.Context, req *controllerv1.DeclareSettingsRequest) (*controllerv1.DeclareSettingsResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.DeclareSettings, req)
}

// CompareClocks exchanges a process's time for the cluster's.
func (c *Client) CompareClocks(ctx context.Context, req *controllerv1.CompareClocksRequest) (*controllerv1.CompareClocksResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.CompareClocks, req)
}

// ReportLoad sends a storage node's disks and replicas to the active controller's balancer.
func (c *Client) ReportLoad(ctx context.Context, req *controllerv1.ReportLoadRequest) (*controllerv1.ReportLoadResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.ReportLoad, req)
}

// JoinQuorum asks the active controller to let a controller be a voter.
func (c *Client) JoinQuorum(ctx context.Context, req *controllerv1.JoinQuorumRequest) (*controllerv1.JoinQuorumResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.JoinQuorum, req)
}

// RaiseEpochs asks the active controller to complete a restore from a backup.
func (c *Client) RaiseEpochs(ctx context.Context) error {
	// It is sent as not repeatable, because in a large cluster it takes longer than attemptTimeout.
	_, err := ask(ctx, c, false, controllerv1.ControllerClient.RaiseEpochs, &controllerv1.RaiseEpochsRequest{})
	return err
}

// Backup returns the active controller's metadata offset, and its sealed metadata if that is newer than an offset.
func (c *Client) Backup(ctx context.Context, knownOffset int64) (*controllerv1.BackupResponse, error) {
	// Sealing may take longer than attemptTimeout, which bounds repeatable requests. With the largest offset, nothing is sealed.
	return ask(ctx, c, knownOffset == math.MaxInt64, controllerv1.ControllerClient.Backup, &controllerv1.BackupRequest{KnownOffset: knownOffset})
}

// ReportTenants sends a process's part of the tenants' usage to the active controller.
func (c *Client) ReportTenants(ctx context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
	return ask(ctx, c, true, controllerv1.ControllerClient.ReportTenants, req)
}

// Request is Handle for a typed request in the version that is set in it.
func (c *Client) Request(ctx context.Context, req kmsg.Request, from Sender) (kmsg.Response, error) {
	reply, err := c.Handle(ctx, &commonv1.Envelope{
		ApiKey:         int32(req.Key()),
		ApiVersion:     int32(req.GetVersion()),
		Principal:      from.Principal,
		Body:           req.AppendTo(nil),
		MetadataOffset: from.MetadataOffset,
		Trusted:        from.Trusted,
	})
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return nil, fmt.Errorf("answer to %s v%d: %w", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return resp, nil
}

// Requester sends requests to the active controller; *Client is one.
type Requester interface {
	Request(ctx context.Context, req kmsg.Request, from Sender) (kmsg.Response, error)
}

// Ask is Request with a response of the type R.
func Ask[R kmsg.Response](ctx context.Context, c Requester, req kmsg.Request, from Sender) (R, error) {
	resp, err := c.Request(ctx, req, from)
	typed, ok := resp.(R)
	if err == nil && !ok {
		err = fmt.Errorf("unexpected response type %T", resp)
	}
	return typed, err
}

// SetActive sets the address of the active controller.
func (c *Client) SetActive(address string) {
	if address == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.avoidsLocked(address) {
		c.active = address
	}
}

// call runs do against the active controller until it answers or the time is over.
func (c *Client) call(ctx context.Context, repeatable bool, do func(context.Context, controllerv1.ControllerClient) error) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	// quick counts the attempts that are left before the next pause. It allows one for each controller, and one more to follow a hint:
	// the active controller's address, which a standby sends with NotController.
	quick := len(c.targets) + 1
	for delay := retryBackoff.Base; ; {
		address, conn, err := c.pick()
		if err != nil {
			return err
		}
		sent, err := c.attempt(c.withBrokenLinks(ctx), address, conn, repeatable, do)
		if !c.shouldRetry(address, err, repeatable || !sent) {
			return err
		}
		c.observe(address, err)
		quick--
		if quick > 0 && ctx.Err() == nil {
			continue
		}
		if lifecycle.Sleep(ctx, backoff.Jitter(delay)) != nil {
			return errcode.RequestTimedOut.Wrap(fmt.Errorf("no answer from the active controller: %w", err))
		}
		delay = retryBackoff.Next(delay)
		quick = len(c.targets) + 1
	}
}

// shouldRetry reports whether a request should be sent again after an attempt at an address has ended with err. It also remembers the
// address as the active controller's if the request was answered there, and forgets it otherwise.
func (c *Client) shouldRetry(address string, err error, repeatable bool) bool {
	switch {
	case err == nil:
		c.SetActive(address)
		return false
	case errcode.Of(err) == errcode.NotController:
		c.forget(address, transport.Hint(err))
		return true
	case transport.Answered(err):
		c.SetActive(address)
		return false
	case transport.Unsent(err) || repeatable:
		c.forget(address, "")
		return true
	}
	// The request may have been executed, so it is not repeated. Later requests should still avoid the address that has lost it.
	c.forget(address, "")
	return false
}

// forget drops an address that turned out not to be the active controller's, in favour of a hint or the next target.
func (c *Client) forget(address, hint string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.named = cmp.Or(hint, c.named)
	if c.active != "" && c.active != address {
		return // A concurrent call has already found another address.
	}
	if hint == address || c.avoidsLocked(hint) {
		hint = ""
	}
	c.active = hint
	if hint == "" {
		c.nextTarget++
	}
}

// pick returns the controller to ask: the active one if it is known and its path works, or else the next target.
func (c *Client) pick() (string, transport.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.avoidsLocked(c.active) {
		c.active = ""
	}
	address := c.active
	if address == "" {
		address = c.targetLocked(&c.nextTarget)
	}
	cc, err := c.connLocked(address)
	return address, cc, err
}

func (c *Client) conn(address string) (transport.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connLocked(address)
}

func (c *Client) connLocked(address string) (transport.Conn, error) {
	if c.closed {
		return nil, errcode.NetworkException.Wrap(errors.New("controller client is closed"))
	}
	conn := c.conns[address]
	if conn == nil {
		var err error
		conn, err = c.dialer.Dial(address)
		if err != nil {
			return nil, fmt.Errorf("controller: %w", err)
		}
		c.conns[address] = conn
	}
	return conn, nil
}

// Open implements metadata.Source. Each call picks the next controller; whether it serves shows at the first Recv.
func (c *Client) Open(ctx context.Context) (metadata.Stream, error) {
	c.mu.Lock()
	address := c.targetLocked(&c.nextFollow)
	c.nextFollow++
	cc, err := c.connLocked(address)
	c.mu.Unlock()
	if err != nil {
		return nil, err
	}
	stream, err := controllerv1.NewControllerClient(cc).FollowMetadata(ctx)
	if err != nil {
		c.observe(address, cmp.Or(context.Cause(ctx), err))
		return nil, fmt.Errorf("follow metadata of %s: %w", address, err)
	}
	return observedStream{stream, func(message *controllerv1.FollowMetadataResponse, err error) {
		if err != nil {
			err = cmp.Or(context.Cause(ctx), err)
		}
		c.mu.Lock()
		c.named = cmp.Or(message.GetHeartbeat().GetActiveControllerAddress(), c.named)
		c.mu.Unlock()
		c.observe(address, err)
	}}, nil
}
