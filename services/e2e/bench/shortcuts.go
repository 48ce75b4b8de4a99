package main

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// blockShortcuts keeps the processes of an earlier release from passing files and records over unix sockets, which they cannot between
// hosts. Release 0.2 has no setting for that, but uses gRPC if the names of those sockets are taken.
func (c *cluster) blockShortcuts(firstPort int) error {
	if runtime.GOOS != "linux" {
		return nil // Only Linux has the shortcuts.
	}
	for port := firstPort; port < firstPort+playgroundPorts; port++ {
		for prefix, kind := range map[string]int{"@chancery/": unix.SOCK_SEQPACKET, "@chancery/records/": unix.SOCK_STREAM} {
			name := prefix + hostPort(loopback, port)
			fd, err := unix.Socket(unix.AF_UNIX, kind, 0)
			if err == nil {
				unix.CloseOnExec(fd)
				c.cleanUps = append(c.cleanUps, func() { _ = unix.Close(fd) })
				err = unix.Bind(fd, &unix.SockaddrUnix{Name: name})
			}
			if err != nil {
				return fmt.Errorf("take the socket name %s: %w", name, err)
			}
		}
	}
	return nil
}
