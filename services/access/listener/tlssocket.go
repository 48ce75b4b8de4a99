package listener

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync"

	"chancery.example/chancery.git/services/base/socket"
)

const (
	recordHeaderBytes = 5
	maxRecordBytes    = 16 << 10
	// batchBytes is how much ciphertext is read in one system call.
	batchBytes = 128 << 10
)

// tlsBuffers are shared by all connections; a connection holds them only while it moves data.
type tlsBuffers struct {
	read, plaintext sync.Pool
	ciphertext      socket.GatherBuffers
}

// tlsSocket sits between crypto/tls and the socket. On its own, crypto/tls makes a system call for each 16 KiB record that it
// writes, and reads ahead into a buffer that grows and stays with the connection. This batches both directions in pooled buffers,
// and passes on one record at a time so that the connection's own buffer stays small.
type tlsSocket struct {
	socket.Gatherer
	buffers *tlsBuffers
	// bare is nil if the connection is no socket.
	bare *socket.Conn

	// login is read in place of the socket until the client has authenticated; no pooled buffer is lent before that.
	login *login
	// unread is the ciphertext that has been read from the socket, but not passed to crypto/tls yet. It points into large, which is
	// borrowed from the pool. It points into small before the login has ended, and whenever it is shorter than a record's header.
	unread []byte
	small  [512]byte
	large  *[batchBytes]byte
	// recordLeft is how much of the current record has not been passed on.
	recordLeft int
	// onlyArrived makes Read fail instead of turning to the socket.
	onlyArrived bool
	// failed is the error that readArrived has met. It ends all reading.
	failed error
}

func newTLSSocket(conn net.Conn, buffers *tlsBuffers, login *login) *tlsSocket {
	return &tlsSocket{
		Gatherer: socket.Gatherer{Conn: socket.Direct(conn), Buffers: &buffers.ciphertext},
		buffers:  buffers, bare: socket.Of(conn), login: login,
	}
}

func (s *tlsSocket) Read(p []byte) (int, error) {
	if s.failed != nil {
		return 0, s.failed
	}
	// Within a record any byte will do. A new record needs its whole header, which has the length.
	for len(s.unread) == 0 || (s.recordLeft == 0 && len(s.unread) < recordHeaderBytes) {
		if s.onlyArrived {
			return 0, os.ErrDeadlineExceeded // crypto/tls can go on after a timeout, also in the middle of a record.
		}
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	if s.recordLeft == 0 {
		s.recordLeft = recordHeaderBytes + int(binary.BigEndian.Uint16(s.unread[3:]))
	}
	n := copy(p, s.unread[:min(len(s.unread), s.recordLeft)])
	s.unread = s.unread[n:]
	s.recordLeft -= n
	if len(s.unread) < recordHeaderBytes {
		s.Reclaim()
	}
	return n, nil
}

// Write first releases the slot of a handshake's step, because the write blocks if the client does not read.
func (s *tlsSocket) Write(p []byte) (int, error) {
	if s.login != nil {
		s.login.endStep()
	}
	return s.Gatherer.Write(p)
}

// fill appends to unread, which has less than a header.
func (s *tlsSocket) fill() (err error) {
	var n int
	s.Reclaim()
	switch {
	case s.login != nil:
		n, err = s.login.Read(s.small[len(s.unread):])
	case s.bare != nil:
		n, err = s.bare.ReadLent(s)
	default:
		n, err = s.Conn.Read(s.Lend())
	}
	s.unread = s.unread[:len(s.unread)+n]
	if n > 0 {
		return nil
	}
	return err
}

// Lend implements socket.Lender. It moves unread to the start of a pooled buffer, and returns the rest of that.
func (s *tlsSocket) Lend() []byte {
	s.large, _ = s.buffers.read.Get().(*[batchBytes]byte)
	if s.large == nil {
		s.large = new([batchBytes]byte)
	}
	s.unread = s.large[:copy(s.large[:], s.unread)]
	return s.large[len(s.unread):]
}

// Reclaim implements socket.Lender. It moves unread to the start of small.
func (s *tlsSocket) Reclaim() {
	s.unread = s.small[:copy(s.small[:], s.unread)]
	if s.large != nil {
		s.buffers.read.Put(s.large)
		s.large = nil
	}
}

// readArrived decrypts what has been read from the socket already. crypto/tls returns one record at a time, and clients send each small
// request in its own. An error is kept for the next read: crypto/tls does not repeat that of an unexpected handshake message.
func (s *tlsSocket) readArrived(conn *tls.Conn, p []byte) (total int) {
	s.onlyArrived = true
	defer func() { s.onlyArrived = false }()
	for total < len(p) {
		n, err := conn.Read(p[total:])
		total += n
		if err != nil {
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				s.failed = err
			}
			break
		}
	}
	return total
}

// writeAll encrypts pieces into full records and sends those in batches.
func (s *tlsSocket) writeAll(conn *tls.Conn, pieces net.Buffers) error {
	plaintext, _ := s.buffers.plaintext.Get().(*bufio.Writer)
	if plaintext == nil {
		plaintext = bufio.NewWriterSize(nil, maxRecordBytes)
	}
	defer s.buffers.plaintext.Put(plaintext)
	plaintext.Reset(conn)
	return s.Together(func() error {
		for _, piece := range pieces {
			_, _ = plaintext.Write(piece) // Flush returns the error.
		}
		return plaintext.Flush()
	})
}
