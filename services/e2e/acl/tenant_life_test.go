package acl

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// platform has a listener for tenants with a console and a schema registry, and the tenants acme and globex.
type platform struct {
	*testkit.All
	*testkit.Logins
	t                 *testing.T
	console, registry string
}

func startPlatform(t *testing.T) *platform {
	p := &platform{t: t, Logins: testkit.NewLogins(t), console: testkit.FreeAddress(t), registry: testkit.FreeAddress(t)}
	maps.Copy(p.Properties, map[string]string{
		"tenant.listener.names": "SASL,SSL", "connections.max.reauth.ms": "0", "super.users": "User:ANONYMOUS",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"console.listeners":     "https://" + p.console, "console.listener.names": "SSL",
		"schema.registry.listeners": p.registry, "schema.registry.listener.names": "SASL",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "group.initial.rebalance.delay.ms": "0",
	})
	p.All = testkit.StartAll(t, testkit.AllOptions{Properties: p.Properties})
	p.run("tenants create acme super.users=User:admin;User:alice principals=User:alice produce.byte.rate=1MiB")
	p.run("tenants create globex super.users=User:admin")
	p.run("users set @acme/admin")
	p.run("users set @globex/admin")
	return p
}

// run runs a command as the operator, with the password as its input.
func (p *platform) run(line string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), testkit.Binary(p.t), strings.Fields(line+" -b "+p.Open)...)
	cmd.Stdin = strings.NewReader(password)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func (p *platform) as(user string) []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(p.SASL), kgo.DialTLSConfig(p.TLS()), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}
}

// request returns the status and the body. The console takes every request for alice's, by her certificate.
func (p *platform) request(user, method, target, body string) string {
	req, err := http.NewRequestWithContext(p.t.Context(), method, "https://"+target, strings.NewReader(body))
	testkit.Must(p.t, err)
	req.SetBasicAuth(user, password)
	resp, err := (&http.Transport{TLSClientConfig: p.TLS(), DisableKeepAlives: true}).RoundTrip(req)
	testkit.Must(p.t, err)
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.Status + "\n" + string(text)
}

func (p *platform) has(got string, want ...string) {
	p.t.Helper()
	for _, pattern := range want {
		if !regexp.MustCompile(pattern).MatchString(got) {
			p.t.Errorf("want %q in\n%s", pattern, got)
		}
	}
}

// idle logs in, and returns the connection, on which the client sends nothing more.
func (p *platform) idle(address string, login scram.Auth) net.Conn {
	dialed := make(chan net.Conn, 1)
	client := testkit.NewClient(p.t, kgo.SeedBrokers(address), kgo.SASL(login.AsSha512Mechanism()), kgo.DisableClientMetrics(),
		kgo.ConnIdleTimeout(15*time.Minute), kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			conn, err := tls.Dial("tcp", address, p.TLS())
			dialed <- conn
			return conn, err
		}))
	_, err := client.SeedBrokers()[0].Request(p.t.Context(), kmsg.NewPtrApiVersionsRequest())
	testkit.Must(p.t, err)
	conn := <-dialed
	conn.SetDeadline(time.Now().Add(wait.DefaultLimit))
	return conn
}

func (p *platform) wantClosed(conns ...net.Conn) {
	p.t.Helper()
	for i, conn := range conns {
		if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			p.t.Fatalf("connection %d: got %v, want it closed", i, err)
		}
	}
}

func (p *platform) wantServed(conn net.Conn) {
	p.t.Helper()
	conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1))
	var size int32
	testkit.Must(p.t, binary.Read(conn, binary.BigEndian, &size))
	_, err := io.CopyN(io.Discard, conn, int64(size))
	testkit.Must(p.t, err)
}

func TestATenantIsSuspendedScrapedAndDeleted(t *testing.T) {
	slots.Parallel(t)
	p := startPlatform(t)
	const admin = "@acme/admin"
	p.run("topics create @acme/acme.jobs @acme/acme.results @globex/private -p 1")
	own := p.idle(p.SASL, scram.Auth{User: admin, Pass: password})
	other := p.idle(p.SASL, scram.Auth{User: "@globex/admin", Pass: password})
	p.run("tenants suspend acme --dry-run")
	p.wantServed(own)
	testkit.SuspendedCopier{Tenant: "acme", Login: p.as(admin), Operate: func(line string) { p.run(line) }, Meanwhile: func() {
		p.wantClosed(own)
		p.wantServed(other)
		p.has(p.Log(), `logger=audit .*acme.*suspended.*true`)
		p.Stop()
		p.Start()
		for _, target := range []string{p.registry + "/subjects", p.registry + "/metrics", p.console + "/topics"} {
			p.has(p.request(admin, "GET", target, ""), "^403", "tenant acme is suspended")
		}
		p.has(p.request("@acme/stranger", "GET", p.registry+"/subjects", ""), "^401")
		conn, err := tls.Dial("tcp", p.MutualTLS, p.TLS())
		testkit.Must(t, err)
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
		p.has(fmt.Sprint(err), "bad certificate")
	}}.Run(wait.Context(t), t)

	file := filepath.Join(t.TempDir(), "tenants.yaml")
	for _, step := range [][2]string{{", suspended: read-only", "is suspended"}, {"", "is suspended"}, {", suspended: false", `"version":1`}} {
		pki.Write(t, file, []byte("tenants:\n  globex: {super.users: 'User:admin'"+step[0]+"}\n"))
		p.run("apply --execute --prune -f " + file)
		p.has(p.run("apply --prune -f "+file), "matches")
		p.has(p.request("@globex/admin", "POST", p.registry+"/subjects/s/versions", `{"schema":"\"int\""}`), step[1])
	}

	p.checkScrapes()

	listed := func() string { return p.run("groups list") + p.run("transactions list") }
	p.has(p.run("tenants delete acme --delete-topics --dry-run"), "2 users", "What remains", "recovery points", "100 days", "valid")
	p.has(listed(), "(?s)copier.*copier")
	own = p.idle(p.SASL, scram.Auth{User: admin, Pass: password})
	p.run("tenants delete acme --delete-topics")
	p.wantClosed(own)
	wait.For(t, "the tenant's groups and transactional ids to go", func() bool { return !strings.Contains(listed(), "acme.") })
}

func (p *platform) checkScrapes() {
	scrape := func(user string) string { return p.request(user, "GET", p.registry+"/metrics", "") }
	lacks := (&secured{t: p.t}).lacks
	testkit.Connect(p.t, []string{p.SASL}, p.as("@acme/admin")...).Commit("acme.\"odd\\\n", "acme.jobs", 293)
	for _, got := range []string{scrape("@acme/admin"), p.request("", "GET", p.console+"/metrics", "")} {
		p.has(got, `own_bytes_in_total{gateway="\d+"} [1-9]`, `own_usage{limit="max.topics"} 2\n`, `own_limit{limit="produce.byte.rate"} 1\.048576e\+06\n`,
			regexp.QuoteMeta(`own_group_lag_records{group="acme.\"odd\\\n",topic="acme.jobs"} 7`),
			`own_throttled_seconds_total{.*quota="produce.byte.rate"`, `own_topic_bytes_in_per_second{topic="acme.jobs"}`, "own_scrape_complete 1\n")
		lacks("acme's metrics", []byte(got), "private", "globex", `"_t`)
	}
	p.has(scrape("@globex/admin"), `topic="private"`)
	lacks("globex's metrics", []byte(scrape("@globex/admin")), "acme")
	p.has(scrape("@acme/monitor"), "^401")
	p.run("users set @acme/monitor")
	p.has(scrape("@acme/monitor"), "^403")
	p.run("acls add --principal @acme/monitor --cluster --operation describe-configs")
	p.has(scrape("@acme/monitor"), "own_usage")
	lacks("metrics without Describe", []byte(scrape("@acme/monitor")), "acme.")
}

func TestARevokedUserLosesItsConnectionsAndTokens(t *testing.T) {
	slots.Parallel(t)
	p := startPlatform(t)
	other := p.idle(p.SASL, scram.Auth{User: "@globex/admin", Pass: password})
	for _, revoke := range []string{"users set --close-connections ", "users delete "} {
		token, err := kadm.NewClient(testkit.NewClient(t, p.as("@acme/admin")...)).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
		testkit.Must(t, err)
		p.run("users set ops")
		conns := []net.Conn{
			p.idle(p.SASL, scram.Auth{User: "@acme/admin", Pass: password}),
			p.idle(p.SASL, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}),
			p.idle(p.Controller, scram.Auth{User: "ops", Pass: password}),
		}
		p.run("users set @acme/admin")
		for _, conn := range conns {
			p.wantServed(conn)
		}
		for _, user := range []string{"@acme/admin", "ops"} {
			p.run(revoke + user)
			p.run("users set " + user)
		}
		p.wantClosed(conns...)
		p.wantServed(other)
	}
	p.has(p.Log(), "logger=audit .*purpose=close-connections")
}

func TestAReadOnlyTenantChangesNothingInAnyAPI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, _ := c.tenant("acme")
	n := a.furnish("kept")
	c.changeTenant("acme/alter?suspended=read-only")
	changes := regexp.MustCompile(`^(Produce|Create|Delete|Alter[^S]|Incremental|OffsetDelete|AddPartitions|Elect|Write)`)
	for i, x := range a.tenantCalls() {
		if x.forOperator() {
			continue
		}
		own := n
		if x.is(kmsg.JoinGroup) {
			own.group += fmt.Sprint(i) // A second member would wait for the first.
		}
		got := errorsIn(a.try(x, superUser, own))
		if want := changes.MatchString(x.Name); slices.Contains(got, "POLICY_VIOLATION") != want {
			t.Errorf("%s: got the errors %v, want refused=%t", x, got, want)
		}
	}
}
