//go:build !linux || race

package socket

import (
	"bytes"
	"syscall"
)

// Package syscall tells the race detector that a write happens before the read that receives it.

func read(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

func write(fd uintptr, pieces [][]byte) (int, error) {
	const maxJoinedBytes = 64 << 10
	n := 1
	size := len(pieces[0])
	for ; n < len(pieces) && size+len(pieces[n]) <= maxJoinedBytes; n++ {
		size += len(pieces[n])
	}
	if n == 1 {
		return syscall.Write(int(fd), pieces[0])
	}
	return syscall.Write(int(fd), bytes.Join(pieces[:n], nil))
}
