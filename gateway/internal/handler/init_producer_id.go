package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
)

// InitProducerId (22): gives a producer its id and epoch.
//
// A producer without a transactional id gets the next id of a block that this gateway has from the controller. One with a
// transactional id is the business of its coordinator. Version 2 is flexible, 3 brings the id and epoch that a producer
// has already, 4 PRODUCER_FENCED, 5 TRANSACTION_ABORTABLE.

func (h *Handlers) initProducerID(ctx context.Context, r *Request, req *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if (req.ProducerID == -1) != (req.ProducerEpoch == -1) {
		resp.ErrorCode = int16(errcode.InvalidRequest)
		return resp, nil
	}
	if req.TransactionalID != nil {
		return h.initTransactional(ctx, r, *req.TransactionalID, resp)
	}
	h.producerIDs.Follow(h.Image())
	id, err := h.producerIDs.Next(ctx)
	if err != nil {
		h.Logger.Warn("cannot allocate producer ids", "error", err)
		// The producer asks again, as it does of a Kafka broker that has run out of ids for the moment.
		resp.ErrorCode = int16(errcode.CoordinatorLoadInProgress)
		return resp, nil
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp, nil
}

func (h *Handlers) initTransactional(ctx context.Context, r *Request, id string, failed *kmsg.InitProducerIDResponse) (kmsg.Response, error) {
	if id == "" {
		failed.ErrorCode = int16(errcode.InvalidRequest)
		return failed, nil
	}
	reply, err := h.askShard(ctx, r, metadata.TransactionShard, id)
	resp := &kmsg.InitProducerIDResponse{Version: r.Version}
	if err := cmp.Or(err, resp.ReadFrom(reply.GetBody())); err != nil {
		failed.ErrorCode = int16(coordinatorCode(err))
		return failed, nil
	}
	return resp, nil
}
