// Package controllerlink carries what a node's replicas have to tell the controller: ISR changes (AlterPartition) and
// log directory assignments (AssignReplicasToDirs). The node's own registration is package membership.
//
// It owns the batching and encoding of those requests. It must never decide what to propose.
package controllerlink

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/storaged/internal/batcher"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// requestTimeout bounds one request to the controller.
const requestTimeout = 15 * time.Second

// Controller sends requests to the active controller.
type Controller interface {
	Request(ctx context.Context, req kmsg.Request, from controllerclient.Sender) (kmsg.Response, error)
}

// Config identifies the sending node.
type Config struct {
	NodeID int32
	// Epoch returns the node's broker epoch.
	Epoch      func() int64
	Controller Controller
	// Hosts reports whether the node still has a replica, so that retrying its assignment is worthwhile.
	Hosts  func(kafka.TopicIDPartition) bool
	Logger *slog.Logger
}

// Link sends in the background. It is safe for concurrent use, and only Close blocks.
type Link struct {
	config      Config
	proposals   *batcher.Batcher[Leader, *partition.AlterPartition]
	assignments *batcher.Batcher[kafka.TopicIDPartition, assignment]
}

// New returns an idle link.
func New(c Config) *Link {
	l := &Link{config: c}
	l.proposals, l.assignments = batcher.New(l.sendProposals), batcher.New(l.sendAssignments)
	return l
}

// Close cancels the requests in flight and drops the queued ones.
func (l *Link) Close() {
	l.proposals.Close()
	l.assignments.Close()
}

func (l *Link) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return l.config.Controller.Request(ctx, req, controllerclient.Sender{Principal: "User:ANONYMOUS", Trusted: true})
}
