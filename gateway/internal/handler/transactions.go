package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/pattern"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Requests of transactional producers that their coordinator answers: AddPartitionsToTxn (24); AddOffsetsToTxn (25); EndTxn
// (26); and TxnOffsetCommit (28), which goes to the group's. Those about one transactional id travel unchanged.

// addPartitionsSeveral is the first version of AddPartitionsToTxn that is about several transactions.
const addPartitionsSeveral = 4

func (h *Handlers) addPartitionsToTxn(ctx context.Context, r *Request) (*wire.Message, error) {
	if r.Version < addPartitionsSeveral {
		return toTransaction(addPartitionsID)(h, ctx, r)
	}
	return on((*Handlers).addPartitionsToTxns)(h, ctx, r)
}

func addPartitionsID(q *kmsg.AddPartitionsToTxnRequest) string { return q.TransactionalID }

// addPartitionsToTxns sends each shard its transactions.
func (h *Handlers) addPartitionsToTxns(ctx context.Context, r *Request, q *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	type transaction = kmsg.AddPartitionsToTxnRequestTransaction
	type result = kmsg.AddPartitionsToTxnResponseTransaction
	return perItem(ctx, h, r, metadata.TransactionShard, q,
		func(q *kmsg.AddPartitionsToTxnRequest) *[]transaction { return &q.Transactions },
		func(t *transaction) string { return t.TransactionalID },
		func(s *kmsg.AddPartitionsToTxnResponse) *[]result { return &s.Transactions }, failedTransaction)
}

func failedTransaction(t *kmsg.AddPartitionsToTxnRequestTransaction, code errcode.Code) kmsg.AddPartitionsToTxnResponseTransaction {
	out := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
	for _, topic := range t.Topics {
		o := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			o.Partitions = append(o.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: int16(code)})
		}
		out.Topics = append(out.Topics, o)
	}
	return out
}

// addOffsetsToTxn adds a group to a transaction, by the partition of the offsets topic that it is in: so there must be one.
func (h *Handlers) addOffsetsToTxn(ctx context.Context, r *Request) (*wire.Message, error) {
	if h.shardTopic(ctx, r, metadata.GroupShard) == nil {
		return h.encode(r, api.ErrorResponse(kmsg.NewPtrAddOffsetsToTxnRequest(), errcode.CoordinatorNotAvailable.Err())), nil
	}
	return toTransaction(addOffsetsID)(h, ctx, r)
}

func addOffsetsID(q *kmsg.AddOffsetsToTxnRequest) string { return q.TransactionalID }

func endTxnID(q *kmsg.EndTxnRequest) string { return q.TransactionalID }

func txnOffsetCommitGroup(q *kmsg.TxnOffsetCommitRequest) string { return q.Group }

// DescribeTransactions (65): each id is described by the coordinator that has it.
func (h *Handlers) describeTransactions(ctx context.Context, r *Request, q *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.TransactionShard, q,
		func(q *kmsg.DescribeTransactionsRequest) *[]string { return &q.TransactionalIDs }, plainID,
		func(s *kmsg.DescribeTransactionsResponse) *[]kmsg.DescribeTransactionsResponseTransactionState {
			return &s.TransactionStates
		},
		func(t *kmsg.DescribeTransactionsResponseTransactionState) string { return t.TransactionalID })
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
	for _, part := range parts {
		resp.UnknownStateFilters = unique(part.UnknownStateFilters)
		if part.ErrorCode != 0 {
			resp.ErrorCode, resp.TransactionStates = part.ErrorCode, nil
			return resp, nil
		}
		for _, t := range part.TransactionStates {
			shard := hash.TransactionPartition(t.TransactionalID, len(topic.Partitions))
			if r.Conn.NodeID == inbound.UnknownNode || topic.Partitions[shard].Leader == r.Conn.NodeID {
				resp.TransactionStates = append(resp.TransactionStates, t)
			}
		}
	}
	return resp, nil
}
