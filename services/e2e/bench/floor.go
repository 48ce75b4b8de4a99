package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/ports"
)

func (c *cluster) startFloor(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	switch c.floorNodes = c.nodes; c.name {
	case productionFloorShape:
		return c.startProductionFloor(ctx, self)
	case grpcFloorShape:
		return c.spawnFloor(ctx, self, grpcFloorNode, grpcFloorGateway)
	}
	c.bootstrap, err = c.spawnAndWait(ctx, self, "--serve-floor", c.dir)
	return err
}

// spawnFloor starts the processes from one number to another, the last of which is the gateway.
func (c *cluster) spawnFloor(ctx context.Context, self string, first, last int) error {
	port, err := ports.FreeRun(floorPorts)
	for process := first; process <= last && err == nil; process++ {
		c.bootstrap, err = c.spawnAndWait(ctx, self, "--serve-floor", c.dir, "--floor-port", fmt.Sprint(port), "--floor-process", fmt.Sprint(process))
	}
	return err
}

// announceFloor prints the line that spawnAndWait looks for.
func announceFloor(address string) { fmt.Println("the floor is ready: Kafka on", address) }

// serveFloor is the least that a broker can do for this program's produce requests: read each, append it to a file, and answer. It
// validates, indexes and routes nothing, so its figures are what the machine and the client cost.
func serveFloor(ctx context.Context, dir string) error {
	l, err := net.Listen("tcp", hostPort(loopback, 0))
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	announceFloor(l.Addr().String())
	return acceptAll(ctx, l, func(_ context.Context, c net.Conn) error {
		return serveFloorConn(c, &floorLog{dir: dir, retained: topicPartitions / 2 * retainedBytes / segmentBytes})
	})
}

// acceptAll serves each connection until ctx ends. A connection's context ends with it. Errors of the network are how a load ends, so only
// others are printed.
func acceptAll(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn) error) error {
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		c, err := l.Accept()
		if err != nil {
			return ended(ctx, err)
		}
		go func() {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			context.AfterFunc(ctx, func() { c.Close() })
			err := serve(ctx, c)
			if _, disk := errors.AsType[*os.PathError](err); disk || errors.Is(err, errBadRequest) {
				fmt.Fprintln(os.Stderr, "floor:", err)
			}
		}()
	}
}

func serveFloorConn(c net.Conn, log *floorLog) error {
	defer log.trim(0)
	in := newConn(c, 8<<10)
	responses, records := bufio.NewWriter(c), bufio.NewWriter(log)
	var response []byte
	for {
		request, err := in.readFrame()
		if err == nil && response == nil {
			response, err = floorResponse(request)
		}
		if err != nil {
			return err
		}
		copy(response[4:], request[4:8]) // the correlation id
		// Flush reports the errors.
		_, _ = records.Write(request)
		_, _ = responses.Write(response)
		if in.in.Buffered() >= len(request) {
			continue
		}
		if err := errors.Join(records.Flush(), responses.Flush()); err != nil {
			return err
		}
	}
}

// floorResponse builds the frame that acknowledges a connection's requests, which all have the same shape.
func floorResponse(request []byte) ([]byte, error) {
	req := kmsg.ProduceRequest{Version: produceVersion}
	if len(request) < requestHeaderBytes {
		return nil, io.ErrUnexpectedEOF
	}
	if err := req.ReadFrom(request[requestHeaderBytes:]); err != nil {
		return nil, err
	}
	resp := kmsg.ProduceResponse{Version: produceVersion}
	for _, t := range req.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.NewProduceResponseTopicPartition())
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return responseFrame(&resp), nil
}

func responseFrame(resp kmsg.Response) []byte {
	frame := resp.AppendTo(make([]byte, 4+flexibleResponseHeader))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}
