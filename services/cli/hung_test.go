package cli_test

import (
	"context"
	"fmt"
	"net"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/proxy"
)

// hangingFront passes connections on to a server, like a load balancer, but leaves the first ones unanswered, like a hung gateway.
func hangingFront(t *testing.T, server string, unanswered int64) string {
	t.Helper()
	hang := func(ctx context.Context) bool {
		<-ctx.Done()
		return false
	}
	var accepted int64
	return proxy.Start(t, "127.0.0.1:0", func(net.Conn) proxy.Route {
		accepted++
		if accepted <= unanswered {
			return proxy.Route{Admit: hang}
		}
		return proxy.Route{Address: server}
	}).Address
}

// With this timeout a command that waited for the hung gateway would outlast the shell.
func TestHungGatewayHoldsUpNoCommand(t *testing.T) {
	t.Parallel()
	l := testkit.NewLogins(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	withTLS := fmt.Sprintf(" -X security.protocol=SSL -X ssl.ca.location=%s -X ssl.keystore.location=%s", l.CA.File, l.Client.File)
	// The servers are tried in the order of their names.
	_, port, err := net.SplitHostPort(l.Open)
	check(t, err)
	for name, flags := range map[string]string{
		"one of two servers":      hangingFront(t, l.Open, 1<<60) + ",localhost:" + port,
		"behind a load balancer":  hangingFront(t, l.Open, 2),
		"behind one, through TLS": hangingFront(t, l.MutualTLS, 1) + withTLS,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, testkit.NewShell(t, l.Open), "chancery nodes list --timeout 1h -b "+flags, "OUT-OF-SYNC")
		})
	}
}

// The client takes the servers in turn, beginning with the first by name, so the one that is down is tried in both places.
func TestABootstrapServerThatIsDownFailsNoCommand(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	sh := testkit.NewShell(t, all.Bootstrap)
	expect(t, sh, "chancery produce orders --create first", "")
	expect(t, sh, "chancery consume orders --group billing --limit 1", "first")
	_, up, err := net.SplitHostPort(all.Bootstrap)
	check(t, err)
	down, err := ports.FreeRun(1)
	check(t, err)
	for _, servers := range []string{
		fmt.Sprintf("127.0.0.1:%d,localhost:%s", down, up),
		fmt.Sprintf("127.0.0.1:%s,localhost:%d", up, down),
		hangingFront(t, all.Bootstrap, 1<<60) + ",localhost:" + up,
	} {
		expect(t, sh, "chancery groups describe billing -b "+servers, "orders")
		expect(t, sh, "chancery transactions describe none -b "+servers, "TRANSACTIONAL_ID_NOT_FOUND")
	}
}
