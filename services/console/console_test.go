package console

import (
	"bytes"
	"encoding/json"
	"html"
	"log/slog"
	"net/http"
	"net/netip"
	"path"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/pki"
)

func TestSettings(t *testing.T) {
	ca := pki.New(t)
	keystore := ca.Issue("server").File
	const secret = " session.secret=0123456789abcdef0123456789abcdef"
	for _, c := range []struct{ kafka, console, want string }{
		{"PLAINTEXT", "", "no console"},
		{"PLAINTEXT", "listeners=auto", "through PLAINTEXT"},
		{"PLAINTEXT SASL_PLAINTEXT", "listeners=auto", "through SASL_PLAINTEXT"},
		{"PLAINTEXT SSL", "listeners=auto", "no console"},
		{"SASL_SSL", "listeners=auto", "no console"},
		{"PLAINTEXT", "listeners=http://[::1]:1", "through PLAINTEXT"},
		{"PLAINTEXT", "listeners=http://:1", "only be on loopback"},
		{"PLAINTEXT", "listeners=auto url=https://c.example", "only be on loopback"},
		{"PLAINTEXT", "--container listeners=http://:1", "through PLAINTEXT: the console has no authentication"},
		{"PLAINTEXT", "--container listeners=http://:1 url=https://c.example", "without console.url"},
		{"SASL_PLAINTEXT", "--container listeners=http://:1" + secret, "through SASL_PLAINTEXT: the console takes passwords"},
		{"SSL", "--container listeners=http://:1", "expected https"},
		{"PLAINTEXT", "listeners=localhost:1", "expected http://host:port"},
		{"PLAINTEXT", "listeners=auto listener.names=X", "not a client listener"},
		{"SSL", "listeners=http://localhost:1", "requires client certificates"},
		{"SSL", "listeners=https://:1", "through SSL"},
		{"SASL_SSL", "listeners=https://:1", "console.session.secret"},
		{"SASL_PLAINTEXT", "listeners=https://:1" + secret, "which has none"},
		{"SASL_PLAINTEXT", "listeners=http://:1" + secret, "unencrypted"},
		{"SASL_PLAINTEXT", "listeners=http://:1 url=https://c.example/" + secret, "through SASL_PLAINTEXT"},
		{"SASL_PLAINTEXT", "listeners=auto url=https://c.example/kafka?a", "expected https://host[:port][/path]"},
		{"SASL_PLAINTEXT", "listeners=auto oidc.issuer.url=http://i.example", "https URL"},
		{"SASL_PLAINTEXT", "listeners=auto oidc.issuer.url=https://i.example oidc.client.id=c", "expected OAUTHBEARER"},
	} {
		properties := map[string]string{
			"listeners": strings.ReplaceAll(c.kafka, " ", "://:1,") + "://:2", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
			"ssl.keystore.location": keystore, "ssl.truststore.location": ca.File, "ssl.client.auth": "required", "listener.name.sasl_ssl.ssl.client.auth": "required",
		}
		pairs, container := strings.CutPrefix(c.console, "--container")
		for pair := range strings.FieldsSeq(pairs) {
			key, value, _ := strings.Cut(pair, "=")
			properties["console."+key] = value
		}
		node := configdef.NewNode(properties)
		endpoints, _ := listener.Endpoints(node, api.Broker)
		server, err := listener.New(listener.Config{Node: node, Endpoints: endpoints},
			listener.Deps{Image: func() metadata.Reader { return metadata.Empty("") }, Logger: slog.New(slog.DiscardHandler), Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		got := "no console"
		if console, err := New(node, Deps{Listeners: server.Locals(), Container: container}); err != nil {
			got = err.Error()
		} else if len(console.sites) > 0 {
			got = "through " + console.sites[0].kafka.Name() + ": " + console.warning(console.sites[0])
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %q: got %q, want %q", c.kafka, c.console, got, c.want)
		}
	}
}

func TestEveryPostCountsAsAChange(t *testing.T) {
	for _, rt := range routes() {
		if rt.path == "/topics/{topic}/records/protos" && rt.access == readsRecords {
			continue // The upload stores nothing: it only redirects to a search.
		}
		if rt.access == public != strings.HasPrefix(rt.path, "/log") || rt.methods != http.MethodGet && rt.access < changes {
			t.Errorf("%s %s has access %d; want only logins public, and read-only mode to refuse every other POST", rt.methods, rt.path, rt.access)
		}
	}
}

func TestSealer(t *testing.T) {
	s := sealer{"secret", "scope"}
	now := time.Now()
	text, _ := s.seal("alice", now.Add(time.Hour))
	var got string
	if !s.open(text, now, &got) || got != "alice" {
		t.Errorf("opened %q, want alice", got)
	}
	for name, opened := range map[string]bool{
		"after its expiry": s.open(text, now.Add(time.Hour), &got), "truncated": s.open(text[:8], now, &got), "extended": s.open(text+"AAAA", now, &got),
		"with another secret": sealer{"other", "scope"}.open(text, now, &got), "in another scope": sealer{"secret", "other"}.open(text, now, &got),
	} {
		if opened {
			t.Errorf("a cookie opens %s", name)
		}
	}
}

func TestLocalPath(t *testing.T) {
	for _, next := range []string{"", "https://x.example", "//x.example", `/\x.example`, "/\t/x.example", `/a/../\x.example`} {
		if got := localPath(next); got != "/" {
			t.Errorf("localPath(%q) = %q, want /", next, got)
		}
	}
}

func TestClientAddress(t *testing.T) {
	for _, c := range [][3]string{{"192.0.2.1", "10.0.0.9", "192.0.2.1"}, {"10.0.0.1", "10.0.0.9, 192.0.2.2, 10.0.0.2", "192.0.2.2"}, {"10.0.0.1", "x", "10.0.0.1"}} {
		r := &http.Request{RemoteAddr: c[0] + ":1", Header: http.Header{"X-Forwarded-For": {c[1]}}}
		if got := clientAddress(r, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}); got.String() != c[2] {
			t.Errorf("from %s for %q: got %s, want %s", c[0], c[1], got, c[2])
		}
	}
}

func FuzzUsersText(f *testing.F) {
	for _, seed := range []string{"", "..", "~", "a//b", `{"a\"":[1,{},"<b> "], "b":null}`, `["\`, "]]\u202e\x00\xff"} {
		f.Add(seed)
	}
	own := regexp.MustCompile(`</?mark>|<span class="json-\w+">|</span>`)
	f.Fuzz(func(t *testing.T, text string) {
		if got := groupName(path.Base(path.Clean(groupPath(text)))); got != text {
			t.Errorf("the path of group %q leads to %q", text, got)
		}
		shown := own.ReplaceAllString(string(highlight(text, true)), "")
		if strings.ContainsAny(shown, "<>\"\u202e\x00") {
			t.Errorf("%q is shown as %q, want only text", text, shown)
		}
		var got, want bytes.Buffer
		if json.Compact(&want, []byte(text)) == nil && reveal(text) == text {
			json.Compact(&got, []byte(html.UnescapeString(shown)))
			if got.String() != want.String() {
				t.Errorf("highlighting changed %s to %s", &want, shown)
			}
		}
	})
}
