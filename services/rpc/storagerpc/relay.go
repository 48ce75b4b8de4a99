package storagerpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/rpc/transport"
)

// RelayBytes is a RelayUploadRequest or, without zones, a RelayResolveResponse, with a payload that is not copied. Whoever has it
// last frees the payload.
type RelayBytes struct {
	Zones   []string
	Payload storage.Buffers
}

var _ transport.Message = (*RelayBytes)(nil)

// MarshalBuffers encodes the message and transfers ownership of the payload.
func (r *RelayBytes) MarshalBuffers(*transport.Buffers) (mem.BufferSlice, error) {
	var b []byte
	for _, zone := range r.Zones {
		b = appendString(b, 1, zone)
	}
	payload := r.Payload
	r.Payload = nil
	b = protowire.AppendVarint(protowire.AppendTag(b, payloadField, protowire.BytesType), uint64(payload.Len()))
	return append(mem.BufferSlice{mem.SliceBuffer(b)}, payload...), nil
}

// UnmarshalBuffers decodes the message, whose payload then references the buffers.
func (r *RelayBytes) UnmarshalBuffers(data mem.BufferSlice) error {
	r.Payload.Free()
	*r = RelayBytes{}
	payload, err := decodeFrame(data, payloadField, r)
	if err != nil {
		payload.Free()
		return err
	}
	r.Payload = payload
	return nil
}

func (r *RelayBytes) number(protowire.Number, uint64) {}

func (r *RelayBytes) bytes(field protowire.Number, b []byte) error {
	if field != 1 {
		return nil
	}
	r.Zones = append(r.Zones, "")
	return toString(b, &r.Zones[len(r.Zones)-1])
}

// Split divides the payload among references, in their order, and checks each part. It frees the payload.
func (r *RelayBytes) Split(references []*storage.Reference) ([]storage.Buffers, error) {
	payload := r.Payload
	r.Payload = nil
	defer payload.Free()
	c := cursor{buffers: payload, left: payload.Len()}
	parts := make([]storage.Buffers, 0, len(references))
	for _, reference := range references {
		part := c.references(min(int(reference.Length), c.left))
		parts = append(parts, part)
		if err := reference.Check(part); err != nil {
			for _, part := range parts {
				part.Free()
			}
			return nil, err
		}
	}
	return parts, nil
}

// Relay is the relay of a tiering instance; proto/tiering/v1 describes the calls.
type Relay interface {
	Upload(ctx context.Context, req *RelayBytes) (*tieringv1.RelayUploadResponse, error)
	Load(ctx context.Context, req *tieringv1.RelayLoadRequest) (*tieringv1.RelayLoadResponse, error)
	Resolve(ctx context.Context, req *tieringv1.RelayResolveRequest) (*RelayBytes, error)
}

// RegisterRelay serves a relay on a gRPC server or a local channel.
func RegisterRelay(r grpc.ServiceRegistrar, relay Relay) {
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: tieringv1.Relay_ServiceDesc.ServiceName, HandlerType: (*Relay)(nil), Metadata: tieringv1.Relay_ServiceDesc.Metadata,
		Methods: []grpc.MethodDesc{
			unary("Upload", tieringv1.Relay_Upload_FullMethodName, relay.Upload),
			unary("Load", tieringv1.Relay_Load_FullMethodName, relay.Load),
			unary("Resolve", tieringv1.Relay_Resolve_FullMethodName, relay.Resolve),
		},
	}, relay)
}
