package server

import (
	"net"
	"syscall"
)

// resetOnClose makes Close send a TCP reset, and reports whether it could. Shutdown resets connections that were never used,
// because franz-go retries after a reset but not after an orderly close; see retire.
func resetOnClose(socket net.Conn) (ok bool) {
	sc, isSocket := socket.(syscall.Conn)
	if !isSocket {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		ok = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1}) == nil
	})
	return ok && err == nil
}
