package kafkaadmin

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// PrecheckNewLinks asks whether the cluster has room for several more links. It counts them only if they come in one request.
func (a *Admin) PrecheckNewLinks(ctx context.Context, links []mirror.Link) Precheck {
	if len(links) < 2 {
		return Precheck{}
	}
	req := mirror.Request(true, lists.Map(links, func(l mirror.Link) mirror.Change {
		l.Tenant = "" // It may not exist yet.
		return mirror.Change{Action: mirror.CreateLink, Link: &l, LinkName: l.Name}
	})...)
	unchecked := Unchecked("the cluster's limit on links")
	gateway, err := a.oneGateway(ctx) // The client would split the request.
	if err != nil {
		return unchecked
	}
	resp, err := req.RequestWith(ctx, gateway)
	if err != nil {
		return unchecked
	}
	refusals, err := mirror.Refusals(req, resp)
	if err != nil {
		return unchecked
	}
	for i, refusal := range refusals {
		if errcode.Of(refusal) == errcode.PolicyViolation {
			return Precheck{Refusal: fmt.Errorf("link %q, number %d of the %d new ones, would be refused: %w", links[i].Name, i+1, len(links), refusal)}
		}
	}
	return Precheck{}
}
