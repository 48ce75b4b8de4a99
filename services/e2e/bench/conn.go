package main

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	clientID       = "bench"
	produceVersion = 9
	// requestHeaderBytes has the key, the version, the correlation id, the client id and an empty tag buffer.
	requestHeaderBytes = 8 + 2 + len(clientID) + 1
	// flexibleResponseHeader is the correlation id and an empty tag buffer.
	flexibleResponseHeader = 5
	correlationBytes       = 4
)

// conn is a connection that speaks frames.
type conn struct {
	net.Conn
	in   *bufio.Reader
	size [4]byte
	buf  []byte
}

func newConn(c net.Conn, bufferBytes int) *conn {
	return &conn{Conn: c, in: bufio.NewReaderSize(c, bufferBytes)}
}

func frame(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, correlation)
}

// readFrame gives the next frame without its length; it is valid until the next call.
func (c *conn) readFrame() ([]byte, error) {
	if _, err := io.ReadFull(c.in, c.size[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(c.size[:]))
	if cap(c.buf) < n {
		c.buf = make([]byte, n)
	}
	_, err := io.ReadFull(c.in, c.buf[:n])
	return c.buf[:n], err
}

// roundTrip sends a frame and reads the next one.
func (c *conn) roundTrip(request []byte) ([]byte, error) {
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	return c.readFrame()
}

// exchange sends a request and decodes its response, whose bytes are valid until the next read.
func (c *conn) exchange(req kmsg.Request, resp kmsg.Response) error {
	f, err := c.roundTrip(frame(req, 0))
	if err != nil {
		return err
	}
	header := correlationBytes
	if resp.SetVersion(req.GetVersion()); resp.IsFlexible() {
		header = flexibleResponseHeader
	}
	return resp.ReadFrom(f[min(header, len(f)):])
}
