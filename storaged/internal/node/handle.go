package node

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Handle implements storage.Node.
func (n *Node) Handle(ctx context.Context, req *storagev1.HandleRequest) (*storagev1.HandleResponse, error) {
	if !n.replicas.Running() {
		return nil, errNotRunning
	}
	env := req.GetEnvelope()
	key := int16(env.GetApiKey())
	version := int16(env.GetApiVersion())
	body := kmsg.RequestForKey(key)
	if body == nil || version < 0 || version > body.MaxVersion() {
		return nil, errcode.UnsupportedVersion.Errorf("a storage node does not answer request %d of version %d", key, version)
	}
	body.SetVersion(version)
	if err := body.ReadFrom(env.GetBody()); err != nil {
		return nil, errcode.InvalidRequest.Wrap(fmt.Errorf("body of request %d: %w", key, err))
	}
	// Applying an image takes as long as opening all of its new partitions, which a transaction on others must not wait for.
	if markers, ok := body.(*kmsg.WriteTxnMarkersRequest); !ok || !n.takesMarkers(markers) {
		n.await(ctx, env.GetMetadataOffset(), defaultTimeout)
	}
	var resp kmsg.Response
	room := &api.Room{LimitBytes: env.GetRoomBytes()}
	switch r := body.(type) {
	case *kmsg.DescribeLogDirsRequest:
		resp = n.describeLogDirs(r)
	case *kmsg.AlterReplicaLogDirsRequest:
		resp = n.alterReplicaLogDirs(r)
	case *kmsg.DescribeProducersRequest:
		resp = n.describeProducers(r, room)
	case *kmsg.WriteTxnMarkersRequest:
		resp = n.writeTxnMarkers(ctx, r)
	case *kmsg.DescribeConfigsRequest:
		resp = n.describeConfigs(r)
	case *kmsg.IncrementalAlterConfigsRequest:
		resp = n.alterLoggers(r)
	default:
		return nil, errcode.UnsupportedVersion.Errorf("a storage node does not answer request %d", key)
	}
	resp.SetVersion(version)
	encoded, needed, err := room.Encode(resp)
	if err != nil {
		return nil, err
	}
	return &storagev1.HandleResponse{Reply: &commonv1.EnvelopeReply{Body: encoded, NeededRoomBytes: needed}}, nil
}
