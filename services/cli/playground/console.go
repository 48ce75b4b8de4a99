package playground

import (
	"context"
	"net/http"
)

// frontEndLine says where the first gateway serves the console or the schema registry; it is empty if that has none. The gateway
// chooses the port, and a route of its admin port leads there.
func (s *supervisor) frontEndLine(ctx context.Context, what, route string) string {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	children := s.all()
	gateway := children[len(children)-s.config.Gateways]
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+gateway.plan.addresses[addressAdmin]+route, http.NoBody)
	if err != nil {
		return ""
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusFound {
		return ""
	}
	return "The " + what + " is at " + resp.Header.Get("Location") + "\n"
}
