package adminclient

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
)

func TestAPortOnThisHostIsCalledFromLoopback(t *testing.T) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		ip := netip.MustParsePrefix(address.String()).Addr()
		t.Run(ip.String(), func(t *testing.T) {
			listener, err := net.Listen("tcp", netip.AddrPortFrom(ip, 0).String())
			if err != nil {
				t.Skip("no port can have this address:", err)
			}
			echoCaller := func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%q", r.RemoteAddr) }
			server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(echoCaller)}}
			server.Start()
			defer server.Close()
			var caller netip.AddrPort
			err = Client{}.Ask(t.Context(), http.MethodGet, listener.Addr().String(), "/", nil, &caller)
			if err != nil || !caller.Addr().IsLoopback() {
				t.Errorf("got the caller %v, %v; want a loopback address", caller, err)
			}
		})
	}
}
