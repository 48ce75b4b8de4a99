package listener

import (
	"bytes"
	"crypto/tls"
	"net"
	"testing"

	"chancery.example/chancery.git/services/testkit/pki"
)

// echo answers with a frame for each read, as a service makes it.
type echo struct{ whoAmI }

func (c echo) Serve() {
	for b := make([]byte, 100); c.WriteFrame(b[:0]) == nil; {
		n, err := c.Stream.Read(b[:1])
		if err != nil || c.WriteFrame(b[:n+c.ReadArrived(b[n:])]) != nil {
			return
		}
	}
}

// holding keeps what is written while held is set.
type holding struct {
	net.Conn
	held *bytes.Buffer
}

func (h *holding) Write(p []byte) (int, error) {
	if h.held != nil {
		return h.held.Write(p)
	}
	return h.Conn.Write(p)
}

func TestRecordsThatArriveTogetherAreReadTogether(t *testing.T) {
	ca := pki.New(t)
	s := mustServer(t, SSL, "ssl.keystore.location="+ca.Issue("server").File)
	if _, err := s.Listen(); err != nil {
		t.Fatal(err)
	}
	s.Serve(func(c *Conn) Handler { return echo{whoAmI{c}} })
	socket := &holding{Conn: dial(t, s)}
	client := tls.Client(socket, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"})
	expect := func(frames ...string) {
		t.Helper()
		for _, want := range frames {
			if got, err := ReadFrame(client, 0, 100); string(got) != want || err != nil {
				t.Fatalf("got %q, %v; want %q", got, err, want)
			}
		}
	}
	expect("")
	// The last record is cut at each of its bytes, and must neither hold up the others nor be lost.
	const lastRecordBytes = recordHeaderBytes + len("three") + 1 + 16
	for late := 1; late <= lastRecordBytes; late++ {
		socket.held = new(bytes.Buffer)
		for _, request := range []string{"one", "two", "three"} {
			client.Write([]byte(request))
		}
		socket.Conn.Write(socket.held.Next(socket.held.Len() - late))
		expect("onetwo", "")
		socket.Conn.Write(socket.held.Bytes())
		expect("three", "")
	}
}
