package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	transportv1 "chancery.example/chancery.git/proto/transport/v1"
	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/socket"
)

// Server listens on an address and serves the services registered on it, plus gRPC's health service. It is a lifecycle.Service;
// services register before Start.
type Server struct {
	address string
	logger  *slog.Logger
	grpc    *grpc.Server
	fds     *fdbudget.Budget
	health  *health.Server
	calls   *callServer
	bound   atomic.Pointer[string]
	serving atomic.Bool
	failed  chan error
}

// NewServer creates a server for "host:port" or "unix:///path"; port 0 means any free one.
func NewServer(address string, o Options, logger *slog.Logger) (*Server, error) {
	if _, _, err := splitAddress(address); err != nil {
		return nil, err
	}
	s := &Server{
		address: address,
		logger:  logger,
		grpc:    grpc.NewServer(o.withDefaults().serverOptions()...),
		fds:     o.Descriptors,
		health:  health.NewServer(),
		calls:   newCallServer(o),
		failed:  make(chan error, 1),
	}
	healthv1.RegisterHealthServer(s.grpc, s.health)
	transportv1.RegisterCallsServer(s.grpc, s.calls)
	return s, nil
}

// RegisterService makes the server a grpc.ServiceRegistrar.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	s.grpc.RegisterService(desc, impl)
	s.calls.add(desc, impl)
}

// Start listens and serves.
func (s *Server) Start(ctx context.Context) error {
	network, addr, err := splitAddress(s.address)
	if err != nil {
		return err
	}
	if network == "unix" {
		if err := removeStaleSocket(addr); err != nil {
			return err
		}
	}
	l, err := (&net.ListenConfig{KeepAlive: tcpKeepAlive}).Listen(ctx, network, addr)
	if err != nil {
		return fmt.Errorf("listen on %s: %w", s.address, err)
	}
	bound := l.Addr().String()
	if network == "unix" {
		bound = s.address
	}
	s.bound.Store(&bound)
	s.serving.Store(true)
	go func() {
		err := s.grpc.Serve(s.fds.Listener(growingListener{l}, fdbudget.Service))
		if s.serving.Swap(false) {
			s.failed <- fmt.Errorf("serve on %s: %w", s.address, err)
		}
	}()
	s.logger.Info("listening for other services", "address", bound)
	return nil
}

// Address is where the server listens, with the real port; empty before Start.
func (s *Server) Address() string {
	if a := s.bound.Load(); a != nil {
		return *a
	}
	return ""
}

// Stop rejects new calls, waits for those in flight until the context expires, then aborts the rest. Long-lived streams last
// until their handlers end them, so services stop before their server.
func (s *Server) Stop(ctx context.Context) error {
	s.serving.Store(false)
	s.health.Shutdown()
	s.calls.leave()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		s.grpc.Stop()
		<-done
		return ctx.Err()
	}
}

// Failed reports that the server stopped unexpectedly.
func (s *Server) Failed() <-chan error { return s.failed }

// Ready is nil while the server accepts connections.
func (s *Server) Ready() error {
	if !s.serving.Load() {
		return errors.New("not serving")
	}
	return nil
}

// removeStaleSocket removes the socket that an earlier process left behind: a unix socket outlives its listener. A socket that
// still accepts connections is left alone, and listening then fails.
func removeStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Mode()&os.ModeSocket == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	if conn, err := net.Dial("unix", path); err == nil {
		return conn.Close()
	}
	return os.Remove(path)
}

// growingListener gives accepted unix sockets large buffers, makes connections direct, and watches them for disconnects.
type growingListener struct{ net.Listener }

func (l growingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if err := growUnixBuffers(conn); err != nil {
		_ = conn.Close()
		// The listener itself is fine; the peer of this connection sees it closed and tries again.
		return l.Accept()
	}
	return watched(socket.Direct(conn)), nil
}
