package adminport

import (
	"context"
	"net"
	"net/http"
	"os"
	"testing"
)

func TestTheAccountOfACaller(t *testing.T) {
	for _, c := range []struct{ listen, dial string }{{"127.0.0.1:0", "127.0.0.1"}, {":0", "127.0.0.1"}, {"[::1]:0", "::1"}} {
		t.Run(c.listen, func(t *testing.T) {
			l, err := net.Listen("tcp", c.listen)
			if err != nil {
				t.Skipf("this machine has no such address: %v", err)
			}
			defer l.Close()
			_, port, _ := net.SplitHostPort(l.Addr().String())
			caller, err := net.Dial("tcp", net.JoinHostPort(c.dial, port))
			if err != nil {
				t.Fatal(err)
			}
			defer caller.Close()
			served, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer served.Close()
			r := &http.Request{RemoteAddr: served.RemoteAddr().String()}
			r = r.WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, served.LocalAddr()))
			if uid, err := accountOf(r); uid != os.Geteuid() || err != nil {
				t.Errorf("got the account %d and %v, want %d", uid, err, os.Geteuid())
			}
			caller.Close()
			if uid, err := accountOf(r); err == nil {
				t.Errorf("a caller that has closed its socket: got the account %d, want an error", uid)
			}
		})
	}
}

func FuzzKernelAddress(f *testing.F) {
	f.Add("0100007F:25AC")
	f.Add("0000000000000000FFFF00000100007F:25AC")
	f.Fuzz(func(t *testing.T, text string) {
		if got := kernelAddress(text); got.Addr().Is4In6() {
			t.Errorf("%q: got %s, want it unmapped, like the addresses that it is compared with", text, got)
		}
	})
}
