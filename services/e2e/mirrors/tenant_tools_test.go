package mirrors

import (
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// loginFlags returns those with which a command is the admin of a tenant.
func (p *platform) loginFlags(tenant string) string {
	p.saveCredentials(tenant, "@"+tenant+"/admin", tenant)
	return " -b " + p.shared + " --command-config " + filepath.Join(p.all.Dir(), "credentials", tenant+".properties")
}

// applying returns a command line that applies a file.
func (p *platform) applying(text, flags string) string {
	path := filepath.Join(p.t.TempDir(), "cluster.yaml")
	must(p.t, os.WriteFile(path, []byte(text), 0o600))
	return "chancery apply -f " + path + " " + flags
}

// wantIn wants each text, or with a leading "!" its absence.
func wantIn(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if wanted, isNegated := strings.CutPrefix(text, "!"); strings.Contains(got, wanted) == isNegated {
			t.Errorf("got %s, want %q", got, text)
		}
	}
}

func TestFilesLeaveCopiedTenantsToTheirLink(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.addTenant("reader")
	east.Run("tenants alter acme max.topics=5")
	east.Run("tenants share @acme/orders --with reader")
	east.Run("policies set partitions --max 9 --tenant acme")
	east.Run("acls add --principal @acme/admin --consumer --topic orders --group g")
	east.Run("quotas set --user @acme/admin consumer_byte_rate=1048576")
	link := "links: {east: {source: '" + east.secure + "', credentials: east, tenants: '.*', exclude-tenants: own}}\n"
	west.refuses(west.applying(link+"tenants: {acme: {}}", "--dry-run"), "would create first")
	west.Shell().MustRun(west.applying(link+"tenants: {own: {}}", "--execute"))
	west.catchUp(east)
	west.awaitOutput("export --only shares", "reader", false)

	exported := west.Run("export 2>/dev/null")
	wantIn(t, exported, `tenants: ".*"`, "exclude-tenants: own", "  own:", "!acme", "!reader", "!topics: []", "!"+linkPassword)
	const manages = "manages: {tenants: '*', policies: '*', shares: '*', topics: '*', acls: '*', quotas: '*', links: '*'}\n"
	wantIn(t, west.Shell().MustRun(west.applying(exported+manages, "--prune --check")), "the link east has brought it")

	// What a file sets is an override, and what it leaves out stays.
	west.Shell().MustRun(west.applying("tenants: {acme: {max.connections: 7}}", "--prune --execute"))
	wantIn(t, west.Run("tenants describe acme -o json"), `"max.topics": "5"`, `"max.connections": "7"`)
	asAcme := west.loginFlags("acme")
	west.Shell().MustRun(west.applying("manages: {topics: '*', users: '*', acls: '*', quotas: '*'}\ntopics: {orders: {}}", "--prune --check"+asAcme))

	const there = "make the change there"
	newACL := "acls: [{principal: '@acme/shop', role: producer, topic: orders}]"
	for line, text := range map[string]string{
		west.applying(newACL, "--execute"):                              there,
		"echo p | chancery users set @acme/admin":                       there,
		"echo p | chancery users set shop" + asAcme:                     there,
		"chancery users delete @acme/admin":                             there,
		"chancery acls add --principal @acme/shop --producer --topic t": there,
		"chancery acls delete --principal @acme/admin --execute":        there,
		"chancery topics delete orders" + asAcme:                        there,
		"chancery topics delete @acme/orders":                           "delete it at the source first",
	} {
		west.refuses(line+" --dry-run", text)
		west.refuses(line, "")
	}

	west.Run("mirrors promote --link east --execute")
	east.awaitTenant("acme", mirror.Fenced)
	east.refuses("chancery acls add --principal @acme/shop --producer --topic t --dry-run", "is fenced")
	east.Run("acls delete --principal @acme/admin --execute --dry-run")
	east.Run("acls delete --principal @acme/admin --execute")
	west.Shell().MustRun(west.applying(exported+manages, "--prune --check"))
	wantIn(t, west.Run("export --only tenants"), "  acme:")
}

var markup = regexp.MustCompile(`(<[^>]*>|\s)+`)

// pageText logs in at a platform's console, and returns what a page says.
func (p *platform) pageText(console, path string) string {
	t := p.t
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	client := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: p.ca.Pool}, DisableKeepAlives: true}}
	form := url.Values{"user": {"link"}, "password": {linkPassword}}.Encode()
	req, err := http.NewRequestWithContext(wait.Context(t), http.MethodPost, console+"/login?next="+url.QueryEscape(path), strings.NewReader(form))
	must(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := client.Do(req)
	must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(t, err)
	return html.UnescapeString(markup.ReplaceAllString(string(body), " "))
}

func TestTheOperatorSeesWhatBecomesOfCopiedTenants(t *testing.T) {
	slots.Parallel(t)
	console := "https://" + testkit.FreeAddress(t)
	east, west := startPlatforms(t, nil, map[string]string{"console.listeners": console, "console.session.secret": strings.Repeat("0123456789abcdef", 4)})
	for _, name := range []string{"acme", "doomed", "mover", "namesake"} {
		east.addTenant(name, "orders")
	}
	west.addTenant("namesake")
	east.Run("tenants alter acme server.names=acme.example.com fetch.byte.rate=1024")
	east.as("acme").write("orders", 0, strings.Repeat("x", 200<<10))
	west.linkTo(east, "--tenants '.*'")
	west.awaitCopy(east.linkSide, east.prefixOf("acme")+"orders")
	west.awaitTenant("doomed", mirror.Mirroring)
	east.Run("tenants delete doomed --delete-topics")
	west.Run("mirrors promote --tenant mover --execute")
	west.awaitOutput("diagnose", "deleted at the source", true)

	wantIn(t, west.Shell().Run("chancery diagnose -o json"), "tenant-deleted-at-source", "tenant-left-out", "namesake: another tenant has its name", "server.names",
		"!mirror-stopped\"")
	wantIn(t, east.Shell().Run("chancery diagnose -o json"), "tenant-fenced", "!topic-fenced")
	wantIn(t, west.Shell().Run("chancery diagnose -o json"+west.loginFlags("acme")), "tenant-elsewhere")
	wantIn(t, west.pageText(console, "/tenants"), "acme active mirroring", "doomed suspended deleted-at-source", "mover active promoted")
	wantIn(t, west.pageText(console, "/tenants?name=acme"), "The link east copies this tenant")
	wantIn(t, west.pageText(console, "/mirrors"), "Tenants .*", "tenant namesake: another tenant", "@acme server.names")
	wantIn(t, west.pageText(console, "/mirrors/"+west.prefixOf("acme")+"orders"), "promote --link east --tenant acme")

	// The record was far beyond the tenant's rate.
	for _, p := range []*platform{east, west} {
		throttles, err := report.Throttles.Get(wait.Context(t), p.Client, report.ThrottlesQuery{})
		if err != nil || slices.ContainsFunc(throttles.Rows, func(r report.Throttle) bool { return r.Rate > 0 || !r.LastThrottled.IsZero() }) {
			t.Errorf("%s: got %+v, %v; want none of the rate used", p.name, throttles.Rows, err)
		}
	}
}

func TestADryRunCountsAllNewLinks(t *testing.T) {
	slots.Parallel(t)
	c := startOne(t, nil)
	links := make([]mirror.Link, 257)
	for i := range links {
		links[i] = mirror.Link{Name: fmt.Sprint("link-", i), Source: []string{c.address}, StartMs: mirror.Earliest}
	}
	admin := kafkaadmin.New(c.Client)
	if got := admin.PrecheckNewLinks(wait.Context(t), links[:256]); got.Refusal != nil || got.Unchecked != nil {
		t.Errorf("256 links: got %+v, want no objection", got)
	}
	wantIn(t, fmt.Sprint(admin.PrecheckNewLinks(wait.Context(t), links).Refusal), "link-256", "at most 256 links")
}
