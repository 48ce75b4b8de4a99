// Package lifecycle is how the parts of a process start and stop.
//
// It owns the contract of a part and the group that runs several in order; it must never know which parts there are.
package lifecycle

import (
	"context"
	"errors"
)

// ErrRetired is delivered by Failed when an operator took the service out of the cluster. The process exits successfully.
var ErrRetired = errors.New("removed from the cluster")

// Service is a part of a process that runs for a while: a gateway, a storage node, an HTTP server.
type Service interface {
	// Start returns once the service does its work, or with the reason why it cannot. The context bounds the start
	// only. After an error nothing is left running.
	Start(ctx context.Context) error
	// Stop shuts the service down within the context's deadline and releases its resources. It is called once, after a successful
	// Start.
	Stop(ctx context.Context) error
	// Failed delivers at most one unrecoverable failure after the start; the process should then stop. It may return nil.
	Failed() <-chan error
	// Ready is nil while the service can take work; otherwise it says what is missing. It is cheap.
	Ready() error
}
