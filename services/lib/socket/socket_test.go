package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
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
	if client, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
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
