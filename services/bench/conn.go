package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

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
	// correlationAt is where the correlation id is in a request's frame.
	correlationAt = 8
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

// each passes on the connection's frames until that fails or the connection ends.
func (c *conn) each(use func(f []byte) error) error {
	for {
		f, err := c.readFrame()
		if err == nil {
			err = use(f)
		}
		if err != nil {
			return err
		}
	}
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
	resp.SetVersion(req.GetVersion())
	if resp.IsFlexible() {
		header = flexibleResponseHeader
	}
	return resp.ReadFrom(f[min(header, len(f)):])
}

// pipeline is the requests of a connection, which are sent over and over without waiting for their answers.
type pipeline struct {
	frames   [][]byte
	inFlight int
	// gathered writes as many requests at once as there is room for.
	gathered bool
}

// run counts each answer as a request, and passes it on. It ends with the connection.
func (p pipeline) run(ctx context.Context, c *conn, t *tally, use func(answer []byte) error) error {
	sent := make(chan time.Time, p.inFlight)
	go p.send(ctx, c, sent)
	var due uint32
	return c.each(func(f []byte) error {
		if len(f) < correlationBytes || binary.BigEndian.Uint32(f) != due {
			return fmt.Errorf("answer %x where that to request %d was due", f, due)
		}
		due++
		t.request(time.Since(<-sent))
		return use(f)
	})
}

// send leaves a broken connection to the reader.
func (p pipeline) send(ctx context.Context, c *conn, sent chan<- time.Time) {
	out := bufio.NewWriter(c) // A larger frame is not copied.
	for i := 0; ; i++ {
		select {
		case sent <- time.Now():
		case <-ctx.Done():
			return
		}
		f := p.frames[i%len(p.frames)]
		binary.BigEndian.PutUint32(f[correlationAt:], uint32(i))
		_, _ = out.Write(f)
		if !p.gathered || len(sent) == cap(sent) {
			out.Flush()
		}
	}
}
