package flows

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/services/rpc/transport"
)

// Channel is a transport.Conn that spreads the calls which have the option Carrying or Reading. All others take the shared connection.
type Channel struct {
	transport.Conn
	bulk  []transport.Conn
	loads *Loads
	reads Estimate
}

// NewChannel takes over the connections. It needs as many for bulk as the rule has.
func NewChannel(rule Rule, shared transport.Conn, bulk []transport.Conn) *Channel {
	return &Channel{Conn: shared, bulk: bulk, loads: NewLoads(rule)}
}

// Dial creates a channel whose bulk connections are made when they are first needed.
func Dial(rule Rule, dial func() (transport.Conn, error)) (transport.Conn, error) {
	shared, err := dial()
	if err != nil {
		return nil, err
	}
	return NewChannel(rule, shared, transport.Lazy(rule.Count(), dial)), nil
}

type carrying struct {
	grpc.EmptyCallOption
	bytes int
	// read returns the bytes that the answer has; nil if bytes is exact.
	read func() int
}

// Carrying marks a call that moves so many bytes of records, in either direction.
func Carrying(bytes int) grpc.CallOption { return carrying{bytes: bytes} }

// Reading marks a call whose answer has up to maxBytes of records. It counts like the recent ones, because the limit is usually far more
// than a light load reads. After a call has succeeded, read must return what it has brought.
func Reading(maxBytes int, read func() int) grpc.CallOption {
	return carrying{bytes: maxBytes, read: read}
}

// Invoke implements grpc.ClientConnInterface.
func (c *Channel) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	call, marked := markOf(options)
	if !marked {
		return c.Conn.Invoke(ctx, method, req, reply, options...)
	}
	bytes := max(call.bytes, 0)
	if call.read != nil {
		bytes = min(bytes, c.reads.Bytes())
	}
	chosen := c.loads.Begin(bytes)
	defer c.loads.End(chosen, bytes)
	conn := c.Conn
	if chosen > 0 {
		conn = c.bulk[chosen-1]
	}
	err := conn.Invoke(ctx, method, req, reply, options...)
	if err == nil && call.read != nil {
		c.reads.Note(call.read())
	}
	return err
}

func markOf(options []grpc.CallOption) (carrying, bool) {
	for _, option := range options {
		if call, ok := option.(carrying); ok {
			return call, true
		}
	}
	return carrying{}, false
}

// Close closes all connections.
func (c *Channel) Close() error {
	errs := []error{c.Conn.Close()}
	for _, conn := range c.bulk {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}
