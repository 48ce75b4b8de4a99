package storagerpc

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/access/mtls"
)

// This file authenticates the two ends of a file channel: the unix socket over which a storage node passes open segment files to a client
// on the same machine (file_channel.go).
//
// A channel opens with the client sending a random token. The server only writes to it in response to a gRPC call that names the
// token, so whoever knows the token gets that caller's records. Both ends must belong to one user. That does not tell containers
// on the host's network apart, so with mutual TLS the token travels inside a TLS session, after the server has stated its process
// id there: a process that merely relays the handshake has another one. The records themselves are not encrypted.

const (
	// acceptBackoff is the pause after a failed accept, most likely for lack of file descriptors.
	acceptBackoff = 100 * time.Millisecond
	// channelOpenTimeout is short because a fetch waits for it, and works without a channel.
	channelOpenTimeout = time.Second
	// maxHandshakePacket must hold a whole TLS flight: a packet socket discards what a read leaves.
	maxHandshakePacket = 64 << 10
)

type channelToken = [channelTokenBytes]byte

// samePeer checks that the process at the other end belongs to the same user, and returns its id; 0 in another PID namespace.
func samePeer(conn *net.UnixConn) (pid int32, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	var peerErr error
	err = raw.Control(func(fd uintptr) { peer, peerErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, peerErr); err != nil {
		return 0, err
	}
	if int(peer.Uid) != os.Geteuid() {
		return 0, fmt.Errorf("the peer process belongs to user %d", peer.Uid)
	}
	return peer.Pid, nil
}

// dialSamePeer opens a channel to a server of the given role.
func dialSamePeer(address *net.UnixAddr, id *mtls.Identity, server mtls.Role) (*net.UnixConn, channelToken, error) {
	var token channelToken
	conn, err := net.DialUnix(address.Net, nil, address)
	if err != nil {
		return nil, token, err
	}
	_, _ = rand.Read(token[1:]) // It never fails. The leading zero tells a plain token from a TLS handshake.
	if err := sendToken(conn, token, id, server); err != nil {
		return nil, token, errors.Join(err, conn.Close())
	}
	return conn, token, nil
}

func sendToken(conn *net.UnixConn, token channelToken, id *mtls.Identity, server mtls.Role) error {
	pid, err := samePeer(conn)
	if err := errors.Join(err, conn.SetDeadline(time.Now().Add(channelOpenTimeout))); err != nil {
		return err
	}
	var stream net.Conn = conn
	if id.Dials() {
		stream = tls.Client(wholePackets(conn), id.ClientConfig(server))
		var stated int32
		if err := binary.Read(stream, binary.BigEndian, &stated); err != nil {
			return err
		}
		if stated != pid {
			return fmt.Errorf("the socket belongs to process %d, but the server is process %d", pid, stated)
		}
	}
	_, err = stream.Write(token[:])
	return errors.Join(err, conn.SetDeadline(time.Time{}))
}

func wholePackets(conn net.Conn) net.Conn {
	return mtls.WithReader(conn, bufio.NewReaderSize(conn, maxHandshakePacket))
}

// listenSamePeer serves each channel on its own goroutine until ctx is done.
func listenSamePeer(ctx context.Context, address *net.UnixAddr, id *mtls.Identity, serve func(*net.UnixConn, channelToken)) error {
	l, err := net.ListenUnix(address.Net, address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				time.Sleep(acceptBackoff) //nolint:forbidigo // No event says when to try again.
				continue
			}
			go func() {
				token, err := receiveToken(conn, id)
				if err != nil {
					_ = conn.Close()
					return
				}
				serve(conn, token)
			}()
		}
	}()
	return nil
}

func receiveToken(conn *net.UnixConn, id *mtls.Identity) (token channelToken, err error) {
	_, err = samePeer(conn)
	if err := errors.Join(err, conn.SetDeadline(time.Now().Add(passTimeout))); err != nil {
		return token, err
	}
	var stream net.Conn = conn
	if id != nil {
		secured := id.Server(wholePackets(conn), mtls.Port{Clients: mtls.Services()})
		role, err := secured.Handshake()
		if role != "" {
			err = binary.Write(secured, binary.BigEndian, int32(os.Getpid()))
		}
		if err != nil {
			return token, err
		}
		stream = secured
	}
	_, err = io.ReadFull(stream, token[:])
	return token, errors.Join(err, conn.SetDeadline(time.Time{}))
}
