package main

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"net"
	"sync"
)

const (
	// linkReadBytes is the most that a link reads from its socket at once. It bounds what is gathered, too.
	linkReadBytes  = 256 << 10
	tlsRecordBytes = 16 << 10
)

// link is a TLS connection of the production floor. Frames that are sent share TLS records and writes to the socket at flush, and
// nothing leaves before it.
type link struct {
	*conn
	socket *linkSocket
	plain  *bufio.Writer
}

// linkSocket is below a link's TLS, which by itself makes a system call for each record.
type linkSocket struct {
	net.Conn
	in *bufio.Reader
	// drained is called when all that has arrived is used up, before a read that may wait.
	drained func() error

	// mu guards out, since TLS also writes alerts while it reads.
	mu  sync.Mutex
	out []byte
}

func (s *linkSocket) Read(p []byte) (int, error) {
	if s.in.Buffered() == 0 {
		if err := s.drained(); err != nil {
			return 0, err
		}
	}
	return s.in.Read(p)
}

func (s *linkSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = append(s.out, p...)
	return len(p), nil
}

func (s *linkSocket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.out) == 0 {
		return nil
	}
	_, err := s.Conn.Write(s.out)
	s.out = s.out[:0]
	return err
}

// newLink makes the handshake as a side, which is tls.Client or tls.Server. The caller closes c.
func newLink(c net.Conn, side func(net.Conn, *tls.Config) *tls.Conn, config *tls.Config) (*link, error) {
	socket := &linkSocket{Conn: c, in: bufio.NewReaderSize(c, linkReadBytes)}
	socket.drained = socket.flush
	secure := side(socket, config)
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	return &link{conn: newConn(secure, 4<<10), socket: socket, plain: bufio.NewWriterSize(secure, tlsRecordBytes)}, socket.flush()
}

// whenDrained sets what to do after the frames that arrived together have been read.
func (l *link) whenDrained(flush func() error) { l.socket.drained = flush }

// send adds a frame, given without its length. flush reports its errors.
func (l *link) send(f []byte) {
	_, _ = l.plain.Write(binary.BigEndian.AppendUint32(l.plain.AvailableBuffer(), uint32(len(f))))
	_, _ = l.plain.Write(f)
}

func (l *link) flush() error {
	if err := l.plain.Flush(); err != nil {
		return err
	}
	return l.socket.flush()
}
