package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/base/pattern"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
)

// Requests of transactional producers that their coordinator answers: AddPartitionsToTxn (24); AddOffsetsToTxn (25); EndTxn
// (26); and TxnOffsetCommit (28), which goes to the group's. Those about one transactional id travel unchanged.

// addPartitionsSeveral is the first version of AddPartitionsToTxn that is about several transactions.
const addPartitionsSeveral = 4

func (h *Handlers) addPartitionsToTxn(ctx context.Context, r *Request, q *kmsg.AddPartitionsToTxnRequest) (*wire.Message, error) {
	if r.Version < addPartitionsSeveral {
		return h.toShard(ctx, r, metadata.TransactionShard, q.TransactionalID, q), nil
	}
	type result = kmsg.AddPartitionsToTxnResponseTransaction
	type item = kmsg.AddPartitionsToTxnRequestTransaction
	f := newFanOut(metadata.TransactionShard,
		func(i item) string { return i.TransactionalID },
		func(q *kmsg.AddPartitionsToTxnRequest) *[]item { return &q.Transactions },
		func(p *kmsg.AddPartitionsToTxnResponse) *[]result { return &p.Transactions })
	return h.encode(r, f.perItem(ctx, h, r, q)), nil
}

// addOffsetsToTxn adds a group to a transaction, by the partition of the offsets topic that it is in: so there must be one.
func (h *Handlers) addOffsetsToTxn(ctx context.Context, r *Request, q *kmsg.AddOffsetsToTxnRequest) (*wire.Message, error) {
	if h.shardTopic(ctx, r, metadata.GroupShard) == nil {
		return h.encode(r, api.ErrorResponse(q, errcode.CoordinatorNotAvailable.Err())), nil
	}
	return h.toShard(ctx, r, metadata.TransactionShard, q.TransactionalID, q), nil
}

func (h *Handlers) endTxn(ctx context.Context, r *Request, q *kmsg.EndTxnRequest) (*wire.Message, error) {
	return h.toShard(ctx, r, metadata.TransactionShard, q.TransactionalID, q), nil
}

func (h *Handlers) describeTransactions(ctx context.Context, r *Request, req *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	type result = kmsg.DescribeTransactionsResponseTransactionState
	f := newFanOut(metadata.TransactionShard, itself,
		func(q *kmsg.DescribeTransactionsRequest) *[]string { return &q.TransactionalIDs },
		func(p *kmsg.DescribeTransactionsResponse) *[]result { return &p.TransactionStates })
	return f.perID(ctx, h, r, req), nil
}

// ListTransactions (66): the transactions of a node, or of the cluster where the client has not said which node it means.
// Version 1 filters by duration, 2 by a pattern of the id; the coordinators do that.
//
// As with ListGroups, a node's transactions are those whose partition of the internal topic it leads.
func (h *Handlers) listTransactions(ctx context.Context, r *Request, q *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrListTransactionsResponse()
	if p := q.TransactionalIDPattern; p != nil && *p != "" {
		if err := pattern.Check(*p); err != nil {
			return api.ErrorResponse(q, errcode.InvalidRegularExpression.Wrap(err)), nil
		}
	}
	topic := h.Image().TopicByName(metadata.TransactionShard.Topic())
	if topic == nil {
		return resp, nil // nobody has begun a transaction yet
	}
	parts, code := listShards[*kmsg.ListTransactionsResponse](ctx, h, r, metadata.TransactionShard, q)
	resp.ErrorCode = int16(code)
	addressed := h.addressedShards(r, topic)
	for _, part := range parts {
		resp.UnknownStateFilters = unique(part.UnknownStateFilters)
		if part.ErrorCode != 0 {
			resp.ErrorCode = part.ErrorCode
			resp.TransactionStates = nil
			return resp, nil
		}
		for _, t := range part.TransactionStates {
			if addressed(hash.TransactionPartition(t.TransactionalID, len(topic.Partitions))) {
				resp.TransactionStates = append(resp.TransactionStates, t)
			}
		}
	}
	return resp, nil
}
