package storagerpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/transport"
)

// This file is the wire format of reads from a tiering instance. The generated protobuf code would copy the records, so the response is
// encoded by hand, with the field numbers of ReadResponse in proto/tiering/v1, and the service is registered by hand too.

// TierRead is the answer to a read from the remote tier: the ReadResponse of proto/tiering/v1, with records that are not
// copied. The receiver must release its records.
type TierRead struct {
	// Records are in buffers only.
	Records             storage.Records
	AbortedTransactions []storage.AbortedTransaction
	// EndOffset is the offset after the last record.
	EndOffset int64
	// WithheldBytes is the size of the first batch, if that exceeds the request's MaxFirstBatchBytes. There are no records then.
	WithheldBytes int32
	// Timing is set if the request was timed.
	Timing *commonv1.Timing
}

var _ transport.Message = (*TierRead)(nil)

// Truncate drops the batches from an offset on.
func (r *TierRead) Truncate(end int64) {
	if r.EndOffset <= end {
		return
	}
	data := r.Records.Buffers.Materialize()
	keep := 0
	for it := recordbatch.Iterate(data); it.Next() && it.Header().BaseOffset() < end; {
		keep += it.Header().Size()
	}
	r.Records.Release()
	r.Records = storage.Records{Buffers: mem.BufferSlice{mem.SliceBuffer(data[:keep])}}
	r.EndOffset = end
}

// Field numbers of a ReadResponse.
const (
	recordsField = 1
	timingField  = 5
)

// MarshalBuffers encodes the records after the other fields and transfers ownership of them.
func (r *TierRead) MarshalBuffers(*transport.Buffers) (mem.BufferSlice, error) {
	b := appendNumber(make([]byte, 0, 48+24*len(r.AbortedTransactions)), 3, uint64(r.EndOffset))
	b = appendNumber(b, 6, uint64(r.WithheldBytes))
	for _, a := range r.AbortedTransactions {
		var mark int
		b, mark = openNested(b, 2)
		b = appendNumber(b, 1, uint64(a.ProducerID))
		b = appendNumber(b, 2, uint64(a.FirstOffset))
		b = closeNested(b, mark)
	}
	if r.Timing != nil {
		timing, err := proto.Marshal(r.Timing)
		if err != nil {
			return nil, err
		}
		b = protowire.AppendBytes(protowire.AppendTag(b, timingField, protowire.BytesType), timing)
	}
	records := r.Records.Buffers
	r.Records.Buffers = nil
	if n := records.Len(); n > 0 {
		b = protowire.AppendVarint(protowire.AppendTag(b, recordsField, protowire.BytesType), uint64(n))
	}
	return append(mem.BufferSlice{mem.SliceBuffer(b)}, records...), nil
}

// UnmarshalBuffers decodes a response, whose records then reference the buffers.
func (r *TierRead) UnmarshalBuffers(data mem.BufferSlice) error {
	r.Records.Release()
	*r = TierRead{}
	payload, err := decodeFrame(data, recordsField, r)
	if err != nil {
		payload.Free()
		return err
	}
	r.Records.Buffers = payload
	return nil
}

func (r *TierRead) number(field protowire.Number, v uint64) {
	switch field {
	case 3:
		r.EndOffset = int64(v)
	case 6:
		r.WithheldBytes = int32(v)
	}
}

func (r *TierRead) bytes(field protowire.Number, b []byte) error {
	if field == timingField {
		r.Timing = new(commonv1.Timing)
		return proto.Unmarshal(b, r.Timing)
	}
	if field != 2 {
		return nil
	}
	var a abortedDecoder
	if err := decodeNested(b, &a); err != nil {
		return err
	}
	r.AbortedTransactions = append(r.AbortedTransactions, storage.AbortedTransaction(a))
	return nil
}

// ReadTier reads from the tiering instance at the other end of a connection.
func ReadTier(ctx context.Context, conn transport.Conn, req *tieringv1.ReadRequest) (*TierRead, error) {
	out := &TierRead{}
	reading := flows.Reading(int(req.GetMaxBytes()), func() int { return out.Records.Len() })
	if err := conn.Invoke(ctx, tieringv1.Tiering_Read_FullMethodName, req, out, reading); err != nil {
		out.Records.Release() // they may have arrived before the error
		return nil, err
	}
	return out, nil
}

// Tiering is the service of a tiering instance.
type Tiering interface {
	// Read transfers ownership of the records to the caller.
	Read(ctx context.Context, req *tieringv1.ReadRequest) (*TierRead, error)
	FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error)
	Confirm(ctx context.Context, req *tieringv1.ConfirmRequest) (*tieringv1.ConfirmResponse, error)
	FindEnd(ctx context.Context, req *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error)
}

// RegisterTiering serves a tiering instance on a gRPC server or a local channel.
func RegisterTiering(r grpc.ServiceRegistrar, t Tiering) {
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: tieringv1.Tiering_ServiceDesc.ServiceName, HandlerType: (*Tiering)(nil), Metadata: tieringv1.Tiering_ServiceDesc.Metadata,
		Methods: []grpc.MethodDesc{
			unary("Read", tieringv1.Tiering_Read_FullMethodName, t.Read),
			unary("FindOffset", tieringv1.Tiering_FindOffset_FullMethodName, t.FindOffset),
			unary("Confirm", tieringv1.Tiering_Confirm_FullMethodName, t.Confirm),
			unary("FindEnd", tieringv1.Tiering_FindEnd_FullMethodName, t.FindEnd),
		},
	}, t)
}

// unary describes a method as generated code does.
func unary[Q, A any](name, fullName string, method func(context.Context, *Q) (*A, error)) grpc.MethodDesc {
	return grpc.MethodDesc{MethodName: name, Handler: func(s any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		req := new(Q)
		if err := decode(req); err != nil {
			return nil, err
		}
		handle := func(ctx context.Context, req any) (any, error) { return method(ctx, req.(*Q)) }
		if interceptor == nil {
			return handle(ctx, req)
		}
		return interceptor(ctx, req, &grpc.UnaryServerInfo{Server: s, FullMethod: fullName}, handle)
	}}
}
