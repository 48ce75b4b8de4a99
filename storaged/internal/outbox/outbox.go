// Package outbox carries what a node's replicas have to tell the controller: ISR changes (AlterPartition) and
// log directory assignments (AssignReplicasToDirs). The node's own registration is package membership.
//
// It owns the batching and encoding of those requests. It must never decide what to propose.
package outbox

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/storaged/internal/batcher"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// requestTimeout bounds one request to the controller.
const requestTimeout = 15 * time.Second

// Config identifies the sending node.
type Config struct {
	NodeID int32
	// Epoch returns the node's broker epoch.
	Epoch      func() int64
	Controller controllerclient.Requester
	// Hosts reports whether the node still has a replica, so that retrying its assignment is worthwhile.
	Hosts  func(kafka.TopicIDPartition) bool
	Logger *slog.Logger
}

// Outbox sends in the background. It is safe for concurrent use, and only Close blocks.
type Outbox struct {
	config      Config
	proposals   *batcher.Batcher[Leader, *partition.AlterPartition]
	assignments *batcher.Batcher[kafka.TopicIDPartition, assignment]
}

// New returns an idle outbox.
func New(c Config) *Outbox {
	o := &Outbox{config: c}
	o.proposals = batcher.New(o.sendProposals)
	o.assignments = batcher.New(o.sendAssignments)
	return o
}

// Close cancels the requests in flight and drops the queued ones.
func (o *Outbox) Close() {
	o.proposals.Close()
	o.assignments.Close()
}

func request[R kmsg.Response](ctx context.Context, o *Outbox, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return controllerclient.Ask[R](ctx, o.config.Controller, req, controllerclient.Sender{Principal: "User:ANONYMOUS", Trusted: true})
}
