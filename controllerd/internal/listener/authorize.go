package listener

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/delegation"
)

// errLoading closes the connection, so that the client tries again or elsewhere; it would take a denial as final.
var errLoading = errors.New("this controller is still loading the ACLs and serves only super users")

// authorized returns the response body for as much of a request as the client is allowed.
func (l *Listener) authorized(ctx context.Context, c client, h header, req kmsg.Request, names *naming.Exchange) ([]byte, error) {
	if resp := delegation.NotAllowed(req, c.principal); resp != nil && !c.tokenRequests {
		return api.AppendResponse(nil, resp), nil
	}
	if kmsg.Key(h.key) != kmsg.ApiVersions && l.isLoadingFor(c) {
		return nil, errLoading
	}
	v := l.access(c, h).Check(req)
	if v.Response != nil {
		return api.AppendResponse(nil, v.Response), nil
	}
	if names.Refusal != nil {
		return v.Amend(h.key, h.version, api.AppendResponse(nil, api.ErrorResponse(req, names.Refusal)))
	}
	body := names.Body
	if v.Narrowed {
		body = req.AppendTo(nil)
	}
	reply, err := l.execute(ctx, c, h, req, body)
	if err != nil {
		return nil, err
	}
	return v.Amend(h.key, h.version, reply)
}

// isLoadingFor reports whether the metadata that decides about a client is still missing. An empty image does not show that the
// cluster has no authorizer.
func (l *Listener) isLoadingFor(c client) bool {
	image := l.State().Image
	if z := l.Authorizer.In(image); z != nil {
		return !z.Trusts(c.principal, c.groups) && !l.CaughtUp()
	}
	return l.Authorizer != nil && image.Offset() < 0
}

func (l *Listener) access(c client, h header) *authorizer.Access {
	who := authorizer.Client{Client: c.sender(h), Groups: c.groups, On: api.Controller}
	image := l.State().Image
	return l.Authorizer.In(image).Begin(image, api.Lookup(h.key), who)
}

func (l *Listener) acls(_ client, req kmsg.Request) (kmsg.Response, error) {
	image := l.State().Image
	return l.Authorizer.In(image).Answer(image, "", req)
}
