package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
)

// acls handles DescribeAcls, which the image answers, and CreateAcls and DeleteAcls, which go to the controller.
func (h *Handlers) acls(ctx context.Context, r *Request, q kmsg.Request) (*wire.Message, error) {
	switch resp, err := h.authorizer().Answer(h.Image(), r.Conn.Tenant, q); {
	case err != nil:
		return nil, err
	case resp != nil:
		return h.encode(r, resp), nil
	}
	return h.toController(ctx, r, q)
}
