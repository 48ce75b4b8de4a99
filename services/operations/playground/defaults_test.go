package playground

import (
	"log/slog"
	"maps"
	"testing"
)

func TestAStartWithoutItsFlagsEndsTheAuthorizerButShortensNoRetention(t *testing.T) {
	c := Config{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Dir: t.TempDir(), BasePort: 1000}
	defaults := map[string]string{"authorizer.class.name": ""}
	for i, start := range []struct {
		tenants   bool
		set, want map[string]string
	}{
		{false, nil, nil},
		{true, map[string]string{"log.retention.hours": "4320"}, map[string]string{"authorizer.class.name": standardAuthorizer}},
		{false, nil, defaults},
		{false, nil, defaults},
		{true, map[string]string{"log.retention.hours": "4320"}, map[string]string{"authorizer.class.name": standardAuthorizer}},
	} {
		c.Tenants = start.tenants
		c.Overrides = start.set
		s, err := newSupervisor(c, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for _, child := range s.children {
			got := child.plan.formerProperties()
			maps.DeleteFunc(got, func(key, _ string) bool { return key != "authorizer.class.name" && key != "log.retention.ms" })
			if !maps.Equal(got, start.want) {
				t.Errorf("start %d of %s: got %v, want %v", i+1, child.plan.name, got, start.want)
			}
		}
	}
}

func TestOnlyACLsWithoutCertificatesAskForPlaintext(t *testing.T) {
	for _, c := range []struct {
		config Config
		want   string
	}{
		{Config{}, ""},
		{Config{Tenants: true}, "plaintext"},
		{Config{Overrides: map[string]string{authorizerKey: standardAuthorizer}}, "plaintext"},
		{Config{Tenants: true, Secure: true}, ""},
	} {
		c.config.Storage = 1
		c.config.Gateways = 1
		c.config.Controllers = 1
		for _, p := range plan(c.config, resized{}) {
			if got := p.properties["cluster.ssl.mode"]; got != c.want {
				t.Errorf("%s of %+v: got the mode %q, want %q", p.name, c.config, got, c.want)
			}
		}
	}
}
