package controllerclient

import (
	"context"
	"slices"

	grpcmetadata "google.golang.org/grpc/metadata"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

// The headers of calls that go through a standby.
const (
	// unreachableHeader lists the controllers that the caller cannot reach.
	unreachableHeader = "chancery-unreachable"
	forwardedHeader   = "chancery-forwarded"
)

// withBrokenLinks tells the callee whom this process cannot reach.
func (c *Client) withBrokenLinks(ctx context.Context) context.Context {
	for _, path := range c.Unreachable() {
		ctx = grpcmetadata.AppendToOutgoingContext(ctx, unreachableHeader, path.Address)
	}
	return ctx
}

// CallerCannotReach reports whether the sender of an incoming call has said that it cannot reach a controller.
func CallerCannotReach(ctx context.Context, address string) bool {
	return slices.Contains(grpcmetadata.ValueFromIncomingContext(ctx, unreachableHeader), address)
}

// Forwarded reports whether an incoming call has come through Forward.
func Forwarded(ctx context.Context) bool {
	return len(grpcmetadata.ValueFromIncomingContext(ctx, forwardedHeader)) > 0
}

// Forward makes one attempt of another process's call. Where that process may safely try again elsewhere, the error is NotController.
func (c *Client) Forward(ctx context.Context, address string, repeatable bool, do func(context.Context, controllerv1.ControllerClient) error) error {
	conn, err := c.conn(address)
	if err != nil {
		return errcode.NotController.Wrap(err)
	}
	ctx = grpcmetadata.AppendToOutgoingContext(ctx, forwardedHeader, "1")
	// This standby may be cut off too, and the caller must have time left to try the next.
	if err := answers(ctx, conn, probeTimeout); err != nil {
		return errcode.NotController.Wrap(err)
	}
	err = do(ctx, controllerv1.NewControllerClient(conn))
	if err != nil && !transport.Answered(err) && (repeatable || transport.Unsent(err)) {
		return errcode.NotController.Wrap(err)
	}
	return err
}
