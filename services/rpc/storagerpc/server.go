package storagerpc

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	defaultAppendBytes = 256 << 20
	// minShareBytes is what a stream may have on its way, however many there are.
	minShareBytes = 1 << 20
)

// idleFetchWorkers is how many goroutines are kept for the next fetches. One append ends the waits of all groups that read it.
const idleFetchWorkers = 128

// ServerConfig configures a Server.
type ServerConfig struct {
	// Buffers supplies the buffers for file reads.
	Buffers *transport.Buffers
	// AppendBytes bounds the records of all clients that wait to be written; 0 means 256 MiB. An append that waits for followers
	// holds none. The streams share as much again for records on their way, which would otherwise fill each stream's window.
	AppendBytes int64
	Logger      *slog.Logger
}

// Server serves a node to other processes.
type Server struct {
	// Every call of the contract must be implemented: a missing one is a compile error.
	storagev1.UnsafeStorageServer
	// Node serves the unary calls directly. The server adds only the Append and Fetch streams.
	storage.Node

	pool    *transport.Buffers
	checked *lender
	budget  *ratelimit.Budget
	logger  *slog.Logger
	files   fileChannels
	fetches *workers.Runner

	appendBytes   int64
	appendStreams atomic.Int64

	closing   chan struct{}
	once      sync.Once
	stopFiles context.CancelFunc
}

// Register serves a node on a gRPC server.
func Register(r grpc.ServiceRegistrar, node storage.Node, config ServerConfig) *Server {
	appendBytes := cmp.Or(config.AppendBytes, defaultAppendBytes)
	s := &Server{
		appendBytes: appendBytes,
		Node:        node,
		pool:        config.Buffers,
		checked:     &lender{Buffers: config.Buffers, limitBytes: lendableBytes(runtime.GOMAXPROCS(0), appendBytes)},
		budget:      ratelimit.NewBudget(appendBytes),
		logger:      config.Logger,
		fetches:     workers.New(idleFetchWorkers),
		closing:     make(chan struct{}),
	}
	storagev1.RegisterStorageServer(r, s)
	return s
}

// PassFiles gives clients on this machine, which reach the node at an address, records as open files. The identity is nil
// without mutual TLS.
func (s *Server) PassFiles(address string, id *mtls.Identity) {
	ctx, stop := context.WithCancel(context.Background())
	s.stopFiles = stop
	if err := s.files.listenFiles(ctx, address, id); err != nil {
		s.logger.Info("file passing is unavailable; local clients receive records over gRPC", "error", err)
	}
}

// Close closes the streams once their accepted requests are answered, so that the gRPC server can stop.
func (s *Server) Close() {
	s.once.Do(func() {
		close(s.closing)
		if s.stopFiles != nil {
			s.stopFiles()
		}
		s.files.close()
		s.fetches.Close()
	})
}

// errClosing is what a client sees when the node stops.
var errClosing = errcode.NetworkException.Wrap(errors.New("storage node is stopping"))

// Append serves one stream of appends.
func (s *Server) Append(stream grpc.BidiStreamingServer[storagev1.AppendFrame, storagev1.AppendResultFrame]) error {
	results := newResultQueue()
	received := make(chan error, 1)
	go func() { received <- s.receiveAppends(stream, results) }()
	sent := make(chan error, 1)
	go func() { sent <- results.send(stream) }()
	var err error
	select {
	case err = <-received:
	case <-s.closing:
		err = errClosing
	case <-stream.Context().Done():
		err = stream.Context().Err()
	}
	results.finish()
	return errors.Join(err, <-sent)
}

// receiveAppends passes a stream's appends to the node, in order, until the client closes it.
func (s *Server) receiveAppends(stream grpc.ServerStream, results *resultQueue) error {
	s.appendStreams.Add(1)
	defer s.appendStreams.Add(-1)
	var frame appendFrame
	for takenBytes := int64(0); ; {
		results.grant(takenBytes, max(s.appendBytes/s.appendStreams.Load(), minShareBytes))
		if err := stream.RecvMsg(&frame); err != nil {
			return endOfStream(err)
		}
		for i, a := range frame.appends {
			taken, err := s.budget.Acquire(stream.Context(), int64(resolvedBytes(a.req)))
			if err != nil || !results.expect() {
				if err == nil {
					s.budget.Release(taken)
				}
				for _, rest := range frame.appends[i:] {
					releaseRecords(rest.req)
				}
				return errors.Join(err, stream.Context().Err())
			}
			accepted := &acceptedAppend{id: a.id, results: results, budget: s.budget}
			accepted.bytes.Store(taken)
			a.req.Charge = accepted
			takenBytes += int64(recordBytes(a.req))
			s.Node.Append(a.req, accepted.answer)
		}
		frame.drop()
	}
}

// acceptedAppend is an append that the node has, with the bytes that it holds of the budget.
type acceptedAppend struct {
	id      uint64
	results *resultQueue
	budget  *ratelimit.Budget
	bytes   atomic.Int64
}

func (a *acceptedAppend) Release() {
	if bytes := a.bytes.Swap(0); bytes > 0 {
		a.budget.Release(bytes)
	}
}

func (a *acceptedAppend) answer(r *storage.AppendResult) {
	a.Release()
	a.results.put(numberedResult{id: a.id, result: r})
}
