package transport

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Lazy returns channels that are created by their first call. A channel of gRPC costs goroutines and memory before it has connected.
func Lazy(count int, dial func() (Conn, error)) []Conn {
	conns := make([]Conn, count)
	for i := range conns {
		conns[i] = &lazyConn{dial: dial}
	}
	return conns
}

type lazyConn struct {
	dial func() (Conn, error)

	mu     sync.Mutex
	conn   Conn
	closed bool
}

var errChannelClosed = &lostError{errcode.NetworkException.Wrap(errors.New("the channel is closed"))}

func (c *lazyConn) get() (Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		return c.conn, nil
	}
	if c.closed {
		return nil, errChannelClosed
	}
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	c.conn = conn
	return conn, nil
}

func (c *lazyConn) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	conn, err := c.get()
	if err != nil {
		return err
	}
	return conn.Invoke(ctx, method, req, reply, options...)
}

func (c *lazyConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, err := c.get()
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, options...)
}

func (c *lazyConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.conn == nil {
		return nil
	}
	return c.conn.Close()
}
