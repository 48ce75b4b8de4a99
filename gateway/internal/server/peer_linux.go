package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// The states of a TCP connection, as the kernel numbers them, in which the other side may still read.
const (
	tcpEstablished = 1
	tcpSynReceived = 3
)

// peerHasClosed reports whether the client has closed its end, also when bytes that it sent before are still to be read.
func peerHasClosed(nc net.Conn) bool {
	info := tcpInfo(nc)
	return info != nil && info.State != tcpEstablished && info.State != tcpSynReceived
}

// acknowledgedBytes is how much the client's host has received on the connection, or 0 if that is not known.
func acknowledgedBytes(nc net.Conn) uint64 {
	if info := tcpInfo(nc); info != nil {
		return info.Bytes_acked
	}
	return 0
}

// tcpInfo returns nil for a connection that is closed, or is not one of TCP.
func tcpInfo(nc net.Conn) *unix.TCPInfo {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err != nil || infoErr != nil {
		return nil
	}
	return info
}
