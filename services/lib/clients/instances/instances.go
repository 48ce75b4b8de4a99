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

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/transport"
)

// ErrClosed means that the set was closed. It is not retriable.
var ErrClosed = errors.New("the client is closed")

// Dialer creates channels; *transport.Dialer implements it.
type Dialer interface {
	Dial(address string) (transport.Conn, error)
}

// Config holds what a client needs to call the instances of a service.
type Config struct {
	// Image is the newest metadata image, by which the client routes.
	Image func() metadata.Reader
	// Await waits until the image has reached an offset.
	Await  func(ctx context.Context, offset int64) error
	Dialer Dialer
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
	kind   metadata.ServiceKind
	dialer Dialer

	mu     sync.Mutex
	closed bool
	local  map[int32]transport.Conn
	// conns is keyed by address, so that an instance that restarts at a new address is dialed there.
	conns map[string]transport.Conn
}

// New creates the set for a kind of service. It connects to each instance on first use.
func New(kind metadata.ServiceKind, dialer Dialer) *Set {
	return &Set{kind: kind, dialer: dialer, local: map[int32]transport.Conn{}, conns: map[string]transport.Conn{}}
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
	address := transport.JoinAddress(endpoint.Host, endpoint.Port)
	conn := s.conns[address]
	if conn == nil {
		var err error
		if conn, err = s.dialer.Dial(address); err != nil {
			return nil, fmt.Errorf("%s %d: %w", s.kind, id, err)
		}
		s.conns[address] = conn
	}
	return conn, nil
}

// Update closes the connections to instances that are no longer in the image.
func (s *Set) Update(image metadata.Reader) {
	live := map[string]bool{}
	for _, member := range image.Services(s.kind) {
		if endpoint, ok := member.Endpoint(metadata.GRPCEndpoint); ok {
			live[transport.JoinAddress(endpoint.Host, endpoint.Port)] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for address, conn := range s.conns {
		if !live[address] {
			_ = conn.Close()
			delete(s.conns, address)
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
