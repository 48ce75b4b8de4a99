package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/rpc/transport"
)

// The gRPC floor is the least that a gateway and a node can do for this program's fetches. The node reads a prepared response from a file
// and sends it on a stream, and the gateway writes it to the client. Neither looks at the request or at the records.

const (
	grpcFloorWindowBytes, grpcFloorBufferBytes = 16 << 20, 120 << 10
	// grpcFloorResponses fill a file of the size of a bounded topic, so that both miss the processor's caches alike.
	grpcFloorResponses = topicPartitions * retainedBytes / (4 << 20)
)

// buffersCodec passes a *mem.BufferSlice through without copying it.
type buffersCodec struct{}

func (buffersCodec) Name() string { return "buffers" }

func (buffersCodec) Marshal(v any) (mem.BufferSlice, error) {
	buffers, _ := v.(*mem.BufferSlice)
	return *buffers, nil
}

func (buffersCodec) Unmarshal(data mem.BufferSlice, v any) error {
	buffers, _ := v.(*mem.BufferSlice)
	data.Ref()
	*buffers = data
	return nil
}

func serveGRPCFloor(ctx context.Context, dir string, firstPort, process int, ready func(address string)) error {
	node := hostPort(loopback, firstPort)
	address := hostPort(loopback, firstPort+process)
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	if process == 0 {
		return serveResponses(ctx, l, filepath.Join(dir, "responses"), ready)
	}
	link, err := grpc.NewClient(node, grpc.WithTransportCredentials(insecure.NewCredentials()), experimental.WithBufferPool(transport.NewBuffers()),
		grpc.WithStaticStreamWindowSize(grpcFloorWindowBytes), grpc.WithStaticConnWindowSize(grpcFloorWindowBytes),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(buffersCodec{}), grpc.MaxCallRecvMsgSize(grpcFloorWindowBytes)))
	if err != nil {
		return err
	}
	ready(address)
	return acceptAll(ctx, l, func(ctx context.Context, c net.Conn) error {
		stream, err := link.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/floor/Fetch")
		if err != nil {
			return err
		}
		return newConn(c, 8<<10).each(func([]byte) error {
			var response mem.BufferSlice
			err := errors.Join(stream.SendMsg(&mem.BufferSlice{}), stream.RecvMsg(&response))
			parts := make(net.Buffers, len(response))
			for i, b := range response {
				parts[i] = b.ReadOnlyData()
			}
			_, _ = parts.WriteTo(c) // The next read has the error.
			response.Free()
			return err
		})
	})
}

func serveResponses(ctx context.Context, l net.Listener, path string, ready func(address string)) error {
	part := kmsg.FetchResponseTopicPartition{RecordBatches: bytes.Repeat(buildBatch(64<<10, 1<<10), 16)}
	topic := kmsg.FetchResponseTopic{Partitions: []kmsg.FetchResponseTopicPartition{part, part, part, part}}
	response := responseFrame(&kmsg.FetchResponse{Version: 12, Topics: []kmsg.FetchResponseTopic{topic}})
	file, err := os.Create(path)
	for i := 0; i < grpcFloorResponses && err == nil; i++ {
		_, err = file.Write(response)
	}
	if err != nil {
		return err
	}
	pool := transport.NewBuffers()
	server := grpc.NewServer(grpc.ForceServerCodecV2(buffersCodec{}), grpc.WriteBufferSize(grpcFloorBufferBytes),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) (err error) {
			for i := 0; err == nil; i++ {
				err = stream.RecvMsg(new(mem.BufferSlice))
				if err == nil {
					b := pool.Get(len(response))
					_, err = file.ReadAt(*b, int64(i%grpcFloorResponses*len(response)))
					err = errors.Join(err, stream.SendMsg(&mem.BufferSlice{mem.NewBuffer(b, pool)}))
				}
			}
			return err
		}))
	context.AfterFunc(ctx, server.Stop)
	ready(l.Addr().String())
	return server.Serve(l)
}
