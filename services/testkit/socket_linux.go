package testkit

import (
	"encoding/binary"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/sys/unix"
)

// inodeOf returns the inode of the socket at one end of an IPv4 connection. It asks sock_diag(7) for that one socket: reading
// /proc/net/tcp takes seconds on a machine with many connections, longer than services wait for a handshake.
func inodeOf(local, remote net.Addr) (string, error) {
	const (
		requestBytes = unix.SizeofNlMsghdr + 56 // struct inet_diag_req_v2
		inodeAt      = unix.SizeofNlMsghdr + 68 // idiag_inode of struct inet_diag_msg
	)
	request := make([]byte, requestBytes)
	binary.NativeEndian.PutUint32(request, requestBytes)
	binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST)
	body := request[unix.SizeofNlMsghdr:]
	body[0] = unix.AF_INET
	body[1] = unix.IPPROTO_TCP
	for i, address := range []net.Addr{local, remote} {
		if tcp, ok := address.(*net.TCPAddr); ok {
			binary.BigEndian.PutUint16(body[8+2*i:], uint16(tcp.Port))
			copy(body[12+16*i:], tcp.IP.To4())
		}
	}
	binary.NativeEndian.PutUint64(body[48:], ^uint64(0)) // INET_DIAG_NOCOOKIE

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, request); err != nil {
		return "", err
	}
	reply := make([]byte, 1024)
	if _, err := unix.Read(fd, reply); err != nil {
		return "", err
	}
	if binary.NativeEndian.Uint16(reply[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return "", fmt.Errorf("no socket from %s to %s", local, remote)
	}
	return strconv.Itoa(int(binary.NativeEndian.Uint32(reply[inodeAt:]))), nil
}
