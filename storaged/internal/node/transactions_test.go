package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// fakeCoordinator answers AddPartitionsToTxn as the test says.
type fakeCoordinator struct {
	mu sync.Mutex
	// asked are the requests, each with its transactions.
	asked [][]kmsg.AddPartitionsToTxnRequestTransaction
	// answer decides about a partition. It may block.
	answer func(t *kmsg.AddPartitionsToTxnRequestTransaction, topic string, partition int32) errcode.Code
	err    error
}

func (f *fakeCoordinator) Handle(_ context.Context, kind metadata.ShardKind, _ int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = int16(e.GetApiVersion())
	if err := req.ReadFrom(e.GetBody()); err != nil || kind != metadata.TransactionShard {
		return nil, errcode.InvalidRequest.Wrap(err)
	}
	f.mu.Lock()
	f.asked = append(f.asked, req.Transactions)
	answer := f.answer
	err := f.err
	f.mu.Unlock()
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	resp.Version = req.Version
	for i := range req.Transactions {
		t := &req.Transactions[i]
		out := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
		for _, topic := range t.Topics {
			o := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
			for _, p := range topic.Partitions {
				o.Partitions = append(o.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: int16(answer(t, topic.Topic, p))})
			}
			out.Topics = append(out.Topics, o)
		}
		resp.Transactions = append(resp.Transactions, out)
	}
	return &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}, nil
}

func (f *fakeCoordinator) requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.asked)
}

func allInTransaction(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
	return errcode.None
}

// txnCluster is one node with topic "a" and a coordinator.
func txnCluster(t *testing.T, partitions int) (*cluster, uuid.UUID, *fakeCoordinator) {
	return txnClusterOf(t, partitions, 1)
}

// txnClusterOf has several nodes, of which the first leads.
func txnClusterOf(t *testing.T, partitions int, nodes ...int32) (*cluster, uuid.UUID, *fakeCoordinator) {
	f := &fakeCoordinator{answer: allInTransaction}
	c := newCluster(t, 0, nil)
	c.coordinator = f
	for _, id := range nodes {
		c.dirs[id] = t.TempDir()
		c.start(id)
		t.Cleanup(func() { c.stop(id) })
	}
	c.commit(&metarecord.TopicRecord{Name: "__transaction_state", TopicID: uuid.Random()})
	state := c.image.TopicByName("__transaction_state").ID
	c.commit(&metarecord.PartitionRecord{TopicID: state, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	return c, c.topic("a", partitions, nodes...), f
}

// txnBatch is a batch of producer 7.
func txnBatch(epoch int16, sequence int32, value string) storage.Buffers {
	return txnBatchOf(7, epoch, sequence, value)
}

func txnBatchOf(producer int64, epoch int16, sequence int32, value string) storage.Buffers {
	o := recordbatch.NewOptions()
	o.ProducerID = producer
	o.ProducerEpoch = epoch
	o.BaseSequence = sequence
	o.Transactional = true
	return build(o, []byte(value))
}

func txnAppend(topic uuid.UUID, version int16, records storage.Buffers) *storage.AppendRequest {
	req := appendRequest(topic, storage.AcksAll, records)
	req.APIVersion = version
	req.TransactionalID = "tx"
	return req
}

// endTxn writes markers and gives their codes.
func endTxn(t *testing.T, c *cluster, m kmsg.WriteTxnMarkersRequestMarker, partitions ...int32) []errcode.Code {
	t.Helper()
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 2
	if m.ProducerID == 0 {
		m.ProducerID = 7
	}
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "a", Partitions: partitions}}
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{m}
	reply, err := c.node(1).Handle(t.Context(), &storagev1.HandleRequest{Envelope: &commonv1.Envelope{ApiKey: 27, ApiVersion: 2, Body: req.AppendTo(nil)}})
	if err != nil {
		t.Error(err)
		return nil
	}
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Version = 2
	if err := resp.ReadFrom(reply.GetReply().GetBody()); err != nil {
		t.Error(err)
		return nil
	}
	var codes []errcode.Code
	for _, p := range resp.Markers[0].Topics[0].Partitions {
		codes = append(codes, errcode.Code(p.ErrorCode))
	}
	return codes
}

func none(codes []errcode.Code) bool {
	return len(codes) > 0 && !slices.ContainsFunc(codes, func(c errcode.Code) bool { return c != errcode.None })
}

// TestVerificationAnswers: what a producer is told when the coordinator does not confirm its transaction.
func TestVerificationAnswers(t *testing.T) {
	for _, x := range []struct {
		version int16
		answer  errcode.Code
		want    errcode.Code
	}{
		{10, errcode.None, errcode.None},
		{11, errcode.None, errcode.None},
		{12, errcode.None, errcode.None},
		{10, errcode.TransactionAbortable, errcode.InvalidTxnState},
		{11, errcode.TransactionAbortable, errcode.TransactionAbortable},
		{12, errcode.ProducerFenced, errcode.InvalidProducerEpoch},
		{12, errcode.InvalidProducerIdMapping, errcode.InvalidProducerIdMapping},
		{11, errcode.ConcurrentTransactions, errcode.NotEnoughReplicas},
		{12, errcode.ConcurrentTransactions, errcode.ConcurrentTransactions},
		{12, errcode.CoordinatorLoadInProgress, errcode.NotEnoughReplicas},
		{12, errcode.NotCoordinator, errcode.NotEnoughReplicas},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, topic, f := txnCluster(t, 1)
			f.answer = func(q *kmsg.AddPartitionsToTxnRequestTransaction, _ string, _ int32) errcode.Code {
				if q.VerifyOnly != (x.version < 12) {
					t.Errorf("version %d: verify only %t, want VerifyOnly %v", x.version, q.VerifyOnly, x.version < 12)
				}
				return x.answer
			}
			r := produce(c.node(1), txnAppend(topic, x.version, txnBatch(0, 0, "0")))
			if r.Error != x.want || r.OutcomeUnknown {
				t.Errorf("version %d, %s: got %+v; want Error %v and OutcomeUnknown false", x.version, x.answer, r, x.want)
			}
			if got := c.everything(1, topic); len(got) != 0 == (x.want != errcode.None) {
				t.Errorf("%v is in the log", got)
			}
		})
	}
}

// TestVerificationOncePerTransaction: the coordinator is asked once for all partitions of a request, and again only after a
// marker.
func TestVerificationOncePerTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 3)
		req := txnAppend(topic, 12, txnBatch(0, 0, "0"))
		for p := range int32(2) {
			req.Partitions = append(req.Partitions, storage.PartitionAppend{TopicID: topic, Partition: p + 1, Records: txnBatch(0, 0, "0")})
		}
		if r := produce(c.node(1), req); r.Error != errcode.None {
			t.Fatalf("got %+v, want no error", r)
		}
		if n := f.requests(); n != 1 || len(f.asked[0]) != 1 || len(f.asked[0][0].Topics[0].Partitions) != 3 {
			t.Fatalf("%d requests: got %+v; want 1 request for 1 transaction and 3 partitions", n, f.asked)
		}
		for sequence := range int32(3) {
			if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, sequence+1, "1"))); r.Error != errcode.None || f.requests() != 1 {
				t.Fatalf("got %+v, want 1 request and no error", r)
			}
		}
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerEpoch: 1, Committed: true, TransactionVersion: 2}, 0, 1, 2); !none(codes) {
			t.Fatalf("got %v, want no errors", codes)
		}
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 4, "1"))); r.Error != errcode.InvalidProducerEpoch || f.requests() != 1 {
			t.Fatalf("after the marker: got %+v, want InvalidProducerEpoch and 1 request", r)
		}
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(1, 0, "1"))); r.Error != errcode.None || f.requests() != 2 {
			t.Fatalf("got %+v, want 2 requests and no error", r)
		}
	})
}

// TestProducerOrderWhileVerifying: batches that come while the coordinator is asked are written in their order, other producers'
// continue meanwhile.
func TestProducerOrderWhileVerifying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		gate := make(chan struct{})
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			<-gate
			return errcode.None
		}
		done := make(chan storage.PartitionAppendResult, 5)
		for sequence := range int32(5) {
			c.node(1).Append(txnAppend(topic, 12, txnBatch(0, sequence, "x")), func(r *storage.AppendResult) { done <- r.Partitions[0] })
		}
		synctest.Wait()
		if r := produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("other"))); r.Error != errcode.None || r.BaseOffset != 0 {
			t.Fatalf("got %+v, want BaseOffset 0 and no error", r)
		}
		close(gate)
		for i := range int64(5) {
			if r := <-done; r.Error != errcode.None || r.BaseOffset != i+1 {
				t.Fatalf("got %+v, want BaseOffset %v and no error", r, i+1)
			}
		}
		if f.requests() != 1 {
			t.Fatalf("got requests %v, want 1", f.requests())
		}
	})
}

// TestMarkerVoidsVerification: an answer that may be about the transaction before the marker does not count.
func TestMarkerVoidsVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		gate := make(chan struct{})
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			if f.requests() == 1 {
				<-gate
				return errcode.None // it was true when it was said
			}
			return errcode.TransactionAbortable
		}
		done := make(chan storage.PartitionAppendResult, 1)
		c.node(1).Append(txnAppend(topic, 11, txnBatch(0, 0, "late")), func(r *storage.AppendResult) { done <- r.Partitions[0] })
		synctest.Wait()
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{}, 0); !none(codes) {
			t.Fatalf("got %v, want no errors", codes)
		}
		close(gate)
		if r := <-done; r.Error != errcode.TransactionAbortable {
			t.Fatalf("got %+v, want TransactionAbortable", r)
		}
		if !slices.ContainsFunc(c.node(1).Replicas().All(), func(r *replica.Replica) bool { return r.View().LastStable == 1 }) {
			t.Fatal("a transaction hangs")
		}
	})
}

// TestVerificationRetriesConcurrentTransactions: while the transaction before is being ended the node itself asks again.
func TestVerificationRetriesConcurrentTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			if f.requests() < 4 {
				return errcode.ConcurrentTransactions
			}
			return errcode.None
		}
		began := time.Now()
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 0, "0"))); r.Error != errcode.None || time.Since(began) != 60*time.Millisecond {
			t.Fatalf("got %+v after %s, want duration 60ms and no error", r, time.Since(began))
		}
	})
}

// TestTimeOutWhileVerifying: an append whose timeout has expired before the coordinator has answered is not written afterwards.
func TestTimeOutWhileVerifying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		gate := make(chan struct{})
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			<-gate
			return errcode.None
		}
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 0, "0"))); r.Error != errcode.RequestTimedOut || r.OutcomeUnknown {
			t.Fatalf("got %+v, want RequestTimedOut and OutcomeUnknown false", r)
		}
		close(gate)
		synctest.Wait()
		if got := c.everything(1, topic); len(got) != 0 {
			t.Fatalf("got %v, want 0 entries", got)
		}
	})
}

// TestLowestSequenceFirst: a batch behind one that was refused for the moment does not begin the transaction.
func TestLowestSequenceFirst(t *testing.T) {
	for _, version := range []int16{11, 12} {
		synctest.Test(t, func(t *testing.T) {
			c, topic, f := txnCluster(t, 1)
			f.err = errcode.CoordinatorNotAvailable.Err()
			if r := produce(c.node(1), txnAppend(topic, version, txnBatch(0, 0, "0"))); r.Error != errcode.NotEnoughReplicas {
				t.Fatalf("got %+v, want NotEnoughReplicas", r)
			}
			f.err = nil
			if r := produce(c.node(1), txnAppend(topic, version, txnBatch(0, 1, "1"))); r.Error != errcode.OutOfOrderSequenceNumber {
				t.Fatalf("version %d: got %+v, want OutOfOrderSequenceNumber", version, r)
			}
			for sequence := range int32(2) {
				if r := produce(c.node(1), txnAppend(topic, version, txnBatch(0, sequence, "x"))); r.Error != errcode.None {
					t.Fatalf("got %+v, want no error", r)
				}
			}
		})
	}
}

// A gateway that was frozen forwards a request that its client has long since sent again, when no transaction is open.
func TestALateCopyOfAnOldBatchDoesNotBlockTheNextTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		const version, written = 10, 8 // That is more than the log remembers as duplicates.
		send := func(sequence int32, want errcode.Code) {
			t.Helper()
			if r := produce(c.node(1), txnAppend(topic, version, txnBatch(0, sequence, "x"))); r.Error != want {
				t.Fatalf("sequence %d: got %+v, want %s", sequence, r, want.Name())
			}
		}
		for sequence := range int32(written) {
			send(sequence, errcode.None)
		}
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{Committed: true}, 0); !none(codes) {
			t.Fatalf("got %v, want no errors", codes)
		}
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			return errcode.InvalidTxnState
		}
		send(1, errcode.InvalidTxnState)
		f.answer = allInTransaction
		send(written+1, errcode.OutOfOrderSequenceNumber)
		send(written, errcode.None)
	})
}

// TestEmptyTransactionalID: there is no transaction that the coordinator could confirm.
func TestEmptyTransactionalID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		req := txnAppend(topic, 12, txnBatch(0, 0, "0"))
		req.TransactionalID = ""
		if r := produce(c.node(1), req); r.Error != errcode.InvalidRequest || f.requests() != 0 {
			t.Errorf("got %+v, want InvalidRequest and 0 requests", r)
		}
	})
}

// TestUnknownEpochFencesNobody: a higher epoch that the coordinator knows nothing of keeps no producer out, and a lower one does not make
// the partition forget what it waits for.
func TestUnknownEpochFencesNobody(t *testing.T) {
	for _, version := range []int16{11, 12} {
		synctest.Test(t, func(t *testing.T) {
			c, topic, f := txnCluster(t, 1)
			f.answer = func(q *kmsg.AddPartitionsToTxnRequestTransaction, _ string, _ int32) errcode.Code {
				if q.ProducerEpoch != 1 {
					return errcode.ProducerFenced
				}
				return errcode.None
			}
			send := func(epoch int16, sequence int32, want errcode.Code) {
				t.Helper()
				if r := produce(c.node(1), txnAppend(topic, version, txnBatch(epoch, sequence, "x"))); r.Error != want {
					t.Fatalf("version %d, epoch %d, sequence %d: %+v, want %s", version, epoch, sequence, r, want)
				}
			}
			f.err = errcode.CoordinatorNotAvailable.Err()
			send(1, 0, errcode.NotEnoughReplicas)
			f.err = nil
			send(0, 0, errcode.InvalidProducerEpoch)
			send(1, 1, errcode.OutOfOrderSequenceNumber)
			send(9, 0, errcode.InvalidProducerEpoch)
			send(8, 0, errcode.InvalidProducerEpoch)
			send(1, 0, errcode.None)
			send(1, 1, errcode.None)
		})
	}
}

// TestCoordinatorIsHeardBeforeTheLogRefuses: what is wrong with the transaction counts more than what is wrong with the batch, and a
// partition is added also for a batch that the log then refuses, as with Apache Kafka.
func TestCoordinatorIsHeardBeforeTheLogRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnCluster(t, 1)
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			return errcode.TransactionAbortable
		}
		if r := produce(c.node(1), txnAppend(topic, 11, txnBatch(0, -1, "x"))); r.Error != errcode.TransactionAbortable {
			t.Fatalf("got %+v, want TransactionAbortable", r)
		}
		f.answer = allInTransaction
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, -1, "x"))); r.Error != errcode.InvalidRecord || f.requests() != 2 {
			t.Fatalf("got %+v after %d requests, want InvalidRecord and 2 requests", r, f.requests())
		}
		bad := txnAppend(topic, 12, txnBatch(0, -1, "x"))
		bad.TransactionalID = ""
		if r := produce(c.node(1), bad); r.Error != errcode.InvalidRequest {
			t.Fatalf("got %+v, want InvalidRequest", r)
		}
	})
}

// TestMarkers: what markers do to the last stable offset and to readers, and which are refused.
func TestMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, _ := txnCluster(t, 1)
		marker := func(epoch int16, coordinator int32, version int8, committed bool) errcode.Code {
			t.Helper()
			return endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerEpoch: epoch, CoordinatorEpoch: coordinator, TransactionVersion: version, Committed: committed}, 0)[0]
		}
		write := func(epoch int16, sequence int32) {
			t.Helper()
			if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(epoch, sequence, "x"))); r.Error != errcode.None {
				t.Fatalf("got %+v, want no error", r)
			}
		}
		stable := func(want int64) {
			t.Helper()
			req := fetchRequest(topic, 0)
			req.Isolation = storage.ReadCommitted
			if r := fetch(t, c.node(1), req); r.LastStableOffset != want {
				t.Fatalf("last stable offset is %d, not %d", r.LastStableOffset, want)
			}
		}
		write(3, 0) // 0
		write(3, 1) // 1
		stable(0)
		for _, x := range []struct {
			name        string
			epoch       int16
			coordinator int32
			version     int8
			want        errcode.Code
		}{
			{"an older epoch", 2, 5, 1, errcode.InvalidProducerEpoch},
			{"the epoch of the data, with transaction version 2", 3, 5, 2, errcode.InvalidProducerEpoch},
		} {
			if code := marker(x.epoch, x.coordinator, x.version, false); code != x.want {
				t.Fatalf("%s: got %s, want %v", x.name, code, x.want)
			}
		}
		stable(0)
		if code := marker(4, 5, 2, false); code != errcode.None { // 2
			t.Fatalf("got %v, want no error", code)
		}
		stable(3)
		if code := marker(4, 5, 2, false); code != errcode.None { // 3: the answer was lost, and it comes again
			t.Fatalf("got %v, want no error", code)
		}
		if code := marker(4, 4, 1, false); code != errcode.TransactionCoordinatorFenced {
			t.Fatalf("got %v, want TransactionCoordinatorFenced", code)
		}
		write(4, 0) // 4
		if code := marker(4, 5, 1, true); code != errcode.None {
			t.Fatalf("got %v, want no error", code)
		}
		stable(6)
		req := fetchRequest(topic, 0)
		req.Isolation = storage.ReadCommitted
		if r := fetch(t, c.node(1), req); !slices.Equal(r.AbortedTransactions, []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 0}}) {
			t.Fatalf("got %+v, want %v", r.AbortedTransactions, []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 0}})
		}
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{}, 9); codes[0] != errcode.UnknownTopicOrPartition {
			t.Fatalf("got %v, want UnknownTopicOrPartition", codes)
		}
		for _, m := range []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: -1, ProducerEpoch: 4}, {ProducerID: 99, ProducerEpoch: -1}, {ProducerID: -1, ProducerEpoch: -1}} {
			if codes := endTxn(t, c, m, 0); codes[0] != errcode.UnknownServerError {
				t.Fatalf("producer %d at epoch %d: got %v, want UnknownServerError", m.ProducerID, m.ProducerEpoch, codes)
			}
		}
		for _, id := range []int64{99, 12345} {
			if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerID: id, ProducerEpoch: -5}, 0); codes[0] != errcode.InvalidProducerEpoch {
				t.Fatalf("producer %d at an epoch of long ago: %v", id, codes)
			}
		}
		stable(6)
	})
}

// TestAbortedTransactionsAreSorted by where they begin, in whatever order they end: some clients go through them with the records.
func TestAbortedTransactionsAreSorted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, _ := txnCluster(t, 1)
		producers := []int64{11, 12, 13}
		for _, p := range producers {
			req := txnAppend(topic, 12, txnBatchOf(p, 0, 0, "x"))
			req.TransactionalID = fmt.Sprint(p)
			if r := produce(c.node(1), req); r.Error != errcode.None {
				t.Fatalf("got %+v, want no error", r)
			}
		}
		for _, p := range []int64{13, 11, 12} {
			if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerID: p, ProducerEpoch: 1, TransactionVersion: 2}, 0); !none(codes) {
				t.Fatalf("got %v, want no errors", codes)
			}
		}
		req := fetchRequest(topic, 0)
		req.Isolation = storage.ReadCommitted
		want := []storage.AbortedTransaction{{ProducerID: 11, FirstOffset: 0}, {ProducerID: 12, FirstOffset: 1}, {ProducerID: 13, FirstOffset: 2}}
		if r := fetch(t, c.node(1), req); r.LastStableOffset != 6 || !slices.Equal(r.AbortedTransactions, want) {
			t.Fatalf("%d %+v, want LastStableOffset 6 and %v", r.LastStableOffset, r.AbortedTransactions, want)
		}
	})
}

// TestReadersWaitForTheMarker: a read_committed fetch waits while a transaction is open, and comes back with its end, from the leader
// and from a follower.
func TestReadersWaitForTheMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, _ := txnClusterOf(t, 1, 1, 2)
		type read struct {
			node int32
			at   time.Time
			storage.FetchPartitionResult
		}
		results := make(chan read, 2)
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 0, "x"))); r.Error != errcode.None {
			t.Fatalf("got %+v, want no error", r)
		}
		for _, id := range []int32{1, 2} {
			go func() {
				req := fetchRequest(topic, 0)
				req.Isolation = storage.ReadCommitted
				req.MaxWaitMs = 60_000
				req.RackID = "anywhere"
				results <- read{id, time.Now(), fetch(t, c.node(id), req)}
			}()
		}
		pass(10 * time.Second)
		began := time.Now()
		if len(results) != 0 {
			t.Fatal("what is open was read")
		}
		if codes := endTxn(t, c, kmsg.WriteTxnMarkersRequestMarker{ProducerEpoch: 1, TransactionVersion: 2}, 0); !none(codes) {
			t.Fatalf("got %v, want no errors", codes)
		}
		for range 2 {
			r := <-results
			if time.Since(began) > 5*time.Second || r.LastStableOffset != 2 || r.Records.Len() == 0 ||
				!slices.Equal(r.AbortedTransactions, []storage.AbortedTransaction{{ProducerID: 7, FirstOffset: 0}}) {
				t.Fatalf("node %d, %s after the marker: %+v", r.node, time.Since(began), r)
			}
			r.Records.Release()
		}
	})
}

// TestRetryAfterAnotherLeader: the new leader knows the producer's batches and its open transaction from the log.
func TestRetryAfterAnotherLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnClusterOf(t, 1, 1, 2)
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 0, "x"))); r.Error != errcode.None {
			t.Fatalf("got %+v, want no error", r)
		}
		c.elect(topic, 2, 2)
		if r := produce(c.node(2), txnAppend(topic, 12, txnBatch(0, 0, "x"))); r.Error != errcode.None || r.BaseOffset != 0 {
			t.Fatalf("the repeated batch: got %+v, want BaseOffset 0 and no error", r)
		}
		if r := produce(c.node(2), txnAppend(topic, 12, txnBatch(0, 1, "y"))); r.Error != errcode.None || r.BaseOffset != 1 || f.requests() != 1 {
			t.Fatalf("got %+v after %d questions; want BaseOffset 1, 1 request and no error", r, f.requests())
		}
		if r := produce(c.node(1), txnAppend(topic, 12, txnBatch(0, 2, "z"))); r.Error != errcode.NotLeaderOrFollower {
			t.Fatalf("got %+v, want NotLeaderOrFollower", r)
		}
	})
}

// TestLosingTheLeadershipWhileVerifying: what waits aside was not written, and the producer is told who leads.
func TestLosingTheLeadershipWhileVerifying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, f := txnClusterOf(t, 1, 1, 2)
		gate := make(chan struct{})
		f.answer = func(*kmsg.AddPartitionsToTxnRequestTransaction, string, int32) errcode.Code {
			<-gate
			return errcode.None
		}
		done := make(chan storage.PartitionAppendResult, 2)
		for sequence := range int32(2) {
			c.node(1).Append(txnAppend(topic, 12, txnBatch(0, sequence, "x")), func(r *storage.AppendResult) { done <- r.Partitions[0] })
		}
		synctest.Wait()
		c.elect(topic, 2, 2, 1)
		for range 2 {
			if r := <-done; r.Error != errcode.NotLeaderOrFollower || r.OutcomeUnknown {
				t.Fatalf("got %+v, want NotLeaderOrFollower and OutcomeUnknown false", r)
			}
		}
		close(gate)
		pass(time.Second)
		if got := c.everything(1, topic); len(got) != 0 {
			t.Fatalf("got %v, want 0 entries", got)
		}
	})
}

// TestMarkersOfShards: nobody but the owner of a shard writes into its log.
func TestMarkersOfShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := txnCluster(t, 1)
		c.topic("__consumer_offsets", 1, 1)
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Version = 1
		req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 7, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "__consumer_offsets", Partitions: []int32{0}}}}}
		reply, err := c.node(1).Handle(t.Context(), &storagev1.HandleRequest{Envelope: &commonv1.Envelope{ApiKey: 27, ApiVersion: 1, Body: req.AppendTo(nil)}})
		if err != nil {
			t.Fatal(err)
		}
		resp := kmsg.NewPtrWriteTxnMarkersResponse()
		resp.Version = 1
		if err := resp.ReadFrom(reply.GetReply().GetBody()); err != nil || errcode.Code(resp.Markers[0].Topics[0].Partitions[0].ErrorCode) != errcode.InvalidRequest {
			t.Fatalf("got %v %+v, want InvalidRequest and no error", err, resp)
		}
	})
}

func TestAMarkerWaitsOnlyForTheMetadataOfItsPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := txnCluster(t, 1)
		for topic, wantWait := range map[string]bool{"a": false, "unknown": true} {
			req := &kmsg.WriteTxnMarkersRequest{Version: 2, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
				ProducerID: 7, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}},
			}}}
			envelope := &commonv1.Envelope{ApiKey: 27, ApiVersion: 2, Body: req.AppendTo(nil), MetadataOffset: 1 << 40}
			began := time.Now()
			_, err := c.node(1).Handle(t.Context(), &storagev1.HandleRequest{Envelope: envelope})
			if waited := time.Since(began) > time.Second; err != nil || waited != wantWait {
				t.Errorf("topic %s: got waited=%t and the error %v, want waited=%t", topic, waited, err, wantWait)
			}
		}
	})
}
