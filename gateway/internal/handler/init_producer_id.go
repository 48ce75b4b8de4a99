package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// InitProducerId (22): gives a producer its id and epoch.
//
// A producer without a transactional id gets the next id of a block that this gateway has from the controller. One with a
// transactional id is the business of its coordinator. Version 2 is flexible, 3 brings the id and epoch that a producer
// has already, 4 PRODUCER_FENCED, 5 TRANSACTION_ABORTABLE.

func (h *Handlers) initProducerID(ctx context.Context, r *Request, req *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	id := req.TransactionalID
	if (req.ProducerID == -1) != (req.ProducerEpoch == -1) || id != nil && *id == "" {
		return api.ErrorResponse(req, errcode.InvalidRequest.Err()), nil
	}
	if id != nil {
		reply, err := h.askShard(ctx, r, metadata.TransactionShard, *id)
		resp := req.ResponseKind()
		if err == nil {
			err = resp.ReadFrom(reply.GetBody())
		}
		if err != nil {
			return api.ErrorResponse(req, coordinatorCode(err).Err()), nil
		}
		return resp, nil
	}
	h.producerIDs.Follow(h.Image())
	producerID, err := h.producerIDs.Next(ctx)
	if err != nil {
		h.Logger.Warn("cannot allocate producer ids", "error", err)
		// The producer asks again, as it does of a Kafka broker that has run out of ids for the moment.
		return api.ErrorResponse(req, errcode.CoordinatorLoadInProgress.Err()), nil
	}
	return &kmsg.InitProducerIDResponse{ProducerID: producerID}, nil
}
