package crossings

import (
	"cmp"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/sockets"
)

func readSockets(t testing.TB) sockets.Open {
	t.Helper()
	open, err := sockets.Read(t.Context())
	testkit.Must(t, err)
	return open
}

// clientHosts are the addresses that the clients of each zone connect from.
var clientHosts = map[string]string{"127.0.0.11": "a", "127.0.0.12": "b", "127.0.0.13": "c"}

// crossedSince returns the bytes that were received from another zone. The store is in no zone. Clients must still be connected.
func crossedSince(t testing.TB, before sockets.Open, zoneOfPID map[int]string) int64 {
	return readSockets(t).CrossedSince(before, func(host string, pid int) string { return cmp.Or(clientHosts[host], zoneOfPID[pid]) })
}
