package acl

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestTenantIsChosenByServerNameOrPrincipal(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	l.Properties["tenant.listener.names"] = "SSL,SASL"
	l.Properties["connections.max.reauth.ms"] = "0"
	c := &secured{t: t, All: testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})}
	operator, err := kgo.NewClient(kgo.SeedBrokers(l.Open))
	testkit.Must(c.t, err)
	defer operator.Close()
	tenants := map[string]map[string]string{}
	for _, name := range tenantNames {
		tenants[name] = c.createTenant(name, "server.names="+name+".test")
		user := kadm.UpsertSCRAM{User: tenants[name]["prefix"] + "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: name}
		_, err := kadm.NewClient(operator).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
		testkit.Must(c.t, err)
	}
	check := func(address, serverName, user, password, want string) {
		t.Helper()
		config := l.TLS()
		config.ServerName = serverName
		config.InsecureSkipVerify = true
		opts := []kgo.Opt{kgo.SeedBrokers(address), kgo.RequestRetries(0), kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
		})}
		if user != "" {
			opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
		}
		client, err := kgo.NewClient(opts...)
		testkit.Must(c.t, err)
		defer client.Close()
		switch resp, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), client.SeedBrokers()[0]); {
		case (err != nil) != (want == "refused"), err == nil && resp.ClusterID != tenants[want]["cluster.id"]:
			t.Errorf("%q at %q on %s: got %+v, %v; want %s", user, serverName, address, resp, err, want)
		case err == nil && !strings.HasPrefix(resp.Brokers[0].Host, serverName):
			t.Errorf("got the advertised host %s, want %s", resp.Brokers[0].Host, serverName)
		}
	}
	stored := tenants["acme"]["prefix"] + "bob"
	check(l.SASL, "acme.test", "bob", "acme", "acme")
	check(l.SASL, "globex.test", "bob", "globex", "globex")
	check(l.SASL, "globex.test", "bob", "acme", "refused")
	check(l.SASL, "globex.test", stored, "acme", "refused")
	check(l.SASL, "", stored, "acme", "acme")
	check(l.Controller, "", stored, "acme", "refused")
	check(l.SASL, "", testkit.User, testkit.Password, "refused")
	check(l.MutualTLS, "acme.test", "", "", "refused")

	if status, body := c.changeTenant("acme/alter?principals=User:" + testkit.User); status != http.StatusOK {
		t.Fatalf("got %d %s, want the principal to be added", status, body)
	}
	check(l.SASL, "", testkit.User, testkit.Password, "acme")
	check(l.SASL, "acme.test", testkit.User, testkit.Password, "acme")
	check(l.MutualTLS, "", "", "", "acme")
	check(l.MutualTLS, "globex.test", "", "", "refused")

	for _, change := range []string{"globex/alter?listeners=SSL", "acme/delete-with-topics"} {
		if status, body := c.changeTenant(change); status != http.StatusOK {
			t.Fatalf("%s: got %d %s", change, status, body)
		}
	}
	check(l.MutualTLS, "", "", "", "refused")
	c.changeTenant("acme/release?principals=User:" + testkit.User)
	check(l.MutualTLS, "", "", "", "globex")
}

func TestReauthenticationStaysInTheTenant(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	l.Properties["tenant.listener.names"] = "SASL"
	c := &secured{t: t, All: testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})}
	acme := c.createTenant("acme", "principals=User:"+testkit.User)["cluster.id"]
	conn, err := tls.Dial("tcp", l.SASL, l.TLS())
	testkit.Must(c.t, err)
	defer conn.Close()
	testkit.Must(c.t, conn.SetDeadline(time.Now().Add(timeout)))
	// login returns the response to a Metadata request that follows it; nil if the connection is closed.
	login := func() (body []byte) {
		for _, q := range []kmsg.Request{
			&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
			&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + testkit.User + "\x00" + testkit.Password)},
			&kmsg.MetadataRequest{Version: 2},
		} {
			var size int32
			conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, q, 1))
			if binary.Read(conn, binary.BigEndian, &size) != nil {
				return nil
			}
			body = make([]byte, size)
			io.ReadFull(conn, body)
		}
		return body
	}
	for i := range 2 {
		if got := login(); !strings.Contains(string(got), acme) {
			t.Fatalf("login %d: got %q, want the cluster id %s", i, got, acme)
		}
	}
	c.changeTenant("acme/alter?principals=")
	c.createTenant("globex", "principals=User:"+testkit.User)
	time.Sleep(time.Second) // A sooner re-authentication would be refused anyway.
	if got := login(); got != nil {
		t.Errorf("after the user moved to another tenant: got %q, want a closed connection", got)
	}
}
