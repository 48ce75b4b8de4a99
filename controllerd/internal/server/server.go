// Package server implements a controller's gRPC service.
//
// It owns the way from a request's bytes to a decision and back to bytes, and the descriptions that rest on more than the
// image. It must never decide anything about the cluster.
package server

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"

	"chancery.example/chancery.git/controllerd/internal/controller"
	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/rules"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/transport"
)

// Server implements the Controller service.
type Server struct {
	controllerv1.UnimplementedControllerServer
	Controller *controller.Controller
	Feed       *feed.Feed
	Acks       *feed.Acks
	Follow     *feed.Server
	Log        metalog.Log
	// ExternalLog is set if the log is in an external etcd.
	ExternalLog bool
	Balancing   *Balancing
	Clocks      clustertime.Tally
	// Host is the name of this machine.
	Host string

	joiners   joiners
	allocator allocator
	admission admission
	creations creations
	// changing is held by a change of the voters.
	changing sync.Mutex
	census   tenantusage.Census
	pauses   reportrpc.PauseWatch
	// heard is when a heartbeat last came straight from a member.
	heard atomic.Pointer[time.Time]
}

// Handle answers a request in Kafka's format.
func (s *Server) Handle(ctx context.Context, envelope *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	ctx, watch := stopwatch.StartIf(ctx, envelope.GetTimed())
	out, err := s.dispatch(ctx, envelope)
	if out != nil {
		out.Timing = watch.Stop("respond", s.Controller.ID)
	}
	return out, err
}

func (s *Server) dispatch(ctx context.Context, envelope *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	req, err := api.Decode(envelope.GetApiKey(), envelope.GetApiVersion(), envelope.GetBody())
	if err != nil {
		return nil, err
	}
	if err := rules.CheckWidth(req); err != nil {
		return reply(envelope, api.ErrorResponse(req, err), 0)
	}
	switch r := req.(type) {
	case *kmsg.DescribeQuorumRequest:
		return s.describe(ctx, envelope, func(state feed.State) kmsg.Response { return s.describeQuorum(ctx, r, state) })
	case *kmsg.IncrementalAlterConfigsRequest:
		if isGatewaysOwn(envelope) && metadata.OwnChange(r) == metadata.ResourceBalancer {
			return s.changeBalancer(ctx, envelope, r)
		}
	case *kmsg.DescribeClusterRequest:
		if isGatewaysOwn(envelope) && report.Field(&r.UnknownTags) != nil {
			return s.answerReport(ctx, envelope, r)
		}
		return s.describe(ctx, envelope, func(state feed.State) kmsg.Response { return DescribeCluster(r, state) })
	case *kmsg.ElectLeadersRequest:
		if r.ElectionType == rules.ElectionTypePreferred {
			return s.electPreferred(ctx, envelope, r)
		}
	case *kmsg.AlterClientQuotasRequest:
		return s.alterClientQuotas(ctx, envelope, r)
	case *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest, *kmsg.UpdateRaftVoterRequest:
		return s.changeVoters(ctx, r)
	case *kmsg.UnregisterControllerRequest:
		if err := s.mustBeActive(ctx); err != nil {
			return nil, err
		}
		if err := s.mayUnregister(ctx, r.ControllerID); err != nil {
			return reply(envelope, api.ErrorResponse(req, err), 0)
		}
	case *kmsg.BrokerHeartbeatRequest:
		s.noteHeartbeat(ctx)
	}
	return s.metered(ctx, envelope, req, func(m *rules.Manager) (rules.Decision, error) {
		if h, ok := req.(*kmsg.BrokerHeartbeatRequest); ok && h.WantShutdown {
			s.noteApplied(m)
		}
		d, ok := m.Handle(req, callerOf(envelope))
		if !ok {
			return d, errcode.UnsupportedVersion.Errorf("a controller does not answer %s", kmsg.NameForKey(req.Key()))
		}
		return d, nil
	})
}

// noteApplied passes the storage nodes' offsets to the manager: their streams report them sooner than their heartbeats.
func (s *Server) noteApplied(m *rules.Manager) {
	for who, ack := range s.Acks.All() {
		if who.Kind == controllerv1.ServiceKind_SERVICE_KIND_STORAGE {
			m.Sessions().Applied(metadata.StorageNode(who.ID), ack.Epoch, ack.Offset)
		}
	}
}

func reply(e *commonv1.Envelope, response any, offset int64) (*commonv1.EnvelopeReply, error) {
	r, ok := response.(kmsg.Response)
	if !ok {
		return nil, errcode.UnknownServerError.Wrap(fmt.Errorf("no response but %T", response))
	}
	body, needed, err := (&api.Room{LimitBytes: e.GetRoomBytes()}).Encode(r)
	if err != nil {
		return nil, err
	}
	return &commonv1.EnvelopeReply{Body: body, NeededRoomBytes: needed, MetadataOffset: max(offset, 0)}, nil
}

// maxWait is how long a request waits for new partitions. creates is false for a kind of request that makes none.
func maxWait(req kmsg.Request) (_ time.Duration, creates bool) {
	var ms int32
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		ms = r.TimeoutMillis
	case *kmsg.CreatePartitionsRequest:
		ms = r.TimeoutMillis
	default:
		return 0, false
	}
	return time.Duration(max(ms, 0)) * time.Millisecond, true
}

// describe answers from what is durable, in the active controller only.
func (s *Server) describe(ctx context.Context, e *commonv1.Envelope, response func(feed.State) kmsg.Response) (*commonv1.EnvelopeReply, error) {
	if err := s.mustBeActive(ctx); err != nil {
		return nil, err
	}
	return reply(e, response(s.Feed.State()), 0)
}

// RegisterService makes a gateway, coordinator or tiering instance a member.
func (s *Server) RegisterService(ctx context.Context, req *controllerv1.RegisterServiceRequest) (*controllerv1.RegisterServiceResponse, error) {
	return call[controllerv1.RegisterServiceResponse](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return m.RegisterService(req) })
}

// ServiceHeartbeat keeps a member alive.
func (s *Server) ServiceHeartbeat(ctx context.Context, req *controllerv1.ServiceHeartbeatRequest) (*controllerv1.ServiceHeartbeatResponse, error) {
	s.noteHeartbeat(ctx)
	kind := metadata.ServiceKind(req.GetKind())
	id := req.GetId()
	var connection any
	if !controllerclient.Forwarded(ctx) { // A standby's connection says nothing about the member.
		connection = transport.OnDisconnect(ctx, fmt.Sprintf("%d-%d", kind, id), func(connection any) {
			go s.disconnected(context.WithoutCancel(ctx), kind, id, connection)
		})
	}
	return call[controllerv1.ServiceHeartbeatResponse](ctx, s, func(m *rules.Manager) (rules.Decision, error) {
		d, err := m.ServiceHeartbeat(req)
		if err == nil {
			m.Sessions().Connected(metadata.Member{Kind: kind, ID: id}, connection)
		}
		return d, err
	})
}

// ReportLinks notes which members a member cannot reach.
func (s *Server) ReportLinks(ctx context.Context, req *controllerv1.ReportLinksRequest) (*controllerv1.ReportLinksResponse, error) {
	return call[controllerv1.ReportLinksResponse](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return m.ReportLinks(req), nil })
}

// DeclareSettings stores what a member's file says.
func (s *Server) DeclareSettings(ctx context.Context, req *controllerv1.DeclareSettingsRequest) (*controllerv1.DeclareSettingsResponse, error) {
	return call[controllerv1.DeclareSettingsResponse](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return m.DeclareSettings(req) })
}

// disconnectedTimeout bounds the wait for the event loop after a disconnect.
const disconnectedTimeout = time.Second

// disconnected reports a member's closed connection to the manager. A standby ignores it.
func (s *Server) disconnected(ctx context.Context, kind metadata.ServiceKind, id int32, connection any) {
	s.allocator.disconnected(kind, id)
	ctx, cancel := context.WithTimeout(ctx, disconnectedTimeout)
	defer cancel()
	_, _ = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) {
		m.Sessions().Disconnected(metadata.Member{Kind: kind, ID: id}, connection, time.Now())
		return rules.Decision{}, nil
	})
}

func call[R any](ctx context.Context, s *Server, decide func(*rules.Manager) (rules.Decision, error)) (*R, error) {
	answer, err := s.Controller.Do(ctx, 0, decide)
	if err != nil {
		return nil, err
	}
	if refusal, ok := answer.Reply.(error); ok { // It comes with records.
		return nil, refusal
	}
	r, ok := answer.Reply.(*R)
	if !ok {
		return nil, errcode.UnknownServerError.Wrap(fmt.Errorf("no response but %T", answer.Reply))
	}
	return r, nil
}

// FollowMetadata streams the metadata log.
func (s *Server) FollowMetadata(stream grpc.BidiStreamingServer[controllerv1.FollowMetadataRequest, controllerv1.FollowMetadataResponse]) error {
	return s.Follow.Serve(stream)
}

// Backup seals the metadata, unless the caller has it.
func (s *Server) Backup(ctx context.Context, req *controllerv1.BackupRequest) (*controllerv1.BackupResponse, error) {
	image, err := call[metadata.Image](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return rules.Decision{Reply: m.Image()}, nil })
	if err != nil {
		return nil, err
	}
	resp := &controllerv1.BackupResponse{Offset: image.Offset()}
	if image.Offset() > req.GetKnownOffset() {
		keys, err := backup.ReadKeys(configdef.RecoveryPointsKeyFile.Of(s.Controller.Control.Node))
		if err == nil {
			keys, err = keys.SealingWith(clustersettings.PointKey(image))
		}
		if err != nil {
			return nil, errcode.InvalidConfig.Errorf("controller %d: %v", s.Controller.ID, err)
		}
		resp.Sealed = keys.Seal(backup.Of(image, s.Controller.Clock.Now()))
	}
	return resp, nil
}

// RaiseEpochs completes a restore from a backup.
func (s *Server) RaiseEpochs(ctx context.Context, _ *controllerv1.RaiseEpochsRequest) (*controllerv1.RaiseEpochsResponse, error) {
	return call[controllerv1.RaiseEpochsResponse](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return m.RaiseEpochs(), nil })
}
