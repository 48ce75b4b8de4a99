package reportrpc

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/extensions/report"
)

// Controller takes a request to the active controller.
type Controller interface {
	Handle(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// AskController gets a report from the active controller, in the way in which clients get one from a gateway. A controller that
// does not have it ignores the question, which gives report.ErrUnsupported.
func AskController[Q report.Querier, T any](ctx context.Context, g *Gatherer, kind report.Kind[Q, T], q Q) (report.Result[T], error) {
	ctx, cancel := context.WithTimeout(ctx, 2*Timeout) // This covers a failover.
	defer cancel()
	return kind.Get(ctx, controllerRequestor{g}, q)
}

type controllerRequestor struct{ from *Gatherer }

// Request implements kmsg.Requestor.
func (c controllerRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	reply, err := c.from.Controller.Handle(ctx, &commonv1.Envelope{
		ApiKey: int32(req.Key()), ApiVersion: int32(req.GetVersion()), Body: req.AppendTo(nil), MetadataOffset: c.from.Image().Offset(), Trusted: true,
	})
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(reply.GetBody())
}
