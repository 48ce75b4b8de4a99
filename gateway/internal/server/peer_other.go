//go:build !linux

package server

import "net"

// peerHasClosed cannot tell on this system, and takes the client to be there.
func peerHasClosed(net.Conn) bool { return false }

// acknowledgedBytes is not known on this system.
func acknowledgedBytes(net.Conn) uint64 { return 0 }
