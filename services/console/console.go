// Package console is the gateway's web interface.
//
// It owns the HTTP listeners and the session cookies, and keeps only sign-outs and the ids of sent forms between requests.
// Each page is built by a Kafka client that connects to this gateway, in process, as the user. A page must never reach the cluster
// in another way: that is what makes ACLs, quotas, tenants and the audit log apply.
package console

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	requestTimeout  = 20 * time.Second
	outboundTimeout = 10 * time.Second
	idleTimeout     = time.Minute
	// sideTimeout bounds the panels that a page can do without, so that it still opens when the quorum is lost.
	sideTimeout = 3 * time.Second
	// stopGrace is short because browsers open spare connections, for which Shutdown waits.
	stopGrace = time.Second
	// maxHeaderBytes leaves room for the cursor of a search in thousands of partitions.
	maxHeaderBytes = 512 << 10
)

// Deps are the dependencies of a console.
type Deps struct {
	Listeners []*listener.Local
	ClusterID func() string
	Version   string
	Logger    *slog.Logger
	Audit     *audit.Log
	Now       func() time.Time
	// Container means that the process runs in a container, whose loopback address nobody else can reach.
	Container bool
	// TenantMetrics serves /metrics at the addresses of listeners for tenants.
	TenantMetrics func(*listener.Local, listener.Origin, http.ResponseWriter, *http.Request)
	// Registry sends requests to the built-in schema registry as a user. It returns nil if that is off.
	Registry func(kafka *listener.Local, origin listener.Origin, user string, groups principal.Groups) http.RoundTripper
	// TenantOf returns the tenant who has a prefix, or nil.
	TenantOf func(tenant.Prefix) *tenant.Tenant
	// GatherSignOuts returns the SignOuts report of all reachable gateways.
	GatherSignOuts func(context.Context) []SignOut
}

// Console serves console.listeners.
type Console struct {
	*settings
	deps       Deps
	oidc       *oidcClient
	registries *registries
	// Logins have their own slots, so that strangers cannot hold up those who are signed in.
	// formSlots bounds the forms in memory, which are read before a page slot is taken.
	pageSlots, loginSlots, formSlots *ratelimit.Slots
	templates                        templatePool

	submissions submissions
	signOuts    signOuts
	stopPolling func()

	http    listener.FrontEnd
	polling sync.WaitGroup
}

// New checks the settings. With no console.listeners the console does nothing.
func New(node *configdef.Node, deps Deps) (c *Console, err error) {
	c = &Console{
		deps: deps, http: listener.FrontEnd{Name: "console"}, templates: make(templatePool, idleTemplateSets),
		pageSlots: ratelimit.NewSlots(16, 6), loginSlots: ratelimit.NewSlots(8, 2), formSlots: ratelimit.NewSlots(8, 2),
	}
	c.settings, err = readSettings(node, deps)
	if err != nil || len(c.sites) == 0 {
		return c, err
	}
	trust, err := tlsconfig.Open(tlsconfig.Settings{TruststoreLocation: configdef.ConsoleSSLTruststoreLocation.Of(node)})
	if err != nil {
		return nil, fmt.Errorf("console.ssl.truststore.location: %w", err)
	}
	trust.LogSkipped(deps.Logger)
	c.registries, err = newRegistries(node, trust.Roots(), deps.Logger)
	if err != nil {
		return nil, err
	}
	outbound := &http.Client{Timeout: outboundTimeout, Transport: &http.Transport{
		// Not http.ProxyFromEnvironment, which a controller in this process may have disabled.
		Proxy:           func(r *http.Request) (*url.URL, error) { return httpproxy.FromEnvironment().ProxyFunc()(r.URL) },
		TLSClientConfig: &tls.Config{RootCAs: trust.Roots()}, IdleConnTimeout: idleTimeout,
	}}
	c.oidc, err = newOIDCClient(node, c.sites, outbound)
	return c, err
}

// Start listens and serves. The Kafka listeners must be serving already.
func (c *Console) Start() error {
	if slices.ContainsFunc(c.sites, (*site).hasLogin) {
		ctx, cancel := context.WithCancel(context.Background())
		c.stopPolling = cancel
		c.polling.Go(func() { c.pollSignOuts(ctx) })
	}
	for _, at := range c.sites {
		if warning := c.warning(at); warning != "" {
			c.deps.Logger.Warn(warning, "address", at.address)
		}
		server := &http.Server{
			Handler: c.handler(at), MaxHeaderBytes: maxHeaderBytes,
			ReadTimeout: 2 * requestTimeout, ReadHeaderTimeout: requestTimeout, WriteTimeout: 3 * requestTimeout, IdleTimeout: idleTimeout,
		}
		if err := c.http.Serve(at.kafka, at.scheme, at.address, c.auto, server); err != nil {
			return fmt.Errorf("console.listeners: %w", err)
		}
	}
	return nil
}

// URLs returns where the console listens, after Start.
func (c *Console) URLs() []string { return c.http.URLs() }

// Stop gives the requests in flight a moment, and then aborts them.
func (c *Console) Stop(ctx context.Context) {
	c.http.Stop(ctx, stopGrace)
	if c.stopPolling != nil {
		c.stopPolling()
	}
	c.polling.Wait()
}
