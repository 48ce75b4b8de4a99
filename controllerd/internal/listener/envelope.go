package listener

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// envelope handles a request forwarded on behalf of a client (KIP-590).
func (l *Listener) envelope(ctx context.Context, c client, req *kmsg.EnvelopeRequest) *kmsg.EnvelopeResponse {
	resp := kmsg.NewPtrEnvelopeResponse()
	refuse := func(code errcode.Code) *kmsg.EnvelopeResponse {
		resp.ErrorCode = int16(code)
		return resp
	}
	var principal kmsg.DefaultPrincipalData
	if err := principal.ReadFrom(req.RequestPrincipal); err != nil || principal.Type == "" {
		return refuse(errcode.PrincipalDeserializationFailure)
	}
	host, ok := hostOf(req.ClientHostAddress)
	if !ok {
		return refuse(errcode.InvalidRequest)
	}
	_, inner, _, err := l.parse(req.RequestData)
	if err != nil || inner == nil || l.apis[inner.Key()].answer != nil && !l.apis[inner.Key()].forwards || kmsg.Key(inner.Key()) == kmsg.Envelope {
		// Only requests served by the active controller may be forwarded.
		return refuse(errcode.InvalidRequest)
	}
	c.via = "Envelope of " + c.principal + " at " + c.host
	c.groups = "" // They are the sender's, and an envelope has no place for the client's.
	// A sender that may not manage tokens itself cannot do so in another's name either.
	c.host = "/" + host
	c.principal = principal.Type + ":" + principal.Name
	c.tokenRequests = c.tokenRequests && !principal.TokenAuthenticated
	answer, err := l.respond(ctx, c, req.RequestData)
	if err != nil {
		return refuse(errcode.NotController)
	}
	resp.ResponseData = answer
	return resp
}
