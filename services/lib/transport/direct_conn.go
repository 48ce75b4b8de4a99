package transport

import (
	"bufio"
	"encoding/binary"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"chancery.example/chancery.git/services/lib/socket"
)

// A direct stream is a gRPC stream whose messages travel on a connection of their own, without HTTP/2 framing:
//
//  1. The client connects to the gRPC port, with the same TLS, and sends directPreface.
//  2. The server answers directAccepted and a random token. Any other answer, as from an older release or an HTTP/2 proxy, leaves
//     the messages in the gRPC stream.
//  3. The client opens the gRPC stream with the token in its metadata. That stream provides authorization, keepalive, cancellation
//     and the final status.
//  4. Each message is a big-endian uint32 size and the bytes that gRPC would send. The size endOfMessages ends a direction.
const (
	// directPreface has the length of HTTP/2's, so that a server that does not know it refuses it at once.
	directPreface    = "CHANCERY DIRECT STREAM 1"
	directAccepted   = '+'
	directTokenKey   = "chancery-direct-bin"
	directTokenBytes = 16
	endOfMessages    = math.MaxUint32

	// directLinger is how long one of a stream's two connections may outlive the other.
	directLinger = time.Second
	// directBufferBytes is the size of a TLS record. Larger messages bypass the buffers.
	directBufferBytes = 16 << 10
)

// directConn carries the messages of a direct stream, on either side.
type directConn struct {
	// raw is closed instead of the TLS connection on it, whose Close may block.
	raw      io.Closer
	codec    codec
	maxBytes int

	receiving sync.Mutex
	in        *bufio.Reader
	inSize    [4]byte
	// received is why no more messages can be received.
	received error

	sending sync.Mutex
	write   func(pieces [][]byte) error
	pieces  [][]byte
	outSize [4]byte
	// sent is why no more messages can be sent.
	sent error
}

// newDirectConn wraps conn, which is raw or TLS on it. bare is the socket of an unencrypted connection, or nil.
func newDirectConn(conn, raw net.Conn, bare *socket.Conn, o Options) *directConn {
	c := &directConn{raw: raw, codec: codec{o.Pool}, maxBytes: o.maxMessageBytes()}
	if bare != nil {
		c.in, c.write = bufio.NewReaderSize(bare, directBufferBytes), bare.WriteAll
		return c
	}
	out := bufio.NewWriterSize(conn, directBufferBytes)
	c.in = bufio.NewReaderSize(conn, directBufferBytes)
	c.write = func(pieces [][]byte) error {
		for _, p := range pieces {
			_, _ = out.Write(p) // Flush reports the error.
		}
		return out.Flush()
	}
	return c
}

func (c *directConn) close() { _ = c.raw.Close() }

func connectionLost(err error) error {
	return status.Errorf(codes.Unavailable, "the stream's direct connection was lost: %v", err)
}

func (c *directConn) tooLarge(size int64) error {
	return status.Errorf(codes.ResourceExhausted, "a message of %d bytes exceeds the limit of %d", size, c.maxBytes)
}

func (c *directConn) send(m any) error {
	data, err := c.codec.Marshal(m)
	if err != nil {
		return status.Errorf(codes.Internal, "encode a message: %v", err)
	}
	defer data.Free()
	size := data.Len()
	if size > c.maxBytes {
		return c.tooLarge(int64(size))
	}
	return c.sendFrame(uint32(size), data)
}

// closeSend tells the peer that it has received every message.
func (c *directConn) closeSend() { _ = c.sendFrame(endOfMessages, nil) }

func (c *directConn) sendFrame(size uint32, data mem.BufferSlice) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	if c.sent != nil {
		return c.sent
	}
	c.pieces = append(c.pieces[:0], binary.BigEndian.AppendUint32(c.outSize[:0], size))
	for _, b := range data {
		c.pieces = append(c.pieces, b.ReadOnlyData())
	}
	if err := c.write(c.pieces); err != nil {
		c.sent = connectionLost(err)
	} else if size == endOfMessages {
		c.sent = status.Error(codes.Internal, "the stream is closed for sending")
	}
	clear(c.pieces)
	return c.sent
}

// receive reads the next message. It returns io.EOF only if the peer has called closeSend.
func (c *directConn) receive(m any) error {
	c.receiving.Lock()
	defer c.receiving.Unlock()
	if c.received == nil {
		c.received = c.receiveFrame(m)
	}
	return c.received
}

func (c *directConn) receiveFrame(m any) error {
	if _, err := io.ReadFull(c.in, c.inSize[:]); err != nil {
		return connectionLost(err)
	}
	size := int64(binary.BigEndian.Uint32(c.inSize[:]))
	if size == endOfMessages {
		return io.EOF
	}
	if size > int64(c.maxBytes) {
		return c.tooLarge(size)
	}
	buffer, b := c.codec.pool.Buffer(int(size))
	defer buffer.Free()
	if _, err := io.ReadFull(c.in, b); err != nil {
		return connectionLost(err)
	}
	if err := c.codec.Unmarshal(mem.BufferSlice{buffer}, m); err != nil {
		return status.Errorf(codes.Internal, "decode a message: %v", err)
	}
	return nil
}

// finish ends the server's side. It lets the client close first, because closing a socket with unread input discards its output.
func (c *directConn) finish() {
	defer c.close()
	defer time.AfterFunc(directLinger, c.close).Stop()
	c.closeSend()
	c.receiving.Lock()
	defer c.receiving.Unlock()
	c.received = status.Error(codes.Canceled, "the stream has ended")
	_, _ = io.Copy(io.Discard, c.in)
}
