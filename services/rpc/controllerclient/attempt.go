package controllerclient

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	grpcmetadata "google.golang.org/grpc/metadata"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	// probeInterval is how long a call is outstanding before the controller is probed, and the pause between probes.
	probeInterval = 250 * time.Millisecond
	probeTimeout  = 750 * time.Millisecond
)

// attempt runs do against one controller, and reports whether it got as far as calling do.
//
// A frozen controller keeps its connections open, and gRPC's keepalive takes 15 s to notice. So the attempt is abandoned once the
// controller fails a probe and another one has taken over; one that is merely slow is waited for. A request that cannot be
// repeated goes out only after a ping, which leaves it free to go to the successor. As long as it is free, it also leaves a
// controller whose path is found broken.
func (c *Client) attempt(ctx context.Context, address string, conn transport.Conn, repeatable bool,
	do func(context.Context, controllerv1.ControllerClient) error,
) (sent bool, err error) {
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	var bound atomic.Bool
	defer time.AfterFunc(probeInterval, func() {
		c.awaitTakeover(ctx, address, conn, func() bool { return !bound.Load() && c.avoids(address) })
		abandon()
	}).Stop()
	brief, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if repeatable {
		return true, do(brief, controllerv1.NewControllerClient(conn))
	}
	if err := ping(brief, conn); err != nil {
		return false, err
	}
	bound.Store(true)
	return true, do(ctx, controllerv1.NewControllerClient(conn))
}

// ping fails if the peer does not respond. Any answer counts, and a missing connection is left to the real call to report.
func ping(ctx context.Context, conn transport.Conn) error {
	_, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
	if transport.Answered(err) || transport.Unsent(err) && ctx.Err() == nil {
		return nil
	}
	return err
}

// awaitTakeover returns when the controller at address is unresponsive and another one is active, when giveUp says so, or when
// ctx is done.
func (c *Client) awaitTakeover(ctx context.Context, address string, conn transport.Conn, giveUp func() bool) {
	for !giveUp() {
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		err := ping(probe, conn)
		cancel()
		for _, other := range c.targets {
			if err == nil || other == address || c.avoids(other) {
				continue
			}
			if active := c.activeAccordingTo(ctx, other); active != "" && active != address {
				c.SetActive(active)
				return
			}
		}
		if lifecycle.Sleep(ctx, probeInterval) != nil {
			return
		}
	}
}

// activeAccordingTo asks a controller for the active one's address; empty if it does not say.
func (c *Client) activeAccordingTo(ctx context.Context, address string) string {
	conn, err := c.conn(address)
	if err != nil {
		return ""
	}
	// Without the headers, a standby names the active controller instead of relaying to it.
	ctx, cancel := context.WithTimeout(grpcmetadata.NewOutgoingContext(ctx, nil), probeTimeout)
	defer cancel()
	req := kmsg.NewPtrDescribeQuorumRequest()
	if _, err := controllerv1.NewControllerClient(conn).Handle(ctx, &commonv1.Envelope{ApiKey: int32(req.Key()), Body: req.AppendTo(nil)}); err != nil {
		return transport.Hint(err)
	}
	return address
}
