package fdbudget

import (
	"net"
	"sync"
)

// Listener counts the connections of a listener against the budget, and closes those that exceed it at once.
func (b *Budget) Listener(l net.Listener, u Use) net.Listener {
	if b == nil {
		return l
	}
	return &listener{l, b, u}
}

// ListenFunc returns a function that opens budgeted TCP listeners.
func (b *Budget) ListenFunc(u Use) func(address string) (net.Listener, error) {
	return func(address string) (net.Listener, error) {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, err
		}
		return b.Listener(l, u), nil
	}
}

type listener struct {
	net.Listener
	budget *Budget
	use    Use
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if !l.budget.Acquire(l.use) {
			_ = c.Close() // It was never used.
			continue
		}
		release := sync.OnceFunc(func() { l.budget.Release(l.use) })
		if tcp, ok := c.(*net.TCPConn); ok {
			return &tcpConn{tcp, release}, nil
		}
		return &conn{c, release}, nil
	}
}

// tcpConn keeps the methods that servers look for, such as SyscallConn and CloseWrite.
type tcpConn struct {
	*net.TCPConn
	release func()
}

func (c *tcpConn) Close() error {
	defer c.release()
	return c.TCPConn.Close()
}

type conn struct {
	net.Conn
	release func()
}

func (c *conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
