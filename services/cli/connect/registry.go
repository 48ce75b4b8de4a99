package connect

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/admin/browse"
)

// Registry returns the schema registry at address, or else the one of the properties; nil if there is none.
func (t Target) Registry(address string) (*browse.Registry, error) {
	address = cmp.Or(address, t.Get("schema.registry.url"))
	if address == "" {
		return nil, nil
	}
	return t.registry(browse.RegistryConfig{URL: address}, t.Below("schema.registry."), false)
}

// BuiltInRegistry returns the registry that the cluster has named. That has the certificates and logins of the Kafka listener.
func (t Target) BuiltInRegistry(address string) (*browse.Registry, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("the cluster's schema registry: %w", err)
	}
	trust := maps.Clone(t.Properties)
	maps.Copy(trust, t.Below("schema.registry."))
	// HTTP sends the password itself, so it must not be more exposed there than it is on the way to Kafka.
	ip, _ := netip.ParseAddr(u.Hostname())
	exposed := !t.Encrypts() && !strings.HasPrefix(t.mechanism(), "SCRAM")
	inherit := exposed || t.Encrypts() && u.Scheme == "https" || ip.IsLoopback() || u.Hostname() == "localhost"
	return t.registry(browse.RegistryConfig{URL: address, BuiltIn: true}, trust, inherit)
}

func (t Target) mechanism() string {
	return strings.ToUpper(t.Get("sasl.mechanism", "sasl.mechanisms"))
}

func (t Target) registry(c browse.RegistryConfig, trust clientconfig.Properties, inherit bool) (_ *browse.Registry, err error) {
	c.UserInfo = t.Get("schema.registry.basic.auth.user.info", "basic.auth.user.info")
	c.BearerToken = t.Get("bearer.auth.token")
	c.TLS, err = trust.TLS()
	if err != nil {
		return nil, fmt.Errorf("schema registry: %w", err)
	}
	inherit = inherit || strings.EqualFold(t.Get("basic.auth.credentials.source"), "SASL_INHERIT")
	if inherit && t.LogsIn() && c.UserInfo+c.BearerToken == "" {
		c.Authorize, err = t.httpLogin()
		if err != nil {
			return nil, err
		}
	}
	return browse.NewRegistry(c)
}

// httpLogin takes the credentials from the first message of PLAIN or OAUTHBEARER, which know all the ways to configure them.
func (t Target) httpLogin() (func(*http.Request) error, error) {
	properties := maps.Clone(t.Properties)
	if strings.HasPrefix(t.mechanism(), "SCRAM") {
		properties["sasl.mechanism"] = "PLAIN"
	} else if t.mechanism() != "PLAIN" && t.mechanism() != "OAUTHBEARER" {
		return nil, nil
	}
	mechanism, err := properties.Login()
	return func(req *http.Request) error {
		_, first, err := mechanism.Authenticate(req.Context(), req.Host)
		if parts := strings.SplitN(string(first), "\x00", 3); len(parts) == 3 {
			req.SetBasicAuth(parts[1], parts[2])
		} else if _, rest, ok := strings.Cut(string(first), "\x01auth="); ok {
			bearer, _, _ := strings.Cut(rest, "\x01")
			req.Header.Set("Authorization", bearer)
		}
		return err
	}, err
}
