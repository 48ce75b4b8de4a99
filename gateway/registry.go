package gateway

import (
	"cmp"
	"net/http"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/registry"
)

func (g *Gateway) newRegistry(shared inbound.Gateway) (*registry.Registry, error) {
	return registry.New(registry.Deps{
		Gateway: shared, Listeners: g.listeners.Locals(), Controller: g.deps.Controller, Coordinator: g.deps.Coordinator,
		Authorizer: g.acls, Quotas: g.quotas, Usage: g.deps.Usage, Version: g.config.Version, Container: g.config.Container,
		TenantMetrics: g.scrapes.Serve,
	})
}

// RegistryURLs returns where the schema registry listens; nothing before Start.
func (g *Gateway) RegistryURLs() []string { return g.registry.URLs() }

func (g *Gateway) registryURLFor(c *inbound.Conn) string {
	return g.registry.Address(c.Listener, cmp.Or(c.TenantHost, g.own[c.Listener].Host))
}

// redirectTo serves a route of the admin port that leads to a front end, whose port the gateway may have chosen.
func redirectTo(what, key string, urls func() []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if urls := urls(); len(urls) > 0 {
			http.Redirect(w, r, urls[0], http.StatusFound)
			return
		}
		http.Error(w, "this gateway serves no "+what+"; set "+key, http.StatusNotFound)
	}
}
