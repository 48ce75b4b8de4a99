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

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit/ports"
)

// floor is a shape whose processes are this program again.
type floor struct {
	processes int
	// serve runs one of them until ctx ends. It calls ready with the clients' address once it listens itself.
	serve func(ctx context.Context, dir string, firstPort, process int, ready func(address string)) error
}

func floors() map[string]floor {
	return map[string]floor{
		floorShape: {1, serveFloor}, productionFloorShape: {floorGateway + 1, serveProductionFloor}, grpcFloorShape: {2, serveGRPCFloor},
	}
}

// startFloor starts the floor's processes. The last of them is the one that clients talk to.
func (c *deployment) startFloor(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	port, err := ports.FreeRun(floorPorts)
	c.floorNodes = c.nodes
	if err == nil && c.secure {
		err = certificatesIn(c.dir).Issue(certs.Options{})
	}
	if err == nil && c.secure {
		c.tls, err = tlsConfig(certificatesIn(c.dir), "")
	}
	for process := 0; process < floors()[c.name].processes && err == nil; process++ {
		c.bootstrap, err = c.spawnAndWait(ctx, self, "--serve-floor", c.name, "--data", c.dir,
			"--floor-port", fmt.Sprint(port), "--floor-process", fmt.Sprint(process))
	}
	return err
}

// serveFloor is the least that a broker can do for this program's produce requests: read each, append it to a file, and answer. It
// validates, indexes and routes nothing, so its figures are what the machine and the client cost.
func serveFloor(ctx context.Context, dir string, port, _ int, ready func(address string)) error {
	l, err := net.Listen("tcp", hostPort(loopback, port))
	if err != nil {
		return err
	}
	ready(l.Addr().String())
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
	responses := bufio.NewWriter(c)
	records := bufio.NewWriter(log)
	var response []byte
	return in.each(func(request []byte) (err error) {
		if response == nil {
			response, err = floorResponse(request)
			if err != nil {
				return err
			}
		}
		copy(response[4:], request[4:8]) // the correlation id
		// Flush reports the errors.
		_, _ = records.Write(request)
		_, _ = responses.Write(response)
		if in.in.Buffered() >= len(request) {
			return nil
		}
		return errors.Join(records.Flush(), responses.Flush())
	})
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
