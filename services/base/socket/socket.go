// Package socket reads and writes non-blocking sockets more cheaply than package net.
//
// Go treats every system call as one that may block: the first after an idle moment wakes the runtime's monitor thread, which then
// polls every 20 µs. On a broker with many small requests that is a tenth of all CPU time. Calls on a non-blocking socket need
// none of it. The package must never be used for files, which do block.
package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// Conn is a connection's socket. Deadlines and Close remain the connection's. One goroutine at a time may read, and one may write.
type Conn struct {
	raw syscall.RawConn
	// The callbacks are bound once, so that a call allocates nothing.
	onReadable, onWritable func(fd uintptr) bool

	into      []byte
	lender    Lender
	readBytes int
	readErr   error

	one       [1][]byte
	unwritten [][]byte
	writeErr  error
}

// Of returns the socket of a connection, or nil if the connection is not a bare socket.
func Of(conn net.Conn) *Conn {
	bare, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := bare.SyscallConn()
	if err != nil {
		return nil
	}
	c := &Conn{raw: raw}
	c.onReadable = c.tryRead
	c.onWritable = c.tryWrite
	return c
}

// Read implements io.Reader.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	c.into = p
	return c.read()
}

// Lender has the memory for a read, so that a connection that waits holds none.
type Lender interface {
	// Lend returns where to read to, which is not empty. Reclaim follows if nothing has arrived.
	Lend() []byte
	Reclaim()
}

// ReadLent is Read into what the lender has lent last.
func (c *Conn) ReadLent(l Lender) (int, error) {
	c.lender = l
	return c.read()
}

func (c *Conn) read() (int, error) {
	err := c.raw.Read(c.onReadable)
	c.into = nil
	c.lender = nil
	switch {
	case err != nil:
		return 0, err
	case c.readErr != nil:
		return 0, os.NewSyscallError("read", c.readErr)
	case c.readBytes == 0:
		return 0, io.EOF
	}
	return c.readBytes, nil
}

func (c *Conn) tryRead(fd uintptr) bool {
	if c.lender == nil {
		c.readBytes, c.readErr = ReadNow(fd, c.into)
	} else {
		c.readBytes, c.readErr = ReadNow(fd, c.lender.Lend())
		if c.readBytes == 0 {
			c.lender.Reclaim()
		}
	}
	return !errors.Is(c.readErr, syscall.EAGAIN)
}

// ReadNow reads what has arrived on a socket, or fails with EAGAIN.
func ReadNow(fd uintptr, p []byte) (int, error) {
	for {
		if n, err := read(fd, p); !errors.Is(err, syscall.EINTR) {
			return max(n, 0), err
		}
	}
}

// Write implements io.Writer. After an error it does not know how much was written.
func (c *Conn) Write(p []byte) (int, error) {
	c.one[0] = p
	err := c.WriteAll(c.one[:])
	c.one[0] = nil
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// WriteAll writes all pieces. It may modify the slice.
func (c *Conn) WriteAll(pieces [][]byte) error {
	c.unwritten = pieces
	c.writeErr = nil
	err := c.raw.Write(c.onWritable)
	c.unwritten = nil
	if err != nil {
		return err
	}
	return c.writeErr
}

// maxPieces is how many pieces one system call takes.
const maxPieces = 256

func (c *Conn) tryWrite(fd uintptr) bool {
	for len(c.unwritten) > 0 {
		switch n, err := write(fd, c.unwritten[:min(len(c.unwritten), maxPieces)]); {
		case err == nil:
			c.unwritten = Consume(c.unwritten, n)
		case errors.Is(err, syscall.EINTR):
		case errors.Is(err, syscall.EAGAIN):
			return false
		default:
			c.writeErr = os.NewSyscallError("writev", err)
			return true
		}
	}
	return true
}

// Consume drops n written bytes from pieces, and the empty pieces that follow them.
func Consume(pieces [][]byte, n int) [][]byte {
	for len(pieces) > 0 && n >= len(pieces[0]) {
		n -= len(pieces[0])
		pieces = pieces[1:]
	}
	if n > 0 {
		pieces[0] = pieces[0][n:]
	}
	return pieces
}
