package gateway

import (
	"net/http"

	"chancery.example/chancery.git/gateway/internal/console"
)

func (g *Gateway) newConsole() (*console.Console, error) {
	return console.New(g.settings.node, console.Deps{
		Listeners: g.listeners.Locals(), Listen: g.deps.Listen, ClusterID: func() string { return g.deps.Image().ClusterID() },
		Version: g.config.Version, Logger: g.deps.Logger, Now: g.deps.Now,
	})
}

// ConsoleURLs returns where the web console listens; nothing before Start.
func (g *Gateway) ConsoleURLs() []string { return g.console.URLs() }

func (g *Gateway) redirectToConsole(w http.ResponseWriter, r *http.Request) {
	if urls := g.ConsoleURLs(); len(urls) > 0 {
		http.Redirect(w, r, urls[0], http.StatusFound)
		return
	}
	http.Error(w, "this gateway serves no console; set console.listeners", http.StatusNotFound)
}
