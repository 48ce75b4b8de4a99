// Package instances holds the channels to each instance of a service: coordinators or tiering instances.
//
// It owns the connections. It must never choose an instance or call it: the clients built on it do that.
package instances

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/transport"
)

// ErrClosed means that the set was closed. It is not retriable.
var ErrClosed = errors.New("the client is closed")

// Config holds what a client needs to call the instances of a service.
type Config struct {
	// Image is the newest metadata image, by which the client routes.
	Image func() metadata.Reader
	// Await waits until the image has reached an offset.
	Await  func(ctx context.Context, offset int64) error
	Dialer *transport.Dialer
	// Flows is for DialSpread.
	Flows flows.Rule
}

// Dial creates a channel to one instance.
func (c *Config) Dial(id int32, address string) (transport.Conn, error) {
	return c.Dialer.Instance(id).Dial(address)
}

// DialSpread is Dial for a channel that carries records.
func (c *Config) DialSpread(id int32, address string) (transport.Conn, error) {
	return flows.Dial(c.Flows, func() (transport.Conn, error) { return c.Dial(id, address) })
}

// AwaitNewer waits for metadata newer than the offset, but no longer than the pause: the owner may have refused only
// because it was behind. It reports whether the context is still live.
func (c *Config) AwaitNewer(ctx context.Context, offset int64, pause time.Duration) bool {
	pauseCtx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	if c.Await(pauseCtx, offset+1) != nil {
		<-pauseCtx.Done()
	}
	return ctx.Err() == nil
}

// Set holds the channels to the instances of one service. All methods may be called from any goroutine.
type Set struct {
	kind metadata.ServiceKind
	dial func(id int32, address string) (transport.Conn, error)

	mu     sync.Mutex
	closed bool
	local  map[int32]transport.Conn
	conns  map[place]transport.Conn
}

// place identifies a connection: an instance may restart at a new address, and another may get its old one.
type place struct {
	id      int32
	address string
}

// New creates the set for a kind of service. It connects to each instance on first use.
func New(kind metadata.ServiceKind, dial func(id int32, address string) (transport.Conn, error)) *Set {
	return &Set{kind: kind, dial: dial, local: map[int32]transport.Conn{}, conns: map[place]transport.Conn{}}
}

// AddLocal registers an in-process channel for the instance with this id.
func (s *Set) AddLocal(id int32, conn transport.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.local[id] = conn
}

// Channel returns the channel to an instance. It fails with NotCoordinator when there is none, so that the caller waits for
// newer metadata, and with ErrClosed, as CoordinatorNotAvailable, after Close.
func (s *Set) Channel(image metadata.Reader, id int32) (transport.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errcode.CoordinatorNotAvailable.Wrap(ErrClosed)
	}
	if conn := s.local[id]; conn != nil {
		return conn, nil
	}
	var endpoint metadata.Endpoint
	found := false
	if member := image.Service(s.kind, id); member != nil {
		endpoint, found = member.Endpoint(metadata.GRPCEndpoint)
	}
	if !found {
		return nil, errcode.NotCoordinator.Wrap(fmt.Errorf("%s %d has no known address", s.kind, id))
	}
	at := place{id, transport.JoinAddress(endpoint.Host, endpoint.Port)}
	conn := s.conns[at]
	if conn == nil {
		var err error
		conn, err = s.dial(id, at.address)
		if err != nil {
			return nil, fmt.Errorf("%s %d: %w", s.kind, id, err)
		}
		s.conns[at] = conn
	}
	return conn, nil
}

// Update closes the connections to instances that are no longer in the image.
func (s *Set) Update(image metadata.Reader) {
	live := map[place]bool{}
	for _, member := range image.Services(s.kind) {
		if endpoint, ok := member.Endpoint(metadata.GRPCEndpoint); ok {
			live[place{member.ID, transport.JoinAddress(endpoint.Host, endpoint.Port)}] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for at, conn := range s.conns {
		if !live[at] {
			_ = conn.Close()
			delete(s.conns, at)
		}
	}
}

// Connections returns how many connections are open.
func (s *Set) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Close closes all connections.
func (s *Set) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	var errs []error
	for _, conn := range s.conns {
		errs = append(errs, conn.Close())
	}
	clear(s.conns)
	return errors.Join(errs...)
}
