package storagerpc

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
)

// channelName returns the abstract unix socket that the node at an address listens on. Such names are scoped to the network
// namespace.
func channelName(address string) *net.UnixAddr {
	return &net.UnixAddr{Name: "@chancery/" + address, Net: "unixpacket"}
}

// unixPass is a passConn on a unix socket, which preserves message boundaries.
type unixPass struct{ *net.UnixConn }

func (u unixPass) send(id uint64, files []passedFile) error {
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd())
	}
	if err := u.SetWriteDeadline(time.Now().Add(passTimeout)); err != nil {
		return err
	}
	_, _, err := u.WriteMsgUnix(binary.BigEndian.AppendUint64(nil, id), unix.UnixRights(fds...), nil)
	return err
}

func (u unixPass) receive() (id uint64, files []passedFile, err error) {
	var message [8]byte
	control := make([]byte, unix.CmsgSpace(4*maxPassedFiles))
	n, m, flags, _, err := u.ReadMsgUnix(message[:], control)
	if err != nil {
		return 0, nil, err
	}
	parsed, err := unix.ParseSocketControlMessage(control[:m])
	if err != nil {
		return 0, nil, err
	}
	for i := range parsed {
		fds, err := unix.ParseUnixRights(&parsed[i])
		if err != nil {
			continue // other control messages mean nothing here
		}
		for _, fd := range fds {
			// Package net has set close-on-exec.
			files = append(files, os.NewFile(uintptr(fd), "segment of another process"))
		}
	}
	if n != len(message) || flags&unix.MSG_CTRUNC != 0 {
		for _, f := range files {
			_ = f.Close() // read-only
		}
		return 0, nil, errors.New("truncated file descriptor message")
	}
	return binary.BigEndian.Uint64(message[:]), files, nil
}

// dialFiles opens a channel to the node at an address, if it is on this machine.
func dialFiles(address string, id *mtls.Identity, budget *fdbudget.Budget) (*fileChannel, error) {
	conn, token, err := dialSamePeer(channelName(address), id, mtls.Storage)
	if err != nil {
		return nil, err
	}
	return newFileChannel(token, unixPass{conn}, budget), nil
}

// listenFiles accepts clients' channels until the context is cancelled.
func (c *fileChannels) listenFiles(ctx context.Context, address string, id *mtls.Identity) error {
	return listenSamePeer(ctx, channelName(address), id, func(conn *net.UnixConn, token [channelTokenBytes]byte) {
		if !c.add(token, unixPass{conn}) {
			_ = conn.Close() // nothing was sent on it
			return
		}
		_, _ = conn.Read(token[:1]) // a client sends nothing more, so this blocks until the channel closes
		c.remove(token)
	})
}
