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
)

func (c *cluster) startFloor(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c.floorNodes = c.nodes
	c.bootstrap, err = c.spawnAndWait(ctx, self, "--serve-floor", c.dir)
	return err
}

// serveFloor is the least that a broker can do for this program's produce requests: read each, append it to a file, and answer. It
// validates, indexes and routes nothing, so its figures are what the machine and the client cost.
func serveFloor(ctx context.Context, dir string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { l.Close() })
	fmt.Println("the floor is ready: Kafka on", l.Addr())
	for {
		c, err := l.Accept()
		if err != nil {
			return ended(ctx, err)
		}
		go func() {
			defer c.Close()
			var disk *os.PathError
			if err := serveFloorConn(c, &floorLog{dir: dir, retained: topicPartitions / 2 * retainedBytes / segmentBytes}); errors.As(err, &disk) {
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
	const headerBytes = 8 + 2 + len(clientID) + 1
	req := kmsg.ProduceRequest{Version: produceVersion}
	if len(request) < headerBytes {
		return nil, io.ErrUnexpectedEOF
	}
	if err := req.ReadFrom(request[headerBytes:]); err != nil {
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
	frame := resp.AppendTo(make([]byte, 4+flexibleResponseHeader))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame, nil
}

// floorLog appends to segment files, and retains as many closed ones as its part of a bounded topic.
type floorLog struct {
	dir       string
	segments  []*os.File
	retained  int
	roomBytes int
}

func (l *floorLog) Write(p []byte) (int, error) {
	if l.roomBytes < len(p) {
		f, err := os.CreateTemp(l.dir, "segment")
		if err != nil {
			return 0, err
		}
		l.trim(l.retained)
		l.segments, l.roomBytes = append(l.segments, f), segmentBytes
	}
	l.roomBytes -= len(p)
	return l.segments[len(l.segments)-1].Write(p)
}

func (l *floorLog) trim(keep int) {
	for ; len(l.segments) > keep; l.segments = l.segments[1:] {
		l.segments[0].Close()
		os.Remove(l.segments[0].Name())
	}
}
