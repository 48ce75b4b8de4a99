package listener

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"sync"
)

const (
	recordHeaderBytes = 5
	maxRecordBytes    = 16 << 10
	// batchBytes is how much ciphertext moves in one system call.
	batchBytes = 128 << 10
)

// tlsBuffers are shared by all connections; a connection holds them only while it moves data.
type tlsBuffers struct{ read, write sync.Pool }

type writeBuffers struct{ plaintext, ciphertext *bufio.Writer }

// tlsSocket sits between crypto/tls and the socket. On its own, crypto/tls makes a system call for each 16 KiB record that it
// writes, and reads ahead into a buffer that grows and stays with the connection. This batches both directions in pooled buffers,
// and passes on one record at a time so that the connection's own buffer stays small.
type tlsSocket struct {
	net.Conn
	buffers *tlsBuffers

	// login is read in place of the socket until the client has authenticated; no pooled buffer is lent before that.
	login io.Reader
	// unread is part of small, with which an idle connection waits, or of large.
	unread []byte
	small  [512]byte
	large  *[batchBytes]byte
	// recordLeft is how much of the current record has not been passed on.
	recordLeft int

	// mu guards batch, because the reading goroutine writes too: alerts and key updates.
	mu    sync.Mutex
	batch *bufio.Writer
}

func (s *tlsSocket) Read(p []byte) (int, error) {
	for len(s.unread) == 0 || s.recordLeft == 0 && len(s.unread) < recordHeaderBytes {
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	if s.recordLeft == 0 {
		s.recordLeft = recordHeaderBytes + int(binary.BigEndian.Uint16(s.unread[3:]))
	}
	n := copy(p, s.unread[:min(len(s.unread), s.recordLeft)])
	s.unread, s.recordLeft = s.unread[n:], s.recordLeft-n
	if len(s.unread) < recordHeaderBytes && s.large != nil {
		s.unread = s.small[:copy(s.small[:], s.unread)]
		s.buffers.read.Put(s.large)
		s.large = nil
	}
	return n, nil
}

func (s *tlsSocket) fill() error {
	from, to := io.Reader(s.Conn), s.small[:]
	if s.login != nil {
		from = s.login
	} else if s.recordLeft > 0 {
		if s.large, _ = s.buffers.read.Get().(*[batchBytes]byte); s.large == nil {
			s.large = new([batchBytes]byte)
		}
		to = s.large[:]
	}
	kept := copy(to, s.unread)
	n, err := from.Read(to[kept:])
	if s.unread = to[:kept+n]; n > 0 {
		return nil
	}
	return err
}

func (s *tlsSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.batch != nil {
		return s.batch.Write(p)
	}
	return s.Conn.Write(p)
}

// writeAll encrypts pieces into full records and sends those in batches.
func (s *tlsSocket) writeAll(conn *tls.Conn, pieces net.Buffers) error {
	b, _ := s.buffers.write.Get().(*writeBuffers)
	if b == nil {
		b = &writeBuffers{bufio.NewWriterSize(nil, maxRecordBytes), bufio.NewWriterSize(nil, batchBytes)}
	}
	defer s.buffers.write.Put(b)
	b.plaintext.Reset(conn)
	b.ciphertext.Reset(s.Conn)
	s.mu.Lock()
	s.batch = b.ciphertext
	s.mu.Unlock()
	for _, piece := range pieces {
		_, _ = b.plaintext.Write(piece) // Flush returns the error.
	}
	err := b.plaintext.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batch = nil
	return cmp.Or(err, b.ciphertext.Flush())
}
