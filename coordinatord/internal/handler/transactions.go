package handler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/termination"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// TransactionShards executes commands on the transaction shards of this instance, as Shards does on those of groups.
type TransactionShards interface {
	DoTransaction(ctx context.Context, shard int32, metadataOffset int64, command txn.Command) (txn.Reply, error)
	DoAllTransactions(ctx context.Context, metadataOffset int64, command txn.Command) ([]txn.Reply, error)
}

// TransactionConfig holds the limits checked before a shard is asked, and the source of producer ids.
type TransactionConfig struct {
	// MaxTimeout is transaction.max.timeout.ms.
	MaxTimeout func() time.Duration
	// ProducerID allocates an unused producer id.
	ProducerID func(ctx context.Context) (int64, error)
}

// Transactions answers the requests about transactional ids. It is safe for concurrent use.
type Transactions struct {
	config TransactionConfig
	shards TransactionShards
	Handler
}

// The versions of the requests about transactions that matter.
const (
	// fencedInit, fencedAdd and fencedEnd are the first versions whose clients understand PRODUCER_FENCED.
	fencedInit = 4
	fencedAdd  = 2
	fencedEnd  = 2
	// addSeveral is the first version of AddPartitionsToTxn with several transactions, which storage nodes send.
	addSeveral = 4
	// endBumps is the first version of EndTxn that bumps the producer epoch.
	endBumps = 5
	// epochPerTransaction is the transaction.version in which each transaction has a producer epoch of its own (KIP-890).
	epochPerTransaction int16 = 2
)

// maxConcurrentAdds bounds the transactions of one request that wait for the log together.
const maxConcurrentAdds = 32

// NewTransactions creates a handler.
func NewTransactions(config TransactionConfig, shards TransactionShards, images Images) *Transactions {
	h := &Transactions{config: config, shards: shards, Handler: Handler{images: images, scans: ratelimit.NewSlots(maxScans, maxScansPerOwner)}}
	h.apis = map[kmsg.Key]handleFunc{
		kmsg.InitProducerID:       typed(h.initProducerID),
		kmsg.AddPartitionsToTxn:   typed(h.addPartitions),
		kmsg.AddOffsetsToTxn:      typed(h.addOffsets),
		kmsg.EndTxn:               typed(h.endTxn),
		kmsg.DescribeTransactions: typed(h.describeTransactions),
		kmsg.ListTransactions:     typed(h.listTransactions),
	}
	return h
}

// doTxn executes a command on the call's shard, as do does on that of a group.
func doTxn[A any](ctx context.Context, h *Transactions, c call, command txn.Command) (A, errcode.Code, error) {
	reply, err := h.shards.DoTransaction(ctx, c.shard, c.envelope.GetMetadataOffset(), command)
	own, ok := reply.(A)
	switch {
	case err == nil && !ok:
		return own, errcode.None, fmt.Errorf("unexpected reply type %T", reply)
	case err != nil && elsewhere(ctx, err):
		return own, errcode.None, err
	}
	return own, errcode.Of(err), nil
}

// assignProducer executes an Init or an End, and returns the producer's id and epoch, or none with a refusal. The shard does no IO, so if it
// needs a new producer id, it says so in its reply. assignProducer then allocates one, stores it through newID, which points into the
// command, and repeats the command.
func (h *Transactions) assignProducer(ctx context.Context, c call, command txn.Command, newID *int64) (txn.Producer, errcode.Code, error) {
	none := txn.Producer{ID: recordbatch.NoProducerID, Epoch: recordbatch.NoProducerEpoch}
	for {
		reply, code, err := doTxn[txn.ProducerReply](ctx, h, c, command)
		code = cmp.Or(code, reply.Code)
		if err != nil || code != errcode.None {
			return none, code, err
		}
		if !reply.NeedsID {
			return reply.Producer, errcode.None, nil
		}
		*newID, err = h.config.ProducerID(ctx)
		if err != nil || ctx.Err() != nil {
			// The producer asks again, as it does of a Kafka broker that has run out of ids for the moment.
			return none, errcode.CoordinatorLoadInProgress, ctx.Err()
		}
	}
}

// fencedForVersion replaces PRODUCER_FENCED by INVALID_PRODUCER_EPOCH if the request's version is below since, because such a client does
// not know the first code.
func fencedForVersion(code errcode.Code, version, since int16) errcode.Code {
	if code == errcode.ProducerFenced && version < since {
		return errcode.InvalidProducerEpoch
	}
	return code
}

// InitProducerId, for a transactional id.
func (h *Transactions) initProducerID(ctx context.Context, c call, req *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrInitProducerIDResponse()
	r.ProducerID = recordbatch.NoProducerID
	r.ProducerEpoch = recordbatch.NoProducerEpoch
	timeout := time.Duration(req.TransactionTimeoutMillis) * time.Millisecond
	switch {
	case req.TransactionalID == nil, *req.TransactionalID == "", (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		r.ErrorCode = int16(errcode.InvalidRequest)
		return r, nil
	case timeout <= 0, timeout > h.config.MaxTimeout():
		r.ErrorCode = int16(errcode.InvalidTransactionTimeout)
		return r, nil
	}
	command := &txn.Init{ID: *req.TransactionalID, TimeoutMs: req.TransactionTimeoutMillis, NewProducerID: recordbatch.NoProducerID}
	command.OnlyStartMs = termination.StartOf(req)
	if req.ProducerID != -1 {
		command.Expected = &txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	}
	producer, code, err := h.assignProducer(ctx, c, command, &command.NewProducerID)
	r.ProducerID = producer.ID
	r.ProducerEpoch = producer.Epoch
	r.ErrorCode = int16(fencedForVersion(code, req.Version, fencedInit))
	return r, err
}

// AddPartitionsToTxn.
//
//	v3 flexible   v4 several transactions, some of which are only verified: storage nodes send it   v5 TRANSACTION_ABORTABLE
func (h *Transactions) addPartitions(ctx context.Context, c call, req *kmsg.AddPartitionsToTxnRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrAddPartitionsToTxnResponse()
	list := req.Transactions
	if req.Version < addSeveral {
		one := kmsg.NewAddPartitionsToTxnRequestTransaction()
		one.TransactionalID = req.TransactionalID
		one.ProducerID = req.ProducerID
		one.ProducerEpoch = req.ProducerEpoch
		for _, t := range req.Topics {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		list = []kmsg.AddPartitionsToTxnRequestTransaction{one}
	}
	answers := make([]kmsg.AddPartitionsToTxnResponseTransaction, len(list))
	errs := make([]error, len(list))
	workers.Each(len(list), maxConcurrentAdds, func(i int) { answers[i], errs[i] = h.addToTransaction(ctx, c, req.Version, &list[i]) })
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	if req.Version >= addSeveral {
		r.Transactions = answers
		return r, nil
	}
	for _, t := range answers[0].Topics {
		out := kmsg.NewAddPartitionsToTxnResponseTopic()
		out.Topic = t.Topic
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p.Partition, ErrorCode: p.ErrorCode})
		}
		r.Topics = append(r.Topics, out)
	}
	return r, nil
}

// addToTransaction answers for one transaction. When a partition does not exist none is added.
func (h *Transactions) addToTransaction(ctx context.Context, c call, version int16, t *kmsg.AddPartitionsToTxnRequestTransaction) (kmsg.AddPartitionsToTxnResponseTransaction, error) {
	answer := kmsg.NewAddPartitionsToTxnResponseTransaction()
	answer.TransactionalID = t.TransactionalID
	if t.VerifyOnly {
		t.Topics = distinct(t.Topics)
	}
	var partitions []kafka.TopicPartition
	for _, topic := range t.Topics {
		for _, p := range topic.Partitions {
			partitions = append(partitions, kafka.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	allExist := func(image metadata.Reader) bool {
		return !slices.ContainsFunc(partitions, func(p kafka.TopicPartition) bool { return !exists(image, p) })
	}
	image, err := h.imageKnowing(ctx, c, allExist)
	if err != nil {
		return answer, err
	}
	codes := make([]errcode.Code, len(partitions))
	switch producer := (txn.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch}); {
	case !allExist(image):
		for i, p := range partitions {
			codes[i] = errcode.OperationNotAttempted
			if !exists(image, p) {
				codes[i] = errcode.UnknownTopicOrPartition
			}
		}
	case refuseMirrors(image, partitions, codes): // It has set the codes.
	case t.TransactionalID == "":
		fill(codes, errcode.InvalidRequest)
	case t.VerifyOnly:
		reply, code, err := doTxn[txn.VerifyReply](ctx, h, c, &txn.Verify{ID: t.TransactionalID, Producer: producer, Partitions: partitions})
		if err != nil {
			return answer, err
		}
		fill(codes, cmp.Or(code, reply.Code))
		copy(codes, reply.Codes)
	default:
		command := &txn.Add{ID: t.TransactionalID, Producer: producer, Partitions: partitions}
		if version >= addSeveral {
			command.Version = epochPerTransaction
		}
		code, err := h.add(ctx, c, command)
		if err != nil {
			return answer, err
		}
		fill(codes, fencedForVersion(code, version, fencedAdd))
	}
	for _, topic := range t.Topics {
		out := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
		out.Topic = topic.Topic
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: int16(codes[0])})
			codes = codes[1:]
		}
		answer.Topics = append(answer.Topics, out)
	}
	return answer, nil
}

// refuseMirrors reports whether some of the partitions are mirrors or are fenced, and if so sets all codes.
func refuseMirrors(image metadata.Reader, partitions []kafka.TopicPartition, codes []errcode.Code) bool {
	stateOf := func(p kafka.TopicPartition) *mirror.Topic { return image.Mirrors().Topic(topicIDOf(image, p.Topic)) }
	closed := func(p kafka.TopicPartition) bool { return stateOf(p).RefusesClients() || stateOf(p).HoldsClients() }
	if image.Mirrors() == nil || !slices.ContainsFunc(partitions, closed) {
		return false
	}
	fill(codes, errcode.CoordinatorLoadInProgress) // The producer waits for the cutover.
	if slices.ContainsFunc(partitions, func(p kafka.TopicPartition) bool { return stateOf(p).RefusesClients() }) {
		for i, p := range partitions {
			codes[i] = errcode.OperationNotAttempted
			if stateOf(p).RefusesClients() {
				codes[i] = errcode.PolicyViolation
			}
		}
	}
	return true
}

// distinct removes repeated topics and partitions, and topics without partitions, as Apache Kafka does in its answer to a verification.
func distinct(topics []kmsg.AddPartitionsToTxnRequestTransactionTopic) []kmsg.AddPartitionsToTxnRequestTransactionTopic {
	var once []kmsg.AddPartitionsToTxnRequestTransactionTopic
	place := make(map[string]int, len(topics))
	named := map[kafka.TopicPartition]bool{}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if named[kafka.TopicPartition{Topic: topic.Topic, Partition: p}] {
				continue
			}
			named[kafka.TopicPartition{Topic: topic.Topic, Partition: p}] = true
			i, ok := place[topic.Topic]
			if !ok {
				i = len(once)
				place[topic.Topic] = i
				once = append(once, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic.Topic})
			}
			once[i].Partitions = append(once[i].Partitions, p)
		}
	}
	return once
}

func (h *Transactions) add(ctx context.Context, c call, command *txn.Add) (errcode.Code, error) {
	reply, code, err := doTxn[errcode.Code](ctx, h, c, command)
	return cmp.Or(code, reply), err
}

func fill(codes []errcode.Code, code errcode.Code) {
	for i := range codes {
		codes[i] = code
	}
}

func exists(image metadata.Reader, p kafka.TopicPartition) bool {
	t := image.TopicByName(p.Topic)
	return t != nil && p.Partition >= 0 && int(p.Partition) < len(t.Partitions)
}

// AddOffsetsToTxn: adds the partition of the offsets topic that a group's offsets are in.
func (h *Transactions) addOffsets(ctx context.Context, c call, req *kmsg.AddOffsetsToTxnRequest) (kmsg.Response, error) {
	if req.TransactionalID == "" {
		return api.ErrorResponse(req, errcode.InvalidRequest.Err()), nil
	}
	image, err := h.imageKnowing(ctx, c, func(image metadata.Reader) bool { return image.TopicByName(internaltopic.ConsumerOffsets) != nil })
	if err != nil {
		return nil, err
	}
	topic := image.TopicByName(internaltopic.ConsumerOffsets)
	if topic == nil {
		return api.ErrorResponse(req, errcode.CoordinatorNotAvailable.Err()), nil
	}
	partition := kafka.TopicPartition{Topic: internaltopic.ConsumerOffsets, Partition: hash.GroupPartition(req.Group, len(topic.Partitions))}
	code, err := h.add(ctx, c, &txn.Add{
		ID: req.TransactionalID, Producer: txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Partitions: []kafka.TopicPartition{partition},
	})
	return &kmsg.AddOffsetsToTxnResponse{ErrorCode: int16(fencedForVersion(code, req.Version, fencedAdd))}, err
}

// From version 5 on, EndTxn returns the producer's next id and epoch.
func (h *Transactions) endTxn(ctx context.Context, c call, req *kmsg.EndTxnRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrEndTxnResponse()
	r.ProducerID = recordbatch.NoProducerID
	r.ProducerEpoch = recordbatch.NoProducerEpoch
	if req.TransactionalID == "" {
		r.ErrorCode = int16(errcode.InvalidRequest)
		return r, nil
	}
	command := &txn.End{
		ID: req.TransactionalID, Producer: txn.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Commit: req.Commit,
		NewProducerID: recordbatch.NoProducerID,
	}
	if req.Version >= endBumps {
		command.Version = epochPerTransaction
	}
	producer, code, err := h.assignProducer(ctx, c, command, &command.NewProducerID)
	r.ProducerID = producer.ID
	r.ProducerEpoch = producer.Epoch
	r.ErrorCode = int16(fencedForVersion(code, req.Version, fencedEnd))
	return r, err
}

// DescribeTransactions 0. The ids of one request are all of this shard.
func (h *Transactions) describeTransactions(ctx context.Context, c call, req *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeTransactionsResponse()
	for _, id := range req.TransactionalIDs {
		out := kmsg.NewDescribeTransactionsResponseTransactionState()
		out.TransactionalID = id
		if id == "" {
			out.ErrorCode = int16(errcode.InvalidRequest)
			r.TransactionStates = append(r.TransactionStates, out)
			continue
		}
		t, code, err := doTxn[*txn.Transaction](ctx, h, c, &txn.Describe{ID: id})
		switch {
		case err != nil:
			return nil, err
		case code == errcode.None && t == nil:
			code = errcode.TransactionalIdNotFound
		}
		out.ErrorCode = int16(code)
		if code == errcode.None {
			describeTransaction(t, &out)
		}
		if !c.room.Take(&out) {
			break
		}
		r.TransactionStates = append(r.TransactionStates, out)
	}
	return r, nil
}

func describeTransaction(t *txn.Transaction, out *kmsg.DescribeTransactionsResponseTransactionState) {
	out.State = t.State.String()
	out.TimeoutMillis = t.TimeoutMs
	out.StartTimestamp = t.StartMs
	out.ProducerID = t.ProducerID
	out.ProducerEpoch = t.Epoch
	for _, p := range t.SortedPartitions() {
		n := len(out.Topics)
		if n == 0 || out.Topics[n-1].Topic != p.Topic {
			out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: p.Topic})
			n++
		}
		out.Topics[n-1].Partitions = append(out.Topics[n-1].Partitions, p.Partition)
	}
}
