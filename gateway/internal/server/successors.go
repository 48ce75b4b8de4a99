package server

import (
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// A gateway closes a healthy connection only if the client has another gateway to go to.

// whose returns what decides which gateways can serve the connection's client.
func (c *conn) whose() metadata.Client {
	handlers := c.s.deps.Handlers
	client := routing.Client{ServerName: c.info.TenantHost, Tenant: c.info.Tenant, Local: c.info.Local}
	return handlers.Addresses.Whose(handlers.Image(), c.client.Listener, client)
}

// successors returns the epochs of the other gateways that can serve a client, by id.
func (s *Server) successors(client metadata.Client) map[int32]int64 {
	epochs := map[int32]int64{}
	for g := range metadata.GatewaysFor(s.deps.Handlers.Image(), client) {
		if g.ID != s.config.GatewayID {
			epochs[g.ID] = g.Epoch
		}
	}
	return epochs
}

// movable returns those of some connections that another gateway can take. The console's stay in their process.
func (s *Server) movable(conns ...*conn) (movable []*conn) {
	known := map[metadata.Client]bool{}
	for _, c := range conns {
		client := c.whose()
		if _, ok := known[client]; !ok {
			known[client] = len(s.successors(client)) > 0
		}
		if known[client] && !c.info.Local {
			movable = append(movable, c)
		}
	}
	return movable
}

// HasClientsToMove reports whether another gateway can take one of the connections.
func (s *Server) HasClientsToMove() bool { return len(s.movable(s.connections()...)) > 0 }

// clients returns one value for each kind of client that this gateway serves.
func (s *Server) clients() (all []metadata.Client) {
	for _, l := range s.deps.Listeners.Locals() {
		all = append(all, metadata.Client{Listener: l.Name(), Pool: s.deps.Handlers.Addresses.Pool()})
	}
	return all
}
