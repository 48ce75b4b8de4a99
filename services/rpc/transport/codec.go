package transport

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// Message is a message that encodes and decodes itself using buffers, without copying its payload. The wire format is that of
// the protobuf message it stands for, so either side may use the generated type instead.
type Message interface {
	// MarshalBuffers returns the encoded message and transfers ownership of the buffers: the message must drop its own
	// references, so that releasing it afterwards is harmless. On an error it still owns them.
	MarshalBuffers(pool *Buffers) (mem.BufferSlice, error)
	// UnmarshalBuffers decodes the message. The buffers are freed when it returns; it takes references to what it keeps.
	UnmarshalBuffers(data mem.BufferSlice) error
}

// Encoded is a pre-encoded message, for sending the same one to many receivers. It cannot be received into.
type Encoded []byte

// MarshalBuffers returns the bytes themselves, which must not be modified afterwards.
func (e Encoded) MarshalBuffers(*Buffers) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(e)}, nil
}

// UnmarshalBuffers fails: an Encoded does not know its type.
func (e Encoded) UnmarshalBuffers(mem.BufferSlice) error {
	return fmt.Errorf("cannot receive into %T", e)
}

// NewCodec creates the "proto" codec, which supports Message, and treats every other message as the stock codec does, with
// temporary buffers from pool.
func NewCodec(pool *Buffers) encoding.CodecV2 { return codec{pool: pool} }

type codec struct{ pool *Buffers }

func (codec) Name() string { return "proto" }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case Message:
		return m.MarshalBuffers(c.pool)
	case proto.Message:
		size := proto.Size(m)
		buffer, b := c.pool.Buffer(size)
		if _, err := (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend(b[:0], m); err != nil {
			buffer.Free()
			return nil, err
		}
		return mem.BufferSlice{buffer}, nil
	}
	return nil, fmt.Errorf("cannot marshal %T", v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	switch m := v.(type) {
	case Message:
		return m.UnmarshalBuffers(data)
	case proto.Message:
		b := data.MaterializeToBuffer(c.pool)
		defer b.Free()
		return proto.Unmarshal(b.ReadOnlyData(), m)
	}
	return fmt.Errorf("cannot unmarshal into %T", v)
}
