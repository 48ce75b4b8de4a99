package vfs

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// open bypasses os.OpenFile, which spends five more system calls on trying to add a regular file to the network poller. That
// dominates the startup of a node with many partitions.
func open(name string, flag int, perm os.FileMode) (int, error) {
	for {
		fd, err := unix.Open(name, flag|unix.O_CLOEXEC, uint32(perm.Perm()))
		if err == nil {
			return fd, nil
		}
		if !errors.Is(err, unix.EINTR) {
			return -1, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// OpenFile opens a file.
func (OS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	fd, err := open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return osFile{os.NewFile(uintptr(fd), name)}, nil
}

// ReadFile reads a whole file.
func (OS) ReadFile(name string) ([]byte, error) {
	fd, err := open(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fd) }() // read-only
	// Most files are tiny, so only those that fill the buffer are asked for their size.
	for data := make([]byte, 0, 256); ; {
		if len(data) == cap(data) {
			var st unix.Stat_t
			_ = unix.Fstat(fd, &st) // only a hint
			data = slices.Grow(data, max(0, int(st.Size)-len(data))+1)
		}
		switch n, err := unix.Read(fd, data[len(data):cap(data)]); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, &fs.PathError{Op: "read", Path: name, Err: err}
		case n == 0:
			return data, nil
		default:
			data = data[:len(data)+n]
		}
	}
}
