package socket

import "net"

// Direct returns the connection with its reads and writes made by this package, or unchanged if it is not a bare socket. One
// goroutine at a time may read, and one may write.
func Direct(conn net.Conn) net.Conn {
	bare := Of(conn)
	if bare == nil {
		return conn
	}
	return &direct{Conn: conn, bare: bare}
}

type direct struct {
	net.Conn
	bare *Conn
}

func (d *direct) Read(p []byte) (int, error)  { return d.bare.Read(p) }
func (d *direct) Write(p []byte) (int, error) { return d.bare.Write(p) }
