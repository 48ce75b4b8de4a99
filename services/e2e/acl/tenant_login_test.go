package acl

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
)

func TestTenantIsChosenByServerNameOrPrincipal(t *testing.T) {
	t.Parallel()
	l := testkit.NewLogins(t)
	l.Properties["tenant.listener.names"] = "SSL,SASL"
	l.Properties["connections.max.reauth.ms"] = "0"
	c := &cluster{t: t, All: testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})}
	operator, err := kgo.NewClient(kgo.SeedBrokers(l.Open))
	c.ok(err)
	defer operator.Close()
	tenants := map[string]map[string]string{}
	for _, name := range tenantNames {
		tenants[name] = c.createTenant(name, "server.names="+name+".test")
		user := kadm.UpsertSCRAM{User: tenants[name]["prefix"] + "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: name}
		_, err := kadm.NewClient(operator).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
		c.ok(err)
	}
	check := func(address, serverName, user, password, want string) {
		t.Helper()
		config := l.TLS()
		config.ServerName, config.InsecureSkipVerify = serverName, true
		opts := []kgo.Opt{kgo.SeedBrokers(address), kgo.RequestRetries(0), kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
		})}
		if user != "" {
			opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
		}
		client, err := kgo.NewClient(opts...)
		c.ok(err)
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
}
