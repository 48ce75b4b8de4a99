//go:build !race

package socket

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func read(fd uintptr, p []byte) (int, error) {
	return result(unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0, 0, 0)) //nolint:gosec // The kernel takes addresses.
}

func write(fd uintptr, pieces [][]byte) (int, error) {
	if len(pieces) > fewPieces {
		return writeMany(fd, pieces)
	}
	return send(fd, pieces, make([]unix.Iovec, 0, fewPieces))
}

// fewPieces fit on a goroutine's stack without growing it.
const fewPieces = 16

//go:noinline
func writeMany(fd uintptr, pieces [][]byte) (int, error) {
	return send(fd, pieces, make([]unix.Iovec, 0, maxPieces))
}

func send(fd uintptr, pieces [][]byte, vector []unix.Iovec) (int, error) {
	for i, p := range pieces {
		vector = append(vector, unix.Iovec{Base: unsafe.SliceData(p)}) //nolint:gosec // The kernel takes addresses.
		vector[i].SetLen(len(p))
	}
	message := unix.Msghdr{Iov: &vector[0]}
	message.SetIovlen(len(vector))
	return result(unix.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&message)), unix.MSG_NOSIGNAL)) //nolint:gosec // The kernel takes addresses.
}

func result(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
