package gateway

import (
	"context"
	"net/http"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// Console is the web console. It is a client of its gateway, which starts it once the listeners serve, and stops it last.
type Console interface {
	Start() error
	Stop(context.Context)
	URLs() []string
}

// ConsoleHost is what a gateway lends to its console.
type ConsoleHost struct {
	Settings *configdef.Node
	// Listeners open connections to the gateway within the process, with the logins and rights of any other client.
	Listeners []*listener.Local
	// Registry sends requests to the built-in schema registry as a user. It returns nil if that is off.
	Registry func(kafka *listener.Local, origin listener.Origin, user string, groups principal.Groups) http.RoundTripper
	// TenantMetrics serves /metrics at the addresses of listeners for tenants.
	TenantMetrics func(*listener.Local, listener.Origin, http.ResponseWriter, *http.Request)
	// Reports exchanges reports with the other gateways.
	Reports *reportrpc.Gatherer
}

func (g *Gateway) newConsole() (Console, error) {
	if g.deps.NewConsole == nil {
		return noConsole{}, nil
	}
	return g.deps.NewConsole(ConsoleHost{
		Settings:      g.settings.node,
		Listeners:     g.listeners.Locals(),
		Registry:      g.registry.Transport,
		TenantMetrics: g.scrapes.Serve,
		Reports:       g.reports,
	})
}

// ConsoleURLs returns where the web console listens; nothing before Start.
func (g *Gateway) ConsoleURLs() []string { return g.console.URLs() }

type noConsole struct{}

func (noConsole) Start() error         { return nil }
func (noConsole) Stop(context.Context) {}
func (noConsole) URLs() []string       { return nil }
