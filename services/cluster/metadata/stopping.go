package metadata

import "strings"

// stoppingPrefix is put before the names of a gateway's endpoints while it stops. Controllers of every release store endpoints, and
// gateways of every release send no client to one that lacks the client's listener. No listener's name has lower-case letters.
const stoppingPrefix = "stopping/"

// StoppingEndpoint is the name under which a gateway registers an endpoint while it stops.
func StoppingEndpoint(name string) string { return stoppingPrefix + name }

// Stopping reports whether a gateway wants no new clients, because it is about to exit. It still serves those that it has, so it is
// not fenced, and keeps its epoch. Endpoint finds none of its listeners.
func (s *Service) Stopping() bool {
	return len(s.Endpoints) > 0 && strings.HasPrefix(s.Endpoints[0].Name, stoppingPrefix)
}

// TakesClients reports whether a gateway is neither fenced nor stopping.
func (s *Service) TakesClients() bool { return !s.Fenced && !s.Stopping() }
