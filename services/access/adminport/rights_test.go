package adminport

import (
	"cmp"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/mtlstest"
	"chancery.example/chancery.git/services/base/telemetry"
)

func TestRightsWithoutCertificate(t *testing.T) {
	required := mtlstest.Identity(t, mtlstest.Issue(t), mtls.Storage, mtls.Require)
	for _, c := range []struct {
		name         string
		config       Config
		peer, header string
		names        bool
		profiles     int
	}{
		{"local", Config{HideNames: true}, "[::1]:1", "", true, http.StatusOK},
		{"remote", Config{}, "192.0.2.1:1", "", true, http.StatusForbidden},
		{"remote, with ACLs", Config{HideNames: true}, "192.0.2.1:1", "", false, http.StatusForbidden},
		{"through a local proxy", Config{}, "127.0.0.1:1", "X-Forwarded-For: x", true, http.StatusForbidden},
		{"an image on another site", Config{}, "127.0.0.1:1", "Sec-Fetch-Site: cross-site", true, http.StatusForbidden},
		{"a page whose name resolves to loopback", Config{Address: "127.0.0.1:9644"}, "127.0.0.1:1", "Host: pages.example:9644", false, http.StatusForbidden},
		{"the same, on a port for all hosts", Config{Address: ":9644"}, "127.0.0.1:1", "Host: pages.example", true, http.StatusForbidden},
		{"through a sidecar", Config{Address: ":9644"}, "127.0.0.6:1", "Host: 192.0.2.1:9644", true, http.StatusForbidden},
		{"at the wildcard address", Config{Address: ":9644"}, "[::1]:1", "Host: [::]:9644", true, http.StatusOK},
		{"at the configured name", Config{Address: "admin.example:9644"}, "127.0.0.1:1", "Host: Admin.example:9644", true, http.StatusOK},
		{"local, TLS required", Config{Identity: required}, "127.0.0.1:1", "", false, http.StatusForbidden},
	} {
		c.config.Logger = slog.New(slog.DiscardHandler)
		c.config.Metrics, _ = telemetry.NewMetrics()
		c.config.Metrics.Register(func(to *telemetry.Scrape) {
			for _, label := range []string{"topic", "tenant", "set_on"} {
				to.Gauge("chancery_size_by_"+label, "Size.", 1, label, "payroll")
			}
		})
		a := New(c.config)
		serve := func(path string) *httptest.ResponseRecorder {
			w := httptest.NewRecorder()
			r := httptest.NewRequest(http.MethodGet, path, nil)
			name, value, _ := strings.Cut(c.header, ": ")
			r.Header.Set(name, value)
			r.RemoteAddr = c.peer
			r.Host = cmp.Or(r.Header.Get("Host"), "localhost:9644")
			a.mux.ServeHTTP(w, r)
			return w
		}
		if got := serve("/debug/pprof/cmdline").Code; got != c.profiles {
			t.Errorf("%s: profiles answer %d, want %d", c.name, got, c.profiles)
		}
		if got := serve("/metrics").Body.String(); strings.Contains(got, "payroll") != c.names || !strings.Contains(got, "go_goroutines") {
			t.Errorf("%s: want runtime metrics, and topic names: %t; got\n%s", c.name, c.names, got)
		}
	}
}

func TestWhoOperatesAClusterWithACLs(t *testing.T) {
	const local, remote, unknown = "127.0.0.1:1", "192.0.2.1:1", -1
	certificates := mtlstest.Issue(t)
	other := os.Geteuid() + 1
	for _, c := range []struct {
		name    string
		hasACLs bool
		mode    mtls.Mode
		peer    string
		uid     int
		want    Right
	}{
		{"root", true, "", local, 0, Administer},
		{"the service's account", true, "", local, os.Geteuid(), Administer},
		{"another account", true, "", local, other, Observe},
		{"an unknown account", true, "", local, unknown, Observe},
		{"another host", true, "", remote, 0, Observe},
		{"another account, without ACLs", false, "", local, other, Operate},
		{"another host, without ACLs", false, "", remote, 0, Inspect},
		{"another account, TLS preferred", true, mtls.Prefer, local, other, Observe},
		{"root, TLS allowed", true, mtls.Allow, local, 0, Administer},
		{"root, TLS required", true, mtls.Require, local, 0, Probe},
	} {
		config := Config{HasACLs: func() bool { return c.hasACLs }, Logger: slog.New(slog.DiscardHandler)}
		config.Metrics, _ = telemetry.NewMetrics()
		if c.mode != "" {
			config.Identity = mtlstest.Identity(t, certificates, mtls.Storage, c.mode)
		}
		a := New(config)
		a.accountOf = func(*http.Request) (int, error) {
			if c.uid == unknown {
				return 0, errNoSocket
			}
			return c.uid, nil
		}
		r := httptest.NewRequest(http.MethodGet, "http://localhost:9644/", nil)
		r.RemoteAddr = c.peer
		for need := Probe; need <= Administer; need++ {
			if got := a.allows(r, need); got != (need <= c.want) {
				t.Errorf("%s has the right %d: got %t, want the rights up to %d", c.name, need, got, c.want)
			}
		}
	}
}

func TestCommandLineHidesSettings(t *testing.T) {
	got := strings.Join(hideSettings(strings.Fields("chancery all --data=d --set a=se=cret --set=b=secret --config f")), " ")
	if want := "chancery all --data=d --set a=[hidden] --set=b=[hidden] --config f"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
