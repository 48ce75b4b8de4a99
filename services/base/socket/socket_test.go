package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
	})
	return client, server
}

func TestPiecesArriveWhole(t *testing.T) {
	for _, count := range []int{0, 1, 3, 17, maxPieces, 3 * maxPieces} {
		client, server := connect(t)
		var pieces [][]byte
		for i := range count {
			pieces = append(pieces, bytes.Repeat([]byte{byte(i)}, i%5*i*37))
		}
		want := bytes.Join(pieces, nil)
		written := make(chan error, 1)
		go func() { written <- errors.Join(Of(client).WriteAll(pieces), client.Close()) }()
		got, err := io.ReadAll(Of(server))
		if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d pieces: got %d bytes, %v; want the %d that were written", count, len(got), err, len(want))
		}
	}
}

func TestErrors(t *testing.T) {
	client, server := connect(t)
	_ = client.SetReadDeadline(time.Unix(1, 0))
	if _, err := Of(client).Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read after the deadline: got %v, want a timeout", err)
	}
	_ = server.Close()
	if err := Of(client).WriteAll([][]byte{make([]byte, 64<<20)}); err == nil {
		t.Error("writing to a closed peer succeeded, want an error")
	}
	if pipe, _ := net.Pipe(); Of(pipe) != nil {
		t.Error("got a socket for an in-memory pipe, want nil")
	}
}

func TestDirectConnectionsCarryBytesAndKeepDeadlines(t *testing.T) {
	client, server := connect(t)
	want := bytes.Repeat([]byte("0123456789"), 1<<20)
	written := make(chan error, 1)
	go func() {
		_, err := io.Copy(Direct(client), bytes.NewReader(want))
		written <- errors.Join(err, client.Close())
	}()
	got, err := io.ReadAll(Direct(server))
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v; want the %d that were written", len(got), err, len(want))
	}
	conn := Direct(server)
	_ = conn.SetWriteDeadline(time.Unix(1, 0))
	if _, err := conn.Write(want); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write after the deadline: got %v, want a timeout", err)
	}
	if pipe, _ := net.Pipe(); Direct(pipe) != pipe {
		t.Error("an in-memory pipe was wrapped, want it unchanged")
	}
}

// writeLog records the size of each write.
type writeLog struct {
	net.Conn
	sizes []int
	err   error
}

func (w *writeLog) Write(p []byte) (int, error) {
	w.sizes = append(w.sizes, len(p))
	return len(p), w.err
}

func TestAGathererSendsRecordsTogether(t *testing.T) {
	const record = 16 << 10
	log := &writeLog{}
	g := Gatherer{Conn: log, Buffers: new(GatherBuffers)}
	records := func() error {
		for range gatherBytes/record + 2 {
			if _, err := g.Write(make([]byte, record)); err != nil {
				return err
			}
		}
		return nil
	}
	err := g.Together(records)
	_, _ = g.Write(make([]byte, 5))
	if want := []int{gatherBytes, 2 * record, 5}; err != nil || !slices.Equal(log.sizes, want) {
		t.Errorf("got writes of %v and %v, want %v", log.sizes, err, want)
	}
	log.err = io.ErrClosedPipe
	if err := g.Together(func() error { _, err := g.Write([]byte{1}); return err }); !errors.Is(err, log.err) {
		t.Errorf("got %v, want the connection's error", err)
	}
}
