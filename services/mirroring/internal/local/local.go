// Package local is a mirroring instance's access to its own cluster, the destination of every link.
//
// It owns how changes reach the controller. It must never talk to a source.
package local

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// Metadata is the instance's view of the metadata log; *metadata.Follower implements it.
type Metadata interface {
	Image() *metadata.Image
	Await(ctx context.Context, offset int64) error
	Subscribe(p metadata.Publisher)
	Ready() error
}

// Controller takes a request to the active controller.
type Controller interface {
	Handle(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Coordinators take a request to the owner of a shard.
type Coordinators interface {
	Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	HandleAll(ctx context.Context, kind metadata.ShardKind, e *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error)
}

// Cluster is what the parts of an instance share. It is safe for concurrent use.
type Cluster struct {
	// ID is the instance's, and Node has its settings.
	ID           int32
	Node         *configdef.Node
	Metadata     Metadata
	Controller   Controller
	Coordinators Coordinators
	Nodes        func(id int32) (storage.Node, error)
	Tiering      Tiering
	// Usage has the tenants' limits and bills; nil has none.
	Usage  *tenantusage.Meter
	Logger *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Envelope wraps one of the instance's own requests, which has its version set.
func (c *Cluster) Envelope(req kmsg.Request) *commonv1.Envelope {
	return &commonv1.Envelope{
		ApiKey: int32(req.Key()), ApiVersion: int32(req.GetVersion()), Body: req.AppendTo(nil),
		MetadataOffset: c.Metadata.Image().Offset(), Trusted: true,
	}
}

// AskController sends a request, which has its version set, and returns when the instance's image has its effect.
func (c *Cluster) AskController(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	reply, err := c.Controller.Handle(ctx, c.Envelope(req))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return nil, fmt.Errorf("the controller's answer to %s: %w", kmsg.NameForKey(req.Key()), err)
	}
	return resp, c.Metadata.Await(ctx, reply.GetMetadataOffset())
}

// Change asks the controller for changes. It returns the refusal of each, or nil, and an error if their outcome is unknown.
func (c *Cluster) Change(ctx context.Context, changes ...mirror.Change) (refusals []error, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	req := mirror.Request(false, changes...)
	req.Version = req.MaxVersion()
	resp, err := c.AskController(ctx, req)
	if err != nil {
		return nil, err
	}
	return mirror.Refusals(req, resp)
}
