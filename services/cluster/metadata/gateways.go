package metadata

import (
	"iter"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Client has all that decides which gateways can serve a client. Equal values have the same gateways.
type Client struct {
	Listener string
	Pool     nodepool.Name
}

// GatewaysFor returns the gateways that can serve a client now, ordered by id. A client is sent only to these, and its connection is
// closed only for one of them.
func GatewaysFor(image Reader, client Client) iter.Seq[*Service] {
	return func(yield func(*Service) bool) {
		for _, gateway := range image.Services(Gateway) {
			if gateway.TakesClients() && gateway.isFor(client) && !yield(gateway) {
				return
			}
		}
	}
}

// isFor reports whether a gateway's settings let it serve a client, whatever its state is.
func (s *Service) isFor(client Client) bool {
	_, listens := s.Endpoint(client.Listener)
	return listens && s.Pool == client.Pool
}

// IsServed reports whether some gateway can serve a client now.
func IsServed(image Reader, client Client) bool {
	for range GatewaysFor(image, client) {
		return true
	}
	return false
}
