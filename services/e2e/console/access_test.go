package console

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

const loginPage = "With the same account"

func TestOpenConsoleRefusesOtherSites(t *testing.T) {
	slots.Parallel(t)
	v := visit(t, start(t).url, nil)
	v.header = http.Header{"Host": {"rebound.example"}}
	v.get("/topics").want(421)
	v.header = http.Header{"Origin": {"https://other.example"}}
	v.post("/new-topic", "name", "t").want(403)
	v.header = http.Header{"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Dest": {"image"}}
	v.get("/topics").want(403)
	v.header = http.Header{"Host": {"localhost:1234"}}
	if policy := v.get("/topics").want(200, "No topics yet").Header.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'; script-src 'self';") {
		t.Errorf("the policy is %q, want only the console's own scripts", policy)
	}
}

func TestDefaultConsole(t *testing.T) {
	slots.Parallel(t)
	auto := properties{"console.listeners": "auto"}
	open := start(t, auto)
	secured := start(t, testkit.NewLogins(t).Properties, auto)
	visit(t, "http://"+open.Admin, nil).get("/console").want(200, "No topics yet")
	visit(t, "http://"+secured.Admin, nil).get("/console").want(200, loginPage)
}

func TestRestrictedModes(t *testing.T) {
	slots.Parallel(t)
	for mode, status := range map[string]int{"keys": 200, "none": 403} {
		c := start(t, properties{"console.read.only": "true", "console.records": mode})
		c.topic("t", 1, withHeader(kgo.KeyStringRecord("customer", "private"), "h", "private"))
		c.Commit("g", "t", 0)
		v := visit(t, c.url, nil)
		for _, path := range []string{"/acls/edit", "/acls/delete", "/users/new", "/users/password", "/users/delete"} {
			v.post(path).want(403, "read-only")
		}
		v.get("/users").want(200, "!New user")
		for _, path := range append([]string{"/topics/t", "/topics/t/settings", "/groups/g"}, sections...) {
			v.get(path).want(200, "!New topic", "!Send a", "!Delete topic", "!Delete group", "!Edit", "!Reset offsets", "!Elect preferred", "!Pause", "!Set a quota")
		}
		v.post("/topics/t/delete", "confirm", "t").want(403, "read-only")
		v.get("/topics/t/records").want(status, "!private")
		v.get("/topics/t/records/0/0").want(status, "!private")
		v.get("/topics/t/records?q=priv").want(status, "!customer")
		v.get("/topics/t/records?filter=record.size>8").want(status, "!customer")
		v.get("/topics/t/records/0/0?download=value").want(403)
		v.get("/topics/t/records/0/0?download=json").want(403)
		if mode == "keys" {
			v.get("/topics/t/records?q=cust").want(200, "customer")
		}
	}
}

func TestPasswordLoginAndRights(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	byCertificate := "https://" + testkit.FreeAddress(t)
	c := startSecure(t, l, nil, properties{
		"console.listeners": "https://" + testkit.FreeAddress(t) + "," + byCertificate, "console.listener.names": "SASL,SSL", "console.trusted.proxies": "127.0.0.1/32",
	})
	c.topic("salaries", 1, kgo.StringRecord("private"))
	c.Commit("payroll", "salaries", 0)
	visit(t, byCertificate, l.TLS()).get("/topics").want(200, "alice", "salaries")

	v := visit(t, c.url, l.TLS())
	v.post("/topics/salaries/delete", "confirm", "salaries").want(200, loginPage)
	v.post("/login", "user", "alice", "password", "wrong").want(401, "incorrect")
	v.post("/login").want(401, "incorrect")
	in := v.post("/login?next=/topics", "user", testkit.User, "password", testkit.Password).want(200, "salaries")
	if cookie := in.Request.Response.Cookies()[0]; !strings.HasPrefix(cookie.Name, "__Host-") || !cookie.Secure || !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode {
		t.Errorf("got the cookie %v, want __Host-, Secure, HttpOnly and SameSite=Lax", cookie)
	}
	copied := v.copy()
	copied.get("/topics").want(200, "salaries")
	v.post("/logout")
	v.get("/topics").want(200, loginPage)
	v.post("/login?next=/topics", "user", testkit.User, "password", testkit.Password).want(200, "salaries")
	copied.get("/topics").want(200, loginPage)

	v.post("/login", "user", "bob", "password", "bob").want(200, "bob")
	v.get("/topics/salaries/records/export?format=jsonl").want(403, "!private")
	v.post("/topics/salaries/records/0/0/resend").want(403, "!private")
	for _, path := range append([]string{"/jump?name=sal", "/jump?name=pay"}, sections...) {
		got := v.get(path)
		got.want(min(got.StatusCode, 404), "!salaries", "!payroll", "!"+c.Dir())
	}
	v.get("/topics/salaries/records").want(403)
	v.get("/groups/payroll").want(403)
	v.post("/new-topic", "name", "mine").want(403)
	v.post("/topics/salaries/delete", "confirm", "salaries").want(403)
	v.post("/groups/payroll/delete", "confirm", "delete").want(403)

	_, err := c.AdminClient.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:bob").AllowHosts("192.0.2.7").Topics("salaries").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	check(t, err)
	visit(t, byCertificate, l.TLS()).get("/acls").want(200, "User:bob allow read topic salaries 192.0.2.7")
	v.get("/topics/salaries/records").want(403)
	v.header.Set("X-Forwarded-For", "192.0.2.7")
	v.get("/topics/salaries/records").want(200, "private", "!Send a record")
	v.post("/topics/salaries/send", "value", "raise").want(403)

	c.setPassword("bob", "changed")
	v.get("/topics").want(200, loginPage)
}

// The server asks for a body only when it is about to read it, which shows that the request has been admitted.
func TestUnfinishedFormsDoNotHoldUpPages(t *testing.T) {
	slots.Parallel(t)
	v := visit(t, start(t).url, nil)
	var conns []net.Conn
	for i := range 8 {
		conn, err := net.Dial("tcp", strings.TrimPrefix(v.url, "http://"))
		check(t, err)
		defer conn.Close()
		conns = append(conns, conn)
		io.WriteString(conn, "POST /new-topic HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 4000000\r\nExpect: 100-continue\r\n\r\n")
		if i < 2 {
			_, err = conn.Read(make([]byte, 1))
			check(t, err)
		}
	}
	v.get("/topics").want(200)
	conns[2].SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if n, _ := conns[2].Read(make([]byte, 1)); n > 0 {
		t.Error("a user's third form was admitted, want two at a time")
	}
}

func TestSingleSignOn(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	var token atomic.Pointer[string]
	v := visit(t, startSecure(t, l, func() string { return *token.Load() }, nil).url, l.TLS())
	signOn := func(claims map[string]any) *response {
		token.Store(new(l.CA.Token("carol", claims)))
		return v.get(v.get("/login/oidc?next=/groups").attribute("<a href"))
	}
	signOn(map[string]any{"aud": "another"}).want(401, "Single sign-on failed")
	v.get("/login/oidc")
	v.get("/login/callback?state=forged&code=x").want(400, "started elsewhere")
	signOn(nil).want(200, "carol", "No groups")
	v.post("/login", "token", "nonsense").want(401)
	v.post("/login", "token", l.CA.Token("dave", nil)).want(200, "dave")

	expiry := time.Now().Add(4 * time.Second)
	signOn(map[string]any{"exp": expiry.Unix()}).want(200)
	time.Sleep(time.Until(expiry))
	v.get("/topics").want(200, "Continue to your identity provider")
	v.header.Set("HX-Request", "true")
	if got := v.get("/topics").want(401).Header.Get("HX-Refresh"); got != "true" {
		t.Errorf("an update with an expired token got HX-Refresh %q, want true", got)
	}
}

func TestGatewaysShareSessionsAndSignOuts(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Controllers: 1, Coordinators: 1, Secure: true, Properties: properties{"console.listeners": "auto", "console.session.secret": sessionSecret},
	})
	login := testkit.LoginFor(p.Bootstrap)
	v := visit(t, "", nil)
	v.url = consoleOf(t, p, "gateway-1")
	v.post("/login", "user", login.User, "password", login.Password).want(200, "Sign out")
	copied := v.copy()
	copied.url = consoleOf(t, p, "gateway-2")
	copied.get("/topics").want(200, "Sign out")
	sent := v.get("/new-topic").form("name", "once")
	v.send(sent).want(200, "Created topic")
	sent.action = copied.url + "/new-topic"
	v.send(sent).want(200, sentAlready)
	v.post("/logout")
	copied.await("/topics", loginPage)

	v.post("/login", "user", login.User, "password", login.Password).want(200, "Sign out")
	p.Kill("gateway-1")
	v.url = consoleOf(t, p, "gateway-2")
	if got := v.get("/nodes").want(200, "Sign out"); strings.Count(got.text, "storage-2/data") != 1 {
		t.Errorf("want each log directory once, got %s", got.text)
	}
	p.Start("gateway-1")
	p.AwaitReady("gateway-1")
	copied.url = consoleOf(t, p, "gateway-1")
	copied.await("/topics", loginPage)
}

func consoleOf(t *testing.T, p *testkit.Playground, gateway string) string {
	return "http://" + visit(t, "http://"+p.Process(gateway).Addresses["admin"], nil).get("/console").Request.URL.Host
}

func TestTenantSeesOnlyItsOwnInCI(t *testing.T) {
	slots.Parallel(t)
	own := "http://" + testkit.FreeAddress(t)
	c := start(t, properties{
		"listeners": "PLAINTEXT://" + testkit.FreeAddress(t) + ",ACME://" + testkit.FreeAddress(t), "tenant.listener.names": "ACME",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"console.listeners":              "http://" + testkit.FreeAddress(t) + "," + own, "console.listener.names": "PLAINTEXT,ACME",
	})
	c.topic("salaries", 1, kgo.StringRecord("private"))
	c.Commit("payroll", "salaries", 0)
	v := visit(t, own, nil)
	v.get("/topics").want(403)
	for _, args := range [][]string{{"acme", "listeners=ACME", "max.topics=5", "log.retention.ms=3d"}, {"globex"}} {
		testkit.CreateTenant(t, c.Admin, args...)
	}
	wantDefaults(t, v, "1", "delete")
	if strings.Contains(v.get("/new-topic").body, "Default: 7d") {
		t.Error("the form shows the cluster's retention, want none, because the tenant's differs")
	}
	v.post("/new-topic", "name", "orders").want(200, "Tenant acme", "Retention 3 days")
	v.post("/topics/orders/send", "value", "anvil").want(200, "anvil")
	c.setPassword("accountant", "private")
	v.post("/users/new", "name", "wile", "password", "p", "again", "p").want(200, "1 user", "wile", "!accountant")
	v.post("/users/delete?name=accountant", "confirm", "delete").want(404)
	for _, path := range sections {
		got := v.get(path)
		got.want(min(got.StatusCode, 403), "!salaries", "!payroll", "!globex", "!-orders", "!@acme")
	}
	v.get("/tenants").want(200, "Topics 1 5", "!Change limits", "!prefix=")
	v.get("/tenants?name=globex").want(404)
	for _, change := range []string{"limits", "suspend", "resume", "share", "unshare"} {
		v.post("/tenants/acme/"+change, "max.topics", "6").want(403)
	}
	operator := visit(t, c.url, nil)
	operator.get("/topics").want(200, "@acme/orders")
	operator.get("/tenants").want(200, "acme", "globex", "Topics 20%")
	operator.get("/tenants?name=nobody").want(404)
}
