// Package transactionclient asks transaction coordinators to verify that partitions belong to the transactions writing to them, or to
// add them (KIP-890).
//
// It owns the batching and retrying of pending questions. It must never decide what an answer means for a batch.
package transactionclient

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

const (
	// requestVersion is the AddPartitionsToTxn version that supports batched transactions and verify-only mode.
	requestVersion = 5
	// maxInFlight limits concurrent requests to one shard; further questions queue up and are batched. It is generous because
	// a request takes as long as its slowest transaction, which may have to wait for its predecessor to complete.
	maxInFlight = 16
	// maxTransactions bounds one request.
	maxTransactions = 500
)

// Question asks about partitions of one transaction.
type Question struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	// Add adds the partitions to the transaction instead of only verifying them.
	Add        bool
	Partitions []Partition

	// giveUp is the deadline for retries while a transaction is still completing.
	giveUp time.Time
}

// Partition is one partition of a Question.
type Partition struct {
	Topic     string
	Partition int32
	// Done is called once, from any goroutine, with the coordinator's answer. It must not block.
	Done func(code errcode.Code)
}

// Coordinators routes requests to shard owners; *coordinatorclient.Client implements it.
type Coordinators interface {
	Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Config is what a Client needs.
type Config struct {
	Image        func() metadata.Reader
	Coordinators Coordinators
	// Timeout bounds one request.
	Timeout time.Duration
	// RetryBackoff is the delay between attempts to add a partition while the previous transaction is still completing;
	// RetryBackoffMax limits the total time spent retrying.
	RetryBackoff, RetryBackoffMax time.Duration
	Logger                        *slog.Logger
}

// Client asks questions. Its methods may be called from any goroutine.
type Client struct {
	config  Config
	ctx     context.Context // cancels all requests; not scoped to any one of them
	cancel  context.CancelFunc
	workers *workers.Runner

	mu     sync.Mutex
	closed bool
	shards map[int32]*queue
	// running tracks in-flight requests, and waiting the questions awaiting a retry.
	running sync.WaitGroup
}

// queue holds one shard's pending questions.
type queue struct {
	waiting  []*Question
	inFlight int
}

// New creates a client.
func New(config Config) *Client {
	c := &Client{config: config, shards: map[int32]*queue{}, workers: workers.New(maxInFlight)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close cancels all requests; their questions are answered.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.running.Wait()
	c.workers.Close()
}

// Ask submits a question without blocking.
func (c *Client) Ask(q *Question) {
	q.giveUp = time.Now().Add(c.config.RetryBackoffMax)
	c.put(q)
}

func (c *Client) put(q *Question) {
	topic := c.config.Image().TopicByName(internaltopic.TransactionState)
	if topic == nil {
		q.answerAll(errcode.CoordinatorNotAvailable)
		return
	}
	shard := hash.TransactionPartition(q.TransactionalID, len(topic.Partitions))
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		q.answerAll(errcode.CoordinatorNotAvailable)
		return
	}
	s := c.shards[shard]
	if s == nil {
		s = &queue{}
		c.shards[shard] = s
	}
	s.waiting = append(s.waiting, q)
	if s.inFlight < maxInFlight {
		s.inFlight++
		c.running.Add(1)
		c.workers.Go(func() {
			defer c.running.Done()
			c.work(shard, s)
		})
	}
	c.mu.Unlock()
}

// work drains a shard's queue.
func (c *Client) work(shard int32, s *queue) {
	for {
		c.mu.Lock()
		batch := s.take()
		if len(batch) == 0 {
			s.inFlight--
			if s.inFlight == 0 {
				delete(c.shards, shard)
			}
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		c.send(shard, batch)
	}
}

// take dequeues the questions for one request. Responses are keyed by transactional id, so each id may appear only once.
func (s *queue) take() []*Question {
	byID := map[string]*Question{}
	var batch, rest []*Question
	for _, q := range s.waiting {
		first := byID[q.TransactionalID]
		switch {
		case first == nil && len(byID) < maxTransactions:
			byID[q.TransactionalID] = q
			batch = append(batch, q)
		case first != nil && first.Same(q):
			first.Partitions = append(first.Partitions, q.Partitions...)
		default:
			rest = append(rest, q)
		}
	}
	s.waiting = rest
	return batch
}

// Same reports whether two questions are about the same transaction in the same way.
func (q *Question) Same(o *Question) bool {
	return q.TransactionalID == o.TransactionalID && q.ProducerID == o.ProducerID && q.ProducerEpoch == o.ProducerEpoch && q.Add == o.Add
}

// send asks the coordinator and delivers its answers.
func (c *Client) send(shard int32, batch []*Question) {
	answers, err := c.request(shard, batch)
	if err != nil {
		c.config.Logger.Debug("transactions cannot be verified", "shard", shard, "error", err)
		code := errcode.Of(err)
		if code == errcode.UnknownServerError || code == errcode.None {
			code = errcode.NetworkException
		}
		for _, q := range batch {
			q.answerAll(code)
		}
		return
	}
	for _, q := range batch {
		c.settle(q, answers[q.TransactionalID])
	}
}

// settle delivers the answers to one question, or retries it if the previous transaction is still completing.
func (c *Client) settle(q *Question, answers map[kafka.TopicPartition]errcode.Code) {
	var again []Partition
	retry := q.Add && time.Now().Before(q.giveUp)
	for _, p := range q.Partitions {
		code, ok := answers[kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}]
		switch {
		case !ok:
			p.Done(errcode.UnknownServerError)
		case code == errcode.ConcurrentTransactions && retry:
			again = append(again, p)
		default:
			p.Done(code)
		}
	}
	if len(again) == 0 {
		return
	}
	q.Partitions = again
	c.running.Go(func() {
		select {
		case <-time.After(c.config.RetryBackoff):
		case <-c.ctx.Done():
		}
		c.put(q)
	})
}

// answerAll delivers the same answer for every partition.
func (q *Question) answerAll(code errcode.Code) {
	for _, p := range q.Partitions {
		p.Done(code)
	}
}

// request asks the owner of a shard, and returns the answers by transactional id.
func (c *Client) request(shard int32, batch []*Question) (map[string]map[kafka.TopicPartition]errcode.Code, error) {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = requestVersion
	for _, q := range batch {
		req.Transactions = append(req.Transactions, q.transaction())
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.config.Timeout)
	defer cancel()
	reply, err := c.config.Coordinators.Handle(ctx, metadata.TransactionShard, shard, &commonv1.Envelope{
		ApiKey: int32(req.Key()), ApiVersion: requestVersion, Body: req.AppendTo(nil), Trusted: true,
	})
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	resp.Version = requestVersion
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return nil, fmt.Errorf("answer to AddPartitionsToTxn: %w", err)
	}
	if resp.ErrorCode != 0 {
		return nil, errcode.Code(resp.ErrorCode).Err()
	}
	answers := make(map[string]map[kafka.TopicPartition]errcode.Code, len(resp.Transactions))
	for _, t := range resp.Transactions {
		codes := map[kafka.TopicPartition]errcode.Code{}
		for _, topic := range t.Topics {
			for _, p := range topic.Partitions {
				codes[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = errcode.Code(p.ErrorCode)
			}
		}
		answers[t.TransactionalID] = codes
	}
	return answers, nil
}

// transaction converts a question to its form in a request.
func (q *Question) transaction() kmsg.AddPartitionsToTxnRequestTransaction {
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID = q.TransactionalID
	t.ProducerID = q.ProducerID
	t.ProducerEpoch = q.ProducerEpoch
	t.VerifyOnly = !q.Add
	at := map[string]int{}
	for _, p := range q.Partitions {
		i, known := at[p.Topic]
		if !known {
			i = len(t.Topics)
			at[p.Topic] = i
			topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
			topic.Topic = p.Topic
			t.Topics = append(t.Topics, topic)
		}
		t.Topics[i].Partitions = append(t.Topics[i].Partitions, p.Partition)
	}
	return t
}
