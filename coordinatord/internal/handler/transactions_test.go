package handler

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/txn"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ledger plays one shard of transactions, whose records are durable at once and whose markers are written at once.
type ledger struct {
	route
	t       *testing.T
	h       *Transactions
	machine *txn.Machine
	now     time.Time
	last    statemachine.Ticket
	answers map[statemachine.Ticket]txn.Reply
	failure error
	image   *metadata.Image
	nextID  int64
	noIDs   bool
	// slow leaves markers unwritten.
	slow bool
}

func newLedger(t *testing.T) *ledger {
	l := &ledger{t: t, now: time.UnixMilli(1_700_000_000_000), answers: map[statemachine.Ticket]txn.Reply{}, nextID: 1000}
	l.machine = txn.New(txn.Config{
		Host: l, Version: func() int16 { return 2 }, AbortInterval: time.Hour, Expiration: func() time.Duration { return time.Hour }, ExpireInterval: time.Hour,
		MaxBatchBytes: func() int { return 1 << 20 }, Logger: slog.New(slog.DiscardHandler),
	})
	var out txn.Effects
	l.machine.Loaded(l.now, &out)
	offsets := uuid.Random()
	d, err := metadata.Empty("c").Apply(10, 1, &metarecord.TopicRecord{Name: "a", TopicID: topicID},
		&metarecord.PartitionRecord{TopicID: topicID, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
		&metarecord.TopicRecord{Name: "__consumer_offsets", TopicID: offsets},
		&metarecord.PartitionRecord{TopicID: offsets, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	if err != nil {
		t.Fatal(err)
	}
	l.image = d.Image()
	l.h = NewTransactions(TransactionConfig{MaxTimeout: func() time.Duration { return 15 * time.Minute }, ProducerID: func(context.Context) (int64, error) {
		if l.noIDs {
			return 0, errors.New("no controller")
		}
		l.nextID++
		return l.nextID, nil
	}}, l, l)
	return l
}

func (l *ledger) Image() metadata.Reader { return l.image }

func (l *ledger) Await(context.Context, int64) error { return nil }

func (l *ledger) WriteMarkers(x *txn.Transaction, _ bool) {
	if !l.slow {
		var out txn.Effects
		l.machine.Decide(l.now, 0, &txn.MarkersWritten{ID: x.ID, Producer: txn.Producer{ID: x.ProducerID, Epoch: x.Epoch}}, &out)
		l.carryOut(&out)
	}
}

func (l *ledger) Abandon([]txn.Abandon) {}

func (l *ledger) DoTransaction(_ context.Context, shard int32, offset int64, command txn.Command) (txn.Reply, error) {
	l.checkRoute(l.t, shard, offset)
	if l.failure != nil {
		return nil, l.failure
	}
	l.last++
	t := l.last
	var out txn.Effects
	l.machine.Decide(l.now, t, command, &out)
	l.carryOut(&out)
	if _, ok := l.answers[t]; !ok {
		l.now = l.now.Add(time.Second)
		l.machine.Tick(l.now, &out)
		l.carryOut(&out)
	}
	return l.answers[t], nil
}

func (l *ledger) DoAllTransactions(ctx context.Context, offset int64, command txn.Command) ([]txn.Reply, error) {
	reply, err := l.DoTransaction(ctx, sentShard, offset, command)
	return []txn.Reply{reply}, err
}

func (l *ledger) carryOut(out *txn.Effects) {
	records := append([]*txn.Record(nil), out.Records()...)
	out.Answers(func(t statemachine.Ticket, reply txn.Reply, _ errcode.Code, _ bool) { l.answers[t] = reply })
	out.Reset()
	for _, r := range records {
		l.machine.Apply(r)
		var more txn.Effects
		l.machine.Commit(l.now, 0, r, &more)
		l.carryOut(&more)
	}
}

// ask sends a request in a version through bytes and returns the response.
func ask[R kmsg.Response](l *ledger, version int16, req kmsg.Request) R {
	l.t.Helper()
	req.SetVersion(version)
	reply, err := l.handle(l.t.Context(), l.h, &commonv1.Envelope{ApiKey: int32(req.Key()), ApiVersion: int32(version), Body: req.AppendTo(nil)})
	if err != nil {
		l.t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	resp := kmsg.ResponseForKey(req.Key())
	resp.SetVersion(version)
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		l.t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	return resp.(R)
}

func initRequest(id string) *kmsg.InitProducerIDRequest {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis = 60_000
	return req
}

func TestInitProducerIDVersions(t *testing.T) {
	for version := range int16(6) {
		l := newLedger(t)
		for epoch := range int16(2) {
			if r := ask[*kmsg.InitProducerIDResponse](l, version, initRequest("tx")); r.ErrorCode != 0 || r.ProducerID != 1001 || r.ProducerEpoch != epoch {
				t.Fatalf("v%d: got %+v, want ErrorCode 0, ProducerID 1001, ProducerEpoch epoch", version, r)
			}
		}
		if version < 3 {
			continue
		}
		zombie := initRequest("tx")
		zombie.ProducerID = 1001
		zombie.ProducerEpoch = 0
		want := errcode.ProducerFenced
		if version < 4 {
			want = errcode.InvalidProducerEpoch
		}
		if r := ask[*kmsg.InitProducerIDResponse](l, version, zombie); errcode.Code(r.ErrorCode) != want || r.ProducerID != -1 {
			t.Fatalf("v%d: got %+v, want ErrorCode %v, ProducerID -1", version, r, want)
		}
	}
}

func TestInitProducerIDRefusals(t *testing.T) {
	l := newLedger(t)
	for _, x := range []struct {
		name   string
		change func(*kmsg.InitProducerIDRequest)
		want   errcode.Code
	}{
		{"no id", func(r *kmsg.InitProducerIDRequest) { r.TransactionalID = nil }, errcode.InvalidRequest},
		{"empty id", func(r *kmsg.InitProducerIDRequest) { r.TransactionalID = new(string) }, errcode.InvalidRequest},
		{"id without epoch", func(r *kmsg.InitProducerIDRequest) { r.ProducerID = 5 }, errcode.InvalidRequest},
		{"time-out 0", func(r *kmsg.InitProducerIDRequest) { r.TransactionTimeoutMillis = 0 }, errcode.InvalidTransactionTimeout},
		{"longest time-out", func(r *kmsg.InitProducerIDRequest) { r.TransactionTimeoutMillis = 900_000 }, errcode.None},
		{"time-out too long", func(r *kmsg.InitProducerIDRequest) { r.TransactionTimeoutMillis = 900_001 }, errcode.InvalidTransactionTimeout},
	} {
		req := initRequest("tx")
		x.change(req)
		if r := ask[*kmsg.InitProducerIDResponse](l, 4, req); errcode.Code(r.ErrorCode) != x.want {
			t.Errorf("%s: got %+v, want %v", x.name, r, x.want)
		}
	}
	l.noIDs = true
	if r := ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("new")); errcode.Code(r.ErrorCode) != errcode.CoordinatorLoadInProgress {
		t.Errorf("got %+v, want ErrorCode CoordinatorLoadInProgress", r)
	}
}

// addRequest adds partition 0 of topics, in the form of a version.
func addRequest(version int16, p *kmsg.InitProducerIDResponse, topics ...string) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	if version < 4 {
		req.TransactionalID = "tx"
		req.ProducerID = p.ProducerID
		req.ProducerEpoch = p.ProducerEpoch
		for _, t := range topics {
			req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: t, Partitions: []int32{0}})
		}
		return req
	}
	x := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: "tx", ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch}
	for _, t := range topics {
		x.Topics = append(x.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t, Partitions: []int32{0}})
	}
	req.Transactions = append(req.Transactions, x)
	return req
}

// addCodes are the codes of the answer, in whichever form.
func addCodes(r *kmsg.AddPartitionsToTxnResponse) []errcode.Code {
	var codes []errcode.Code
	for _, t := range r.Topics {
		codes = append(codes, errcode.Code(t.Partitions[0].ErrorCode))
	}
	for _, x := range r.Transactions {
		for _, t := range x.Topics {
			codes = append(codes, errcode.Code(t.Partitions[0].ErrorCode))
		}
	}
	return codes
}

func TestAddPartitionsToTxnVersions(t *testing.T) {
	for version := range int16(6) {
		l := newLedger(t)
		p := ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx"))
		add := func(topics ...string) []errcode.Code {
			return addCodes(ask[*kmsg.AddPartitionsToTxnResponse](l, version, addRequest(version, p, topics...)))
		}
		if c := add("a", "none"); len(c) != 2 || c[0] != errcode.OperationNotAttempted || c[1] != errcode.UnknownTopicOrPartition {
			t.Fatalf("v%d: got %v, want OPERATION_NOT_ATTEMPTED for the known topic and UNKNOWN_TOPIC_OR_PARTITION for the other", version, c)
		}
		if c := add("a"); len(c) != 1 || c[0] != errcode.None {
			t.Fatalf("v%d: got %v, want one partition without an error", version, c)
		}
		if c := add("a", "a"); len(c) != 2 || c[0] != errcode.None || c[1] != errcode.None {
			t.Fatalf("v%d: named twice: %v", version, c)
		}
		p.ProducerEpoch++
		want := errcode.ProducerFenced
		if version < 2 {
			want = errcode.InvalidProducerEpoch
		}
		if c := add("a"); c[0] != want {
			t.Fatalf("v%d: got %v, want %v", version, c, want)
		}
		p.ProducerEpoch--
		if version < 4 {
			continue
		}
		verify := addRequest(version, p, "a", "__consumer_offsets", "a")
		verify.Transactions[0].Topics = append(verify.Transactions[0].Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: "b"})
		verify.Transactions[0].VerifyOnly = true
		if c := addCodes(ask[*kmsg.AddPartitionsToTxnResponse](l, version, verify)); len(c) != 2 || c[0] != errcode.None || c[1] != errcode.TransactionAbortable {
			t.Fatalf("v%d: got %v, want NONE for the added partition and TRANSACTION_ABORTABLE for the other", version, c)
		}
		verify.Transactions[0].TransactionalID = ""
		if c := addCodes(ask[*kmsg.AddPartitionsToTxnResponse](l, version, verify)); c[0] != errcode.InvalidRequest {
			t.Fatalf("v%d: got %v, want INVALID_REQUEST", version, c)
		}
	}
}

func TestAddOffsetsToTxnVersions(t *testing.T) {
	for version := range int16(5) {
		l := newLedger(t)
		p := ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx"))
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.TransactionalID = "tx"
		req.ProducerID = p.ProducerID
		req.ProducerEpoch = p.ProducerEpoch
		req.Group = "g"
		if r := ask[*kmsg.AddOffsetsToTxnResponse](l, version, req); r.ErrorCode != 0 {
			t.Fatalf("v%d: got %+v, want ErrorCode 0", version, r)
		}
		d := ask[*kmsg.DescribeTransactionsResponse](l, 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"tx", "", "none"}})
		if x := d.TransactionStates[0]; x.State != "Ongoing" || len(x.Topics) != 1 || x.Topics[0].Topic != "__consumer_offsets" || x.TimeoutMillis != 60_000 {
			t.Fatalf("got %+v, want an ongoing transaction on __consumer_offsets alone, with a timeout of a minute", x)
		}
		if errcode.Code(d.TransactionStates[1].ErrorCode) != errcode.InvalidRequest || errcode.Code(d.TransactionStates[2].ErrorCode) != errcode.TransactionalIdNotFound {
			t.Fatalf("got %+v, want INVALID_REQUEST for the second id and TRANSACTIONAL_ID_NOT_FOUND for the third", d)
		}
		req.ProducerEpoch = 9
		want := errcode.ProducerFenced
		if version < 2 {
			want = errcode.InvalidProducerEpoch
		}
		if r := ask[*kmsg.AddOffsetsToTxnResponse](l, version, req); errcode.Code(r.ErrorCode) != want {
			t.Fatalf("v%d: got %+v, want ErrorCode %v", version, r, want)
		}
		req.TransactionalID = ""
		if r := ask[*kmsg.AddOffsetsToTxnResponse](l, version, req); errcode.Code(r.ErrorCode) != errcode.InvalidRequest {
			t.Fatalf("v%d: got %+v, want ErrorCode InvalidRequest", version, r)
		}
	}
}

func TestEndTxnVersions(t *testing.T) {
	for version := range int16(6) {
		l := newLedger(t)
		p := ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx"))
		ask[*kmsg.AddPartitionsToTxnResponse](l, 3, addRequest(3, p, "a"))
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID = "tx"
		req.ProducerID = p.ProducerID
		req.ProducerEpoch = p.ProducerEpoch
		req.Commit = true
		for range 2 {
			r := ask[*kmsg.EndTxnResponse](l, version, req)
			if r.ErrorCode != 0 || version >= 5 && (r.ProducerID != p.ProducerID || r.ProducerEpoch != p.ProducerEpoch+1) || version < 5 && r.ProducerID != -1 {
				t.Fatalf("v%d: got %+v, want no error, and from v5 on the same producer id with the next epoch",
					version, r)
			}
		}
		req.ProducerEpoch = 9
		want := errcode.ProducerFenced
		if version < 2 {
			want = errcode.InvalidProducerEpoch
		}
		if r := ask[*kmsg.EndTxnResponse](l, version, req); errcode.Code(r.ErrorCode) != want || r.ProducerID != -1 {
			t.Fatalf("v%d: got %+v, want ErrorCode %v, ProducerID -1", version, r, want)
		}
		req.TransactionalID = ""
		if r := ask[*kmsg.EndTxnResponse](l, version, req); errcode.Code(r.ErrorCode) != errcode.InvalidRequest {
			t.Fatalf("v%d: got %+v, want ErrorCode InvalidRequest", version, r)
		}
	}
}

// TestEndTxnGetsAProducerID where the epochs of the current one are used up.
func TestEndTxnGetsAProducerID(t *testing.T) {
	l := newLedger(t)
	p := ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx"))
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = "tx"
	req.ProducerID = p.ProducerID
	for epoch := p.ProducerEpoch; epoch < 32766; epoch++ {
		req.ProducerEpoch = epoch
		if r := ask[*kmsg.EndTxnResponse](l, 5, req); r.ErrorCode != 0 {
			t.Fatalf("epoch %d: %+v", epoch, r)
		}
	}
	req.ProducerEpoch = 32766
	if r := ask[*kmsg.EndTxnResponse](l, 5, req); r.ErrorCode != 0 || r.ProducerID != 1002 || r.ProducerEpoch != 0 {
		t.Fatalf("got %+v, want ErrorCode 0, ProducerID 1002, ProducerEpoch 0", r)
	}
}

func TestListTransactionsVersions(t *testing.T) {
	for version := range int16(3) {
		l := newLedger(t)
		ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx"))
		req := kmsg.NewPtrListTransactionsRequest()
		if r := ask[*kmsg.ListTransactionsResponse](l, version, req); len(r.TransactionStates) != 1 || r.TransactionStates[0].TransactionState != "Empty" {
			t.Fatalf("v%d: got %+v, want one empty transaction", version, r)
		}
		req.StateFilters = []string{"Ongoing", "Nonsense"}
		if r := ask[*kmsg.ListTransactionsResponse](l, version, req); len(r.TransactionStates) != 0 || len(r.UnknownStateFilters) != 1 {
			t.Fatalf("v%d: got %+v, want no transactions and one unknown state filter", version, r)
		}
		if version < 2 {
			continue
		}
		req.StateFilters = nil
		for pattern, want := range map[string]int{"t.*": 1, "x": 0, "t": 0} {
			req.TransactionalIDPattern = &pattern
			if r := ask[*kmsg.ListTransactionsResponse](l, version, req); len(r.TransactionStates) != want {
				t.Fatalf("%q: got %+v, want %v transactions", pattern, r, want)
			}
		}
		pattern := "("
		req.TransactionalIDPattern = &pattern
		if r := ask[*kmsg.ListTransactionsResponse](l, version, req); errcode.Code(r.ErrorCode) != errcode.InvalidRegularExpression {
			t.Fatalf("got %+v, want ErrorCode InvalidRegularExpression", r)
		}
	}
}

// TestTransactionShardsThatLoad: each answer says so, and a shard that has moved is no answer.
func TestTransactionShardsThatLoad(t *testing.T) {
	l := newLedger(t)
	l.failure = errcode.CoordinatorLoadInProgress.Wrap(statemachine.ErrNotDecided)
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID = "tx"
	offsets := kmsg.NewPtrAddOffsetsToTxnRequest()
	offsets.TransactionalID = "tx"
	const want = int16(errcode.CoordinatorLoadInProgress)
	codes := []int16{
		ask[*kmsg.InitProducerIDResponse](l, 4, initRequest("tx")).ErrorCode,
		int16(addCodes(ask[*kmsg.AddPartitionsToTxnResponse](l, 3, addRequest(3, &kmsg.InitProducerIDResponse{}, "a")))[0]),
		ask[*kmsg.AddOffsetsToTxnResponse](l, 3, offsets).ErrorCode,
		ask[*kmsg.EndTxnResponse](l, 3, end).ErrorCode,
		ask[*kmsg.DescribeTransactionsResponse](l, 0, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"tx"}}).TransactionStates[0].ErrorCode,
		ask[*kmsg.ListTransactionsResponse](l, 0, kmsg.NewPtrListTransactionsRequest()).ErrorCode,
	}
	for i, code := range codes {
		if code != want {
			t.Errorf("answer %d: %s", i, errcode.Code(code))
		}
	}
	l.failure = errcode.NotCoordinator.Wrap(statemachine.ErrNotDecided)
	end.Version = 3
	if _, err := l.h.Handle(t.Context(), 0, &commonv1.Envelope{ApiKey: 26, ApiVersion: 3, Body: end.AppendTo(nil)}); errcode.Of(err) != errcode.NotCoordinator {
		t.Fatalf("Handle: got %v, want error NotCoordinator", err)
	}
}
