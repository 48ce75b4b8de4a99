// Package handler answers the requests of Kafka's protocol that coordinators serve: it turns them into commands for the
// shards, and the shards' answers into responses.
//
// It owns the messages, version by version, and what is checked before a shard is asked: names and ids of topics against
// the metadata, and bounds from the configuration. It must never hold state of groups.
package handler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/transactionclient"
)

// AllShards is the shard of a request that is for every shard of the instance.
const AllShards int32 = -1

// Shards executes commands on the group shards of this instance.
type Shards interface {
	// Do executes a command on a shard, once the instance's metadata is at the offset. It fails as statemachine.Shard.Do
	// does.
	Do(ctx context.Context, shard int32, metadataOffset int64, command group.Command) (group.Reply, error)
	// DoEach is Do for commands that follow one another, with an answer or an error for each.
	DoEach(ctx context.Context, shard int32, metadataOffset int64, commands []group.Command) ([]group.Reply, []error)
	// DoAll executes a command on all local shards and returns their replies. Shards that stop in between are omitted.
	DoAll(ctx context.Context, metadataOffset int64, command group.Command) ([]group.Reply, error)
}

// Images is the metadata that topics are looked up in.
type Images interface {
	Image() metadata.Reader
	Await(ctx context.Context, offset int64) error
}

// Bounds are what members may ask for.
type Bounds struct {
	// MinSessionTimeout and MaxSessionTimeout bound what a member of a classic group may ask for.
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// ConsumerProtocol and StreamsProtocol enable those types of groups.
	ConsumerProtocol, StreamsProtocol bool
	// Assignors are those that members of consumer groups may ask for.
	Assignors []string
}

// Config is the bounds that are checked before a shard is asked, and who else is asked.
type Config struct {
	// Bounds returns those in force.
	Bounds func() *Bounds
	// ShareState sends a request to the share coordinators and returns the results in the order of the entries.
	ShareState func(ctx context.Context, key kmsg.Key, group string, entries []sharestate.Entry) []sharestate.Entry
	// EndOffsets returns a result for each of some partitions of an image.
	EndOffsets func(ctx context.Context, image metadata.Reader, partitions []kafka.TopicIDPartition) map[kafka.TopicIDPartition]EndOffset
	// AskTransaction asks the coordinators of transactions whether groups are in them; VerifyTransactions is
	// transaction.partition.verification.enable.
	AskTransaction     func(q *transactionclient.Question)
	VerifyTransactions func(image metadata.Reader) bool
}

// Handler answers requests. It is safe for concurrent use.
type Handler struct {
	config Config
	shards Shards
	images Images
	apis   map[kmsg.Key]handleFunc
	scans  *ratelimit.Slots
}

// handleFunc answers one API. Its versions come from package api.
type handleFunc func(ctx context.Context, c call, req kmsg.Request) (kmsg.Response, error)

// call is a request without its body.
type call struct {
	shard    int32
	envelope *commonv1.Envelope
	// reply collects what goes back beside the response.
	reply *commonv1.EnvelopeReply
	// room bounds the response.
	room *api.Room
}

// fromMirroring reports whether the request is a service's own. Of those, only the mirroring service's are about offsets.
func (c call) fromMirroring() bool { return c.envelope.GetTrusted() && c.envelope.GetPrincipal() == "" }

// checkLinksDeletion refuses the mirroring service's deletion of groups or offsets unless their tenant is copied. A request that a failover
// has overtaken would otherwise delete what the tenant has committed here since.
func (h *Handler) checkLinksDeletion(c call, groups ...string) error {
	for _, id := range groups {
		if c.fromMirroring() && !h.images.Image().Mirrors().Tenant(tenant.PrefixOf(id)).IsCopied() {
			return errcode.PolicyViolation.Errorf("Group %s belongs to no tenant that a link copies.", id)
		}
	}
	return nil
}

// New creates a handler.
func New(config Config, shards Shards, images Images) *Handler {
	h := &Handler{config: config, shards: shards, images: images, scans: ratelimit.NewSlots(maxScans, maxScansPerOwner)}
	h.apis = map[kmsg.Key]handleFunc{
		kmsg.OffsetCommit:   typed(h.offsetCommit),
		kmsg.OffsetFetch:    typed(h.offsetFetch),
		kmsg.JoinGroup:      typed(h.joinGroup),
		kmsg.Heartbeat:      typed(h.heartbeat),
		kmsg.LeaveGroup:     typed(h.leaveGroup),
		kmsg.SyncGroup:      typed(h.syncGroup),
		kmsg.DescribeGroups: typed(h.describeGroups),
		kmsg.ListGroups:     typed(h.listGroups),
		kmsg.DeleteGroups:   typed(h.deleteGroups),
		kmsg.OffsetDelete:   typed(h.offsetDelete),

		kmsg.TxnOffsetCommit: typed(h.txnOffsetCommit),
		kmsg.WriteTxnMarkers: typed(h.writeTxnMarkers),

		kmsg.ConsumerGroupHeartbeat: modern(h, grouprecord.ConsumerGroup, h.consumerGroupHeartbeat),
		kmsg.ConsumerGroupDescribe:  modern(h, grouprecord.ConsumerGroup, h.consumerGroupDescribe),

		kmsg.ShareGroupHeartbeat:       modern(h, grouprecord.ShareGroup, h.shareGroupHeartbeat),
		kmsg.ShareGroupDescribe:        modern(h, grouprecord.ShareGroup, h.shareGroupDescribe),
		kmsg.DescribeShareGroupOffsets: modern(h, grouprecord.ShareGroup, h.describeShareGroupOffsets),
		kmsg.AlterShareGroupOffsets:    modern(h, grouprecord.ShareGroup, h.alterShareGroupOffsets),
		kmsg.DeleteShareGroupOffsets:   modern(h, grouprecord.ShareGroup, h.deleteShareGroupOffsets),

		kmsg.StreamsGroupHeartbeat:                 modern(h, grouprecord.StreamsGroup, h.streamsGroupHeartbeat),
		kmsg.StreamsGroupDescribe:                  modern(h, grouprecord.StreamsGroup, h.streamsGroupDescribe),
		kmsg.StreamsGroupTopologyDescriptionUpdate: modern(h, grouprecord.StreamsGroup, h.updateTopologyDescription),
	}
	return h
}

// typed adapts a function for one request type to a table row.
func typed[R kmsg.Request](f func(ctx context.Context, c call, req R) (kmsg.Response, error)) handleFunc {
	return func(ctx context.Context, c call, req kmsg.Request) (kmsg.Response, error) {
		own, ok := req.(R)
		if !ok {
			return nil, errcode.InvalidRequest.Wrap(fmt.Errorf("unexpected request type %T", req))
		}
		return f(ctx, c, own)
	}
}

// Handle answers a request. An error means that there is no response: the shard is not ours and nothing was executed, the
// context is done, or the API is not served here.
func (h *Handler) Handle(ctx context.Context, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	key := kmsg.Key(e.GetApiKey())
	version := int16(e.GetApiVersion())
	handle, ok := h.apis[key]
	if !ok || !api.Lookup(key).Serves(version) {
		return nil, errcode.UnsupportedVersion.Wrap(fmt.Errorf("%s v%d is not served by coordinators", key.Name(), version))
	}
	req := kmsg.RequestForKey(int16(key))
	if err := read(req, version, e.GetBody()); err != nil {
		return nil, err
	}
	endTurn, err := h.awaitTurn(ctx, e, req)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	reply := &commonv1.EnvelopeReply{}
	room := &api.Room{LimitBytes: e.GetRoomBytes()}
	resp, err := handle(ctx, call{shard: shard, envelope: e, reply: reply, room: room}, req)
	if err != nil {
		return nil, err
	}
	resp.SetVersion(version)
	reply.Body, reply.NeededRoomBytes, err = room.Encode(resp)
	return reply, err
}

// read decodes a request.
func read(req kmsg.Request, version int16, body []byte) error {
	req.SetVersion(version)
	if err := req.ReadFrom(body); err != nil {
		return errcode.InvalidRequest.Wrap(fmt.Errorf("%s v%d: %w", kmsg.NameForKey(req.Key()), version, err))
	}
	return nil
}

// do executes a command on the call's shard. The error is one to return to the caller without a response; the code is one
// for the response.
func do[A any](ctx context.Context, h *Handler, c call, command group.Command) (A, errcode.Code, error) {
	reply, err := decide[A](ctx, h, c, command)
	if err != nil && elsewhere(ctx, err) {
		return reply, errcode.None, err
	}
	return reply, errcode.Of(err), nil
}

// elsewhere reports whether an error means that the caller has gone, or should ask the instance that has the shard now.
func elsewhere(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, statemachine.ErrNotDecided) && errcode.Of(err) == errcode.NotCoordinator
}

// imageKnowing returns the current image if that is satisfactory, and otherwise waits for the sender's. Nothing may be reported
// as unknown just because this instance lags.
func (h *Handler) imageKnowing(ctx context.Context, c call, satisfied func(metadata.Reader) bool) (metadata.Reader, error) {
	image := h.images.Image()
	if satisfied(image) || image.Offset() >= c.envelope.GetMetadataOffset() {
		return image, nil
	}
	if err := h.images.Await(ctx, c.envelope.GetMetadataOffset()); err != nil {
		return nil, err
	}
	return h.images.Image(), nil
}

// refused answers a request whose command has failed, unless the caller must ask elsewhere.
func refused(ctx context.Context, req kmsg.Request, err error) (kmsg.Response, error) {
	if elsewhere(ctx, err) {
		return nil, err
	}
	return api.ErrorResponse(req, errcode.Of(err).Err()), nil
}
