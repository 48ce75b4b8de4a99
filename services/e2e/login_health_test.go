package e2e_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestBadRenewalLeavesTheProcessReady(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	pki.Write(t, l.Server.File, []byte("half a file"))
	testkit.AwaitProbe(t, all.Admin+"/readyz", "200 ok\nwarning: listener CONTROLLER keeps its previous certificates")
	testkit.AwaitProbe(t, all.Admin+"/metrics", `chancery_listener_certificate_reload_failed{listener="SSL"} 1`)
	testkit.AwaitProbe(t, all.Admin+"/metrics", `chancery_listener_certificate_reload_failed{listener="CONTROLLER"} 1`)
	c, err := tls.Dial("tcp", l.MutualTLS, l.TLS())
	if err != nil {
		t.Fatalf("got %v, want the previous certificate", err)
	}
	c.Close()
	pki.Write(t, l.Server.File, l.CA.Issue("renewed").PEM)
	testkit.AwaitProbe(t, all.Admin+"/metrics", `chancery_listener_certificate_reload_failed{listener="SSL"} 0`)
}

func TestAdminPortBehindALoadBalancer(t *testing.T) {
	slots.Parallel(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"listener.name.plaintext.proxy.protocol.sources": "127.0.0.1"}})
	const healthCheck, client = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00", "PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n"
	for _, c := range []struct {
		header, request string
		want            int
	}{
		{"", "GET /readyz", http.StatusOK},
		{healthCheck, "GET /readyz", http.StatusOK},
		{client, "GET /readyz", http.StatusOK},
		{"", "POST /readyz", http.StatusMethodNotAllowed},
		{"", "GET /debug/pprof/", http.StatusOK},
		{healthCheck, "GET /debug/pprof/", http.StatusForbidden},
		{client, "GET /debug/pprof/", http.StatusForbidden},
	} {
		conn, err := net.Dial("tcp", all.Admin)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "%s%s HTTP/1.0\r\n\r\n", c.header, c.request)
		status, err := bufio.NewReader(conn).ReadString('\n')
		if !strings.Contains(status, fmt.Sprint(c.want)) {
			t.Errorf("%q %s: got %q and the error %v, want %d", c.header, c.request, status, err, c.want)
		}
		io.Copy(io.Discard, conn)
		conn.Close()
	}
}
