package console

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const sessionSecret = "0123456789abcdef0123456789abcdef"

type properties = map[string]string

// consoleServer is one process with a console, and a super user's client.
type consoleServer struct {
	*testkit.Cluster
	*testkit.All
	t   *testing.T
	url string
}

var check = testkit.Must

func connect(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	return testkit.NewClient(t, append(options, kgo.SeedBrokers(address))...)
}

func start(t *testing.T, layers ...properties) *consoleServer {
	all := properties{"console.listeners": "http://" + testkit.FreeAddress(t), "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "1"}
	for _, layer := range layers {
		maps.Copy(all, layer)
	}
	c := &consoleServer{All: testkit.StartAll(t, testkit.AllOptions{Properties: all}), t: t}
	c.url, _, _ = strings.Cut(all["console.listeners"], ",")
	if listeners, ok := strings.CutPrefix(all["listeners"], "PLAINTEXT://"); ok {
		c.Bootstrap, _, _ = strings.Cut(listeners, ",")
	}
	c.Cluster = testkit.Connect(t, []string{c.Bootstrap})
	return c
}

// startSecure serves HTTPS with every way to log in. alice is a super user; bob, whose password is his name, has no rights.
// Single sign-on yields what token returns.
func startSecure(t *testing.T, l *testkit.Logins, token func() string, more properties) *consoleServer {
	c := start(t, l.Properties, properties{
		"console.listeners": "https://" + testkit.FreeAddress(t), "console.session.secret": sessionSecret,
		"console.oidc.issuer.url": startProvider(t, token), "console.oidc.client.id": "console", "console.oidc.client.secret": "s3cret",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:alice;User:ANONYMOUS",
	}, more)
	c.setPassword("bob", "bob")
	return c
}

// startProvider runs an OpenID provider that checks the client's secret and PKCE. Its host name makes it another site.
func startProvider(t *testing.T, token func() string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "http://" + r.Host
		proof := sha256.Sum256([]byte(r.FormValue("code_verifier")))
		switch _, secret, _ := r.BasicAuth(); {
		case r.URL.Path == "/.well-known/openid-configuration":
			json.NewEncoder(w).Encode(properties{"issuer": base, "authorization_endpoint": base + "/authorize", "token_endpoint": base + "/token"})
		case r.URL.Path == "/authorize":
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?"+form("state", r.FormValue("state"), "code", r.FormValue("code_challenge")), http.StatusFound) //nolint:gosec // That is what a provider does.
		case secret == "s3cret" && r.FormValue("code") == base64.RawURLEncoding.EncodeToString(proof[:]):
			json.NewEncoder(w).Encode(properties{"access_token": token()})
		default:
			http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
		}
	}))
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
}

func (c *consoleServer) setPassword(user, password string) {
	results, err := c.AdminClient.AlterUserSCRAMs(c.t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	check(c.t, err)
	check(c.t, results.Error())
}

func (c *consoleServer) topic(name string, partitions int32, records ...*kgo.Record) {
	c.CreateTopic(name, partitions, -1)
	c.Produce(name, records...)
}

func withHeader(r *kgo.Record, name, value string) *kgo.Record {
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	return r
}

// visitor is an HTTP client with cookies.
type visitor struct {
	*http.Client
	t      *testing.T
	url    string
	header http.Header
}

func visit(t *testing.T, address string, config *tls.Config) *visitor {
	jar, _ := cookiejar.New(nil)
	return &visitor{&http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}, t, address, http.Header{}}
}

// copy returns a visitor with copies of the cookies.
func (v *visitor) copy() *visitor {
	other := visit(v.t, v.url, nil)
	at, _ := url.Parse(v.url)
	other.Transport = v.Transport
	other.Jar.SetCookies(at, v.Jar.Cookies(at))
	return other
}

// await reloads a page until it shows a text.
func (v *visitor) await(path, text string) {
	v.t.Helper()
	wait.Until(v.t, fmt.Sprintf("%q on %s", text, path), func() error {
		got := v.get(path)
		if !strings.Contains(got.text, text) {
			return fmt.Errorf("the page says %.4000s", got.text)
		}
		got.want(200, text)
		return nil
	})
}

type response struct {
	*http.Response
	t *testing.T
	// text is the body without its markup.
	body, text string
}

func form(pairs ...string) string {
	values := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		values.Set(pairs[i], pairs[i+1])
	}
	return values.Encode()
}

func (v *visitor) get(path string) *response { return v.do(http.MethodGet, path, "") }

func (v *visitor) post(path string, pairs ...string) *response {
	return v.do(http.MethodPost, path, form(pairs...))
}

var markup = regexp.MustCompile(`(<[^>]*>|\s)+`)

func (v *visitor) do(method, target, body string) *response {
	if target[0] == '/' {
		target = v.url + target
	}
	req, err := http.NewRequestWithContext(v.t.Context(), method, target, strings.NewReader(body))
	check(v.t, err)
	req.Header = v.header.Clone()
	req.Host = v.header.Get("Host")
	req.Header.Set("Content-Type", cmp.Or(v.header.Get("Content-Type"), "application/x-www-form-urlencoded"))
	resp, err := v.Do(req)
	check(v.t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	check(v.t, err)
	return &response{resp, v.t, string(data), html.UnescapeString(markup.ReplaceAllString(string(data), " "))}
}

// want checks the status, and that the page shows each text, or with a leading "!" does not.
func (r *response) want(status int, texts ...string) *response {
	r.t.Helper()
	ok := r.StatusCode == status
	for _, text := range texts {
		text, absent := strings.CutPrefix(text, "!")
		ok = ok && strings.Contains(r.text, text) != absent
	}
	if !ok {
		r.t.Errorf("%s: want %d with %q, got %d: %.900s", r.Request.URL, status, texts, r.StatusCode, r.text)
	}
	return r
}

// attribute returns the quoted value that follows some markup; empty if there is none.
func (r *response) attribute(before string) string {
	_, rest, _ := strings.Cut(r.body, before+`="`)
	value, _, _ := strings.Cut(rest, `"`)
	return html.UnescapeString(value)
}

var sections = []string{"/", "/topics", "/schemas", "/groups", "/transactions", "/tiering", "/recovery", "/mirrors", "/zones", "/connections", "/quotas", "/tenants", "/acls", "/users", "/runbooks", "/nodes", "/gateways", "/balance", "/settings"}
