package server

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestAClientThatReadsWithinOneWriteIsNotStalled(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	client.(*net.TCPConn).SetReadBuffer(stallBytes / 4)
	socket, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	var sending transfer
	sending.begin()
	go socket.Write(make([]byte, 32<<20))

	var now time.Duration
	for range 4 {
		if _, err := io.CopyN(io.Discard, client, 3*stallBytes); err != nil {
			t.Fatal(err)
		}
		now += stallTimeout
		if sending.sendStalled(now, socket) {
			t.Fatalf("the client counts as stalled after %v, although it reads", now)
		}
	}
	if !sending.sendStalled(now+stallTimeout, socket) {
		t.Error("a client that has stopped reading does not count as stalled")
	}
}
