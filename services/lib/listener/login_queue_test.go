package listener

import (
	"context"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowCPU makes each step of a login hold its slot for a millisecond.
type slowCPU struct{}

func (slowCPU) Wait(context.Context)        {}
func (slowCPU) Charge(time.Duration, int64) { time.Sleep(time.Millisecond) }

func pipeFrom(s *Server, address string) net.Conn {
	client, socket := net.Pipe()
	c := &Conn{Stream: socket, Socket: socket, Address: netip.MustParseAddr(address), server: s, listener: s.listeners["X"]}
	s.start(c, func(c *Conn) Handler { return whoAmI{c} })
	return client
}

func TestLoginsTakeTurnsByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSlot, steps = 100, 2
		s := mustServer(t, SASLPlaintext, plainEnabled, plainUsers)
		s.deps.LoginCPU = slowCPU{}
		logIn := func(address string) {
			if got := verdict(pipeFrom(s, address), plainLogin("secret")); !strings.HasPrefix(got, "User:alice") {
				t.Errorf("got %q, want a login", got)
			}
		}
		began := time.Now()
		var storm sync.WaitGroup
		for range perSlot * runtime.GOMAXPROCS(0) {
			storm.Go(func() { logIn("192.0.2.1") })
		}
		synctest.Wait()
		logIn("192.0.2.2")
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("another address has logged in after %s, want it to wait for a few logins only", took)
		}
		storm.Wait()
		if took, want := time.Since(began), perSlot*steps*time.Millisecond; took < want || took > want*11/10 {
			t.Errorf("the storm took %s, want %s: all slots, and no more", took, want)
		}
	})
}

func TestClientsThatDoNotReadHoldUpNoLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustServer(t, SASLPlaintext, plainEnabled, plainUsers)
		for range 3 * runtime.GOMAXPROCS(0) {
			go pipeFrom(s, "192.0.2.1").Write(plainLogin("secret"))
		}
		synctest.Wait()
		began := time.Now()
		if got := verdict(pipeFrom(s, "192.0.2.1"), plainLogin("secret")); !strings.HasPrefix(got, "User:alice") || time.Since(began) > 0 {
			t.Errorf("got %q after %s, want a login at once", got, time.Since(began))
		}
	})
}
