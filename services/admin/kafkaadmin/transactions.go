package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/termination"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// Transaction is a transactional id as its coordinator knows it.
type Transaction struct {
	ID            string           `json:"id"`
	State         string           `json:"state"`
	Coordinator   int32            `json:"coordinator"`
	ProducerID    int64            `json:"producer_id"`
	ProducerEpoch int16            `json:"producer_epoch"`
	TimeoutMs     int32            `json:"timeout_ms"`
	Started       *time.Time       `json:"started"`
	Partitions    []TopicPartition `json:"partitions"`
}

// Open reports whether the transaction has begun and is not complete.
func (t Transaction) Open() bool {
	return slices.Contains([]string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"}, t.State)
}

// Abortable reports whether the transaction is open, and its outcome is not decided yet.
func (t Transaction) Abortable() bool { return t.State == "Ongoing" }

// WritesTo reports whether the transaction has a partition of a topic.
func (t Transaction) WritesTo(topic string) bool {
	return slices.ContainsFunc(t.Partitions, func(p TopicPartition) bool { return p.Topic == topic })
}

// Transactions describes the given transactional ids, or all.
func (a *Admin) Transactions(ctx context.Context, ids ...string) ([]Transaction, error) {
	if len(ids) == 0 {
		return a.transactionsOf(ctx, nil)
	}
	return a.describeTransactions(ctx, lists.Distinct(ids), true)
}

// AwaitMarkers waits until readers see the transaction that an id has just committed: a coordinator answers EndTxn before it writes
// the markers. It gives up without an error, because the commit holds in any case.
func (a *Admin) AwaitMarkers(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	for {
		found, err := a.Transactions(ctx, id)
		if err != nil || !slices.ContainsFunc(found, Transaction.Open) || lifecycle.Sleep(ctx, 20*time.Millisecond) != nil {
			return
		}
	}
}

func (a *Admin) transactionsOf(ctx context.Context, producerIDs []int64) ([]Transaction, error) {
	listed, listErr := a.kadm.ListTransactions(ctx, producerIDs, nil)
	listErr = errors.Join(withMessage(listErr, ""), a.checkCoordinators(ctx, internaltopic.TransactionShard))
	if len(listed) == 0 {
		return nil, listErr
	}
	all, err := a.describeTransactions(ctx, sortedKeys(listed), false)
	return all, errors.Join(listErr, err)
}

func (a *Admin) describeTransactions(ctx context.Context, ids []string, mustExist bool) (all []Transaction, err error) {
	described, err := a.kadm.DescribeTransactions(ctx, ids...)
	errs := []error{withMessage(err, "")}
	for _, d := range described.Sorted() {
		if d.Err != nil {
			if mustExist || !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
				errs = append(errs, about("transactional id", d.TxnID, withMessage(d.Err, "")))
			}
			continue
		}
		t := Transaction{
			ID: d.TxnID, State: d.State, Coordinator: d.Coordinator, ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch,
			TimeoutMs: d.TimeoutMillis, Started: knownTime(d.StartTimestamp),
		}
		d.Topics.Each(func(topic string, p int32) { t.Partitions = append(t.Partitions, TopicPartition{topic, p}) })
		sortByPartition(t.Partitions)
		all = append(all, t)
	}
	return all, errors.Join(errs...)
}

// Producer is an idempotent or transactional producer as a partition's leader knows it.
type Producer struct {
	TopicPartition
	ProducerID       int64      `json:"producer_id"`
	ProducerEpoch    int16      `json:"producer_epoch"`
	CoordinatorEpoch int32      `json:"coordinator_epoch"`
	LastSequence     int32      `json:"last_sequence"`
	LastWrite        *time.Time `json:"last_write"`
	// TransactionStartOffset is nil without an open transaction.
	TransactionStartOffset *int64 `json:"transaction_start_offset"`
}

// Producers returns the producers of the selected partitions, or of all.
func (a *Admin) Producers(ctx context.Context, selections ...Selection) ([]Producer, error) {
	partitions, err := a.Partitions(ctx, selections...)
	partitions, errs := online(partitions)
	errs = slices.Insert(errs, 0, err)
	if len(partitions) == 0 {
		return nil, errors.Join(errs...)
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, ids := range setOf(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: sortedKeys(ids)})
	}
	var all []Producer
	err = sharded(ctx, a, req, func(_ int32, resp *kmsg.DescribeProducersResponse) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				tp := TopicPartition{t.Topic, p.Partition}
				errs = append(errs, tp.wrap(codeError(p.ErrorCode, p.ErrorMessage)))
				for _, s := range p.ActiveProducers {
					all = append(all, Producer{tp, s.ProducerID, int16(s.ProducerEpoch), s.CoordinatorEpoch, s.LastSequence, knownTime(s.LastTimestamp), known(s.CurrentTxnStartOffset)})
				}
			}
		}
	})
	slices.SortFunc(all, func(a, b Producer) int { return cmp.Or(a.compare(b.key()), cmp.Compare(a.ProducerID, b.ProducerID)) })
	return all, errors.Join(append(errs, err)...)
}

// FindHanging returns the open transactions that no coordinator will end and that last wrote more than olderThan ago.
func (a *Admin) FindHanging(ctx context.Context, olderThan time.Duration, selections ...Selection) ([]Producer, error) {
	producers, partial := a.Producers(ctx, selections...)
	open := slices.DeleteFunc(producers, func(p Producer) bool {
		return p.TransactionStartOffset == nil || max(0, time.Since(deref(p.LastWrite))) < olderThan
	})
	owners, err := a.owners(ctx, open)
	if err != nil {
		return nil, err
	}
	suspects := map[producerKey]int64{}
	var again []Selection
	for _, p := range open {
		if _, owned := owners[p.producerKey()]; !owned {
			suspects[p.producerKey()] = *p.TransactionStartOffset
			again = append(again, p.Only())
		}
	}
	if len(again) == 0 {
		return nil, partial
	}
	// A transaction that completed between the two questions has no owner either.
	producers, err = a.Producers(ctx, again...)
	return slices.DeleteFunc(producers, func(p Producer) bool {
		start, suspect := suspects[p.producerKey()]
		return !suspect || !p.startsAt(start)
	}), errors.Join(partial, err)
}

type producerKey struct {
	TopicPartition
	id int64
}

func (p Producer) producerKey() producerKey { return producerKey{p.key(), p.ProducerID} }

func (p Producer) startsAt(offset int64) bool {
	return p.TransactionStartOffset != nil && *p.TransactionStartOffset == offset
}

// owners returns the transactional ids of the transactions that a coordinator tracks.
func (a *Admin) owners(ctx context.Context, producers []Producer) (map[producerKey]string, error) {
	owners := map[producerKey]string{}
	ids := lists.Map(producers, func(p Producer) int64 { return p.ProducerID })
	if len(ids) == 0 {
		return owners, nil
	}
	transactions, err := a.transactionsOf(ctx, lists.Distinct(ids))
	for _, t := range transactions {
		for _, tp := range t.Partitions {
			owners[producerKey{tp, t.ProducerID}] = t.ID
		}
	}
	if err == nil && slices.ContainsFunc(producers, func(p Producer) bool { return owners[p.producerKey()] == "" }) {
		err = a.checkSeesAllTransactions(ctx)
	}
	return owners, err
}

// checkSeesAllTransactions fails for a user from whom ListTransactions hides ids, so that live transactions would seem to hang.
// Only a user with the right to all ids may describe an arbitrary one.
func (a *Admin) checkSeesAllTransactions(ctx context.Context) error {
	_, err := a.describeTransactions(ctx, []string{"(any transactional id)"}, false)
	if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return &Error{kerr.TransactionalIDAuthorizationFailed, "a transaction is open, but telling whether it hangs needs Describe on all transactional ids"}
	}
	return err
}

// NotHangingError refuses to abort one partition of a transaction that may still commit in the others.
type NotHangingError struct{ TransactionalID string }

func (e *NotHangingError) Error() string {
	return fmt.Sprintf("the transaction is not hanging: it belongs to transactional id %q, which may still commit it", e.TransactionalID)
}

// AbortHanging writes an abort marker for the transaction that starts at an offset. With force no coordinator is asked first.
func (a *Admin) AbortHanging(ctx context.Context, tp TopicPartition, startOffset int64, force bool) error {
	p, err := a.PlanAbort(ctx, tp, startOffset, force)
	if err != nil {
		return err
	}
	results, err := a.kadm.WriteTxnMarkers(ctx, kadm.TxnMarkers{
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(0, p.CoordinatorEpoch), Topics: setOf([]Producer{p}),
	})
	if err == nil {
		err = results[p.ProducerID].Topics[tp.Topic].Partitions[tp.Partition].Err
	}
	return tp.wrap(withMessage(err, ""))
}

// PlanAbort returns the producer whose transaction AbortHanging would abort.
func (a *Admin) PlanAbort(ctx context.Context, tp TopicPartition, startOffset int64, force bool) (Producer, error) {
	producers, err := a.Producers(ctx, tp.Only())
	i := slices.IndexFunc(producers, func(p Producer) bool { return p.startsAt(startOffset) })
	if i < 0 {
		if err != nil {
			return Producer{}, err
		}
		return Producer{}, tp.wrap(fmt.Errorf("no open transaction starts at offset %d", startOffset))
	}
	p := producers[i]
	if !force {
		owners, err := a.owners(ctx, []Producer{p})
		if err != nil {
			return Producer{}, err
		}
		if id, owned := owners[p.producerKey()]; owned {
			return Producer{}, &NotHangingError{id}
		}
	}
	return p, nil
}

// Terminate fences the producer of a transactional id, which aborts its open transaction in all partitions.
func (a *Admin) Terminate(ctx context.Context, id string) error {
	return a.terminate(ctx, id, nil)
}

// ErrEnded refuses to terminate another transaction than the one that was meant.
var ErrEnded = errors.New("the transaction has ended")

// TerminateStarted is Terminate for the transaction that began at a time. It fails with ErrEnded unless that one is still open.
func (a *Admin) TerminateStarted(ctx context.Context, id string, started time.Time) error {
	return a.terminate(ctx, id, &started)
}

// isMeant reports whether a transaction is the one that began at a time, and may still be terminated. isAborted says that the
// termination's first request has been sent.
func (t Transaction) isMeant(started time.Time, isAborted bool) bool {
	isAborting := isAborted && slices.Contains([]string{"PrepareEpochFence", "PrepareAbort", "CompleteAbort"}, t.State)
	return t.Started != nil && t.Started.Equal(started) && (t.Abortable() || isAborting)
}

// terminate needs two requests: the first aborts the transaction, and one that follows its markers completes the fence. With started, the
// coordinator checks that the first hits that transaction. The look before each request is for a coordinator that cannot, as of release 1.1.
func (a *Admin) terminate(ctx context.Context, id string, started *time.Time) error {
	timeoutMs := int32(time.Minute.Milliseconds())
	isAborted := false
	for {
		// InitProducerId would create an id that does not exist.
		found, err := a.Transactions(ctx, id)
		if len(found) == 0 {
			return cmp.Or[error](err, kerr.TransactionalIDNotFound)
		}
		if started != nil && !found[0].isMeant(*started, isAborted) {
			return about("transactional id", id, ErrEnded)
		}
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = &id
		if started != nil && found[0].Abortable() {
			termination.Confine(req, started.UnixMilli())
		}
		req.TransactionTimeoutMillis = min(timeoutMs, found[0].TimeoutMs)
		resp, err := req.RequestWith(ctx, a.client)
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.InvalidTransactionTimeout.Code && req.TransactionTimeoutMillis > 1 {
			timeoutMs = req.TransactionTimeoutMillis / 2 // transaction.max.timeout.ms has been lowered since the producer started.
			continue
		}
		if resp.ErrorCode == kerr.InvalidTxnState.Code && started != nil {
			return about("transactional id", id, ErrEnded)
		}
		isAborted = true
		if resp.ErrorCode != kerr.ConcurrentTransactions.Code || lifecycle.Sleep(ctx, 20*time.Millisecond) != nil {
			return about("transactional id", id, codeError(resp.ErrorCode, nil))
		}
	}
}
