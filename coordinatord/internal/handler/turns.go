package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A scan is a request whose cost follows from what is stored. Scans take turns, so that an owner's many connections neither queue
// up in a shard ahead of everybody else, nor hold many copies of its state at once.
const maxScans, maxScansPerOwner = 64, 4

// smallFetchBytes is the size up to which an OffsetFetch that names its partitions is an ordinary step of a consumer's start.
const smallFetchBytes = 16 << 10

func isScan(req kmsg.Request, sizeBytes int) bool {
	switch q := req.(type) {
	case *kmsg.ListGroupsRequest, *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.ShareGroupDescribeRequest,
		*kmsg.StreamsGroupDescribeRequest, *kmsg.ListTransactionsRequest, *kmsg.DescribeTransactionsRequest:
		return true
	case *kmsg.OffsetFetchRequest:
		return sizeBytes > smallFetchBytes || len(q.Groups) > 1 || q.Topics == nil && (len(q.Groups) == 0 || q.Groups[0].Topics == nil)
	}
	return false
}

// awaitTurn waits until a request may run, and returns the function that ends its turn.
func (h *Handler) awaitTurn(ctx context.Context, e *commonv1.Envelope, req kmsg.Request) (func(), error) {
	if !isScan(req, len(e.GetBody())) {
		return func() {}, nil
	}
	return h.scans.Acquire(ctx, cmp.Or(string(tenant.PrefixOfPrincipal(e.GetPrincipal())), e.GetPrincipal()))
}
