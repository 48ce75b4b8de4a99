package testkit

import (
	"net"
	"strconv"
	"testing"

	"chancery.example/chancery.git/services/testkit/ports"
)

// FreeAddress returns an unused loopback address.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(FreePorts(t, 1)))
}

// FreePorts finds n consecutive unused ports and returns the first.
func FreePorts(t testing.TB, n int) int {
	t.Helper()
	port, err := ports.FreeRun(n)
	Must(t, err)
	return port
}
