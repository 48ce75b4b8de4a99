package handler

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
)

// acls handles DescribeAcls, which the image answers, and CreateAcls and DeleteAcls, which go to the controller.
func (h *Handlers) acls(ctx context.Context, r *Request) (*wire.Message, error) {
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, wire.ErrMalformed
	}
	switch resp, err := h.Authorizer.Answer(h.Image(), r.Conn.Tenant, q); {
	case err != nil:
		return nil, err
	case resp != nil:
		return h.encode(r, resp), nil
	}
	return h.toController(ctx, r)
}
