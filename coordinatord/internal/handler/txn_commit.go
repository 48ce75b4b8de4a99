package handler

import (
	"cmp"
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/transactionclient"
)

// The versions of TxnOffsetCommit that matter.
const (
	// txnCommitLoading is the first one whose clients understand COORDINATOR_LOAD_IN_PROGRESS.
	txnCommitLoading = 2
	// txnCommitAbortable is the first one whose clients understand TRANSACTION_ABORTABLE.
	txnCommitAbortable = 4
	// txnCommitAdds is the first one that adds the group to the transaction (KIP-890, transaction version 2).
	txnCommitAdds = 5
	// txnCommitTopicIDs is the first one that names topics by id.
	txnCommitTopicIDs = 6
)

// verifyAttempts limits how often a verification is repeated after a marker invalidated it.
const verifyAttempts = 3

// TxnOffsetCommit.
//
//	v2 leader epoch   v3 flexible, members   v4 TRANSACTION_ABORTABLE   v5 adds the group to the transaction   v6 topic ids
//
// As with OffsetCommit, topics and partitions that do not exist are refused one by one.
func (h *Handler) txnOffsetCommit(ctx context.Context, c call, req *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	command := &group.CommitInTransaction{ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	command.Group = req.Group
	command.MemberID = req.MemberID
	command.InstanceID = req.InstanceID
	command.Generation = req.Generation
	command.APIVersion = req.Version
	command.RetentionMs = -1
	all := preparedCommit{command: &command.CommitOffsets}
	if err := h.addOffsetsTo(ctx, c, &all, asPlainCommit(req.Topics), req.Version >= txnCommitTopicIDs); err != nil {
		return nil, err
	}
	if all.none() {
		return txnCommitResponse(all.finish(group.CommitReply{}, errcode.None)), nil
	}
	reply, code, err := h.commitInTransaction(ctx, c, req, command)
	if err != nil {
		return nil, err
	}
	code = cmp.Or(code, reply.Code)
	if code == errcode.CoordinatorLoadInProgress && req.Version < txnCommitLoading {
		code = errcode.CoordinatorNotAvailable
	}
	return txnCommitResponse(all.finish(reply.CommitReply, code)), nil
}

func asPlainCommit(topics []kmsg.TxnOffsetCommitRequestTopic) []kmsg.OffsetCommitRequestTopic {
	plain := make([]kmsg.OffsetCommitRequestTopic, len(topics))
	for i, t := range topics {
		plain[i].Topic = t.Topic
		plain[i].TopicID = t.TopicID
		for _, p := range t.Partitions {
			plain[i].Partitions = append(plain[i].Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			})
		}
	}
	return plain
}

func txnCommitResponse(topics []topicCodes) *kmsg.TxnOffsetCommitResponse {
	r := kmsg.NewPtrTxnOffsetCommitResponse()
	for _, t := range topics {
		to := kmsg.TxnOffsetCommitResponseTopic{Topic: t.topic, TopicID: t.id}
		for _, p := range t.partitions {
			to.Partitions = append(to.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.partition, ErrorCode: int16(p.code)})
		}
		r.Topics = append(r.Topics, to)
	}
	return r
}

// commitInTransaction commits offsets in a transaction. For a transaction's first commit the shard only returns a guard. The transaction
// coordinator must then confirm that the shard's partition is in the transaction, and the command is repeated with that guard.
func (h *Handler) commitInTransaction(ctx context.Context, c call, req *kmsg.TxnOffsetCommitRequest, command *group.CommitInTransaction) (group.TxnCommitReply, errcode.Code, error) {
	var none group.TxnCommitReply
	if req.Group == "" {
		return none, errcode.InvalidGroupId, nil
	}
	if req.ProducerID < 0 {
		if req.TransactionalID == "" {
			return none, errcode.InvalidRequest, nil
		}
		return none, errcode.InvalidProducerIdMapping, nil
	}
	if req.ProducerEpoch < 0 {
		// The epoch is invalid. The transaction coordinator decides whether the producer id is wrong too.
		code, err := h.verifyTransaction(ctx, c, req)
		return none, cmp.Or(code, errcode.InvalidProducerEpoch), err
	}
	// Tenants share this partition, so an unverified commit could fence the producer of another one.
	command.Trusted = req.Version < txnCommitAdds && !h.config.VerifyTransactions(command.Image) && tenant.PrefixOf(req.Group) == ""
	for range verifyAttempts {
		reply, code, err := do[group.TxnCommitReply](ctx, h, c, command)
		if err != nil || code != errcode.None || reply.Guard == 0 {
			return reply, code, err
		}
		code, err = h.verifyTransaction(ctx, c, req)
		if err != nil || code != errcode.None {
			return none, code, err
		}
		command.Verified = reply.Guard
	}
	return none, errcode.InvalidTxnState, nil
}

// verifyTransaction asks the transaction coordinator whether the shard's partition is in the transaction.
func (h *Handler) verifyTransaction(ctx context.Context, c call, req *kmsg.TxnOffsetCommitRequest) (errcode.Code, error) {
	answer := make(chan errcode.Code, 1)
	h.config.AskTransaction(&transactionclient.Question{
		TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch, Add: req.Version >= txnCommitAdds,
		Partitions: []transactionclient.Partition{{Topic: internaltopic.ConsumerOffsets, Partition: c.shard, Done: func(code errcode.Code) { answer <- code }}},
	})
	select {
	case code := <-answer:
		return unverified(code, req.Version), nil
	case <-ctx.Done():
		return errcode.None, ctx.Err()
	}
}

// unverified maps a failed verification to the error that Kafka returns to the client.
func unverified(code errcode.Code, version int16) errcode.Code {
	switch code {
	case errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case errcode.TransactionAbortable:
		if version < txnCommitAbortable {
			return errcode.InvalidTxnState
		}
	case errcode.NetworkException:
		return errcode.CoordinatorLoadInProgress
	case errcode.UnknownTopicOrPartition, errcode.NotEnoughReplicas, errcode.RequestTimedOut:
		return errcode.CoordinatorNotAvailable
	}
	return code
}

// WriteTxnMarkers, for the partition of the offsets topic that is this shard.
func (h *Handler) writeTxnMarkers(ctx context.Context, c call, req *kmsg.WriteTxnMarkersRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrWriteTxnMarkersResponse()
	r.Markers = make([]kmsg.WriteTxnMarkersResponseMarker, len(req.Markers))
	errs := make([]error, len(req.Markers))
	var written sync.WaitGroup
	for i := range req.Markers {
		m := &req.Markers[i]
		out := &r.Markers[i]
		out.Default()
		out.ProducerID = m.ProducerID
		written.Go(func() {
			code, err := h.endTransaction(ctx, c, m)
			errs[i] = err
			for _, t := range m.Topics {
				topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
				topic.Topic = t.Topic
				for _, p := range t.Partitions {
					place := kmsg.NewWriteTxnMarkersResponseMarkerTopicPartition()
					place.Partition = p
					place.ErrorCode = int16(code)
					if t.Topic != internaltopic.ConsumerOffsets || p != c.shard {
						place.ErrorCode = int16(errcode.UnknownTopicOrPartition)
					}
					topic.Partitions = append(topic.Partitions, place)
				}
				out.Topics = append(out.Topics, topic)
			}
		})
	}
	written.Wait()
	return r, cmp.Or(errs...)
}

// endTransaction writes one marker. A coordinator of transactions expects codes of partitions, not those of groups.
func (h *Handler) endTransaction(ctx context.Context, c call, m *kmsg.WriteTxnMarkersRequestMarker) (errcode.Code, error) {
	switch {
	case m.ProducerID < 0 || m.ProducerEpoch == recordbatch.NoProducerEpoch:
		return errcode.UnknownServerError, nil // as for any other partition
	case m.ProducerEpoch < 0:
		return errcode.InvalidProducerEpoch, nil
	}
	reply, code, err := do[errcode.Code](ctx, h, c, &group.EndTransaction{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch,
		Commit: m.Committed, Version: int16(m.TransactionVersion),
	})
	switch code {
	case errcode.None:
		return reply, err
	case errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress, errcode.NotCoordinator:
		return errcode.NotLeaderOrFollower, err
	}
	return code, err
}
