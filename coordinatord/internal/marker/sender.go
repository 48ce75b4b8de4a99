// Package marker sends transaction markers to partitions.
//
// It owns the requests to partition leaders and group shards: batching, and retries until each marker is written. It must never
// decide whether or how a transaction ends.
package marker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// requestVersion is the version of WriteTxnMarkers that names the transaction version.
	requestVersion = 2
	// maxInFlight limits the requests to one destination; markers that arrive at the limit are batched. It is generous because a
	// request takes as long as its slowest partition.
	maxInFlight = 16
	// maxMarkers bounds one request.
	maxMarkers = 1000
	// watchAfter is how long a request runs before watch begins to check that its node is still a leader.
	watchAfter = time.Second
	// unknownGrace is how long the marker of a resumed transaction waits for a partition that the image lacks, before the partition counts
	// as deleted. The instance that began to end the transaction may have had newer metadata.
	unknownGrace = 3 * time.Second
)

var retryBackoff = backoff.Policy{Base: 20 * time.Millisecond, Max: time.Second}

// Marker is what ends one transaction.
type Marker struct {
	TransactionalID  string
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
	// Version is the transaction.version in effect for the transaction.
	Version    int16
	Partitions []kafka.TopicPartition
	// Resumed means that an earlier owner of the shard may have written the marker to some of the partitions.
	Resumed bool
	// Wanted reports whether this instance is still responsible for the marker.
	Wanted func() bool
	// Done is called once, when every partition has its marker.
	Done func()
}

// Config is what a Sender needs.
type Config struct {
	Image func() metadata.Reader
	Await func(ctx context.Context, offset int64) error
	// Nodes finds a storage node.
	Nodes func(id int32) (storage.Node, error)
	// Group takes a request to the owner of a group shard.
	Group func(ctx context.Context, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	// Timeout bounds one request.
	Timeout time.Duration
	Logger  *slog.Logger
}

// destination is where markers go: a storage node, or the owner of a group shard.
type destination struct {
	group bool
	id    int32
	// Each tenant has its own requests, because a request takes as long as its slowest partition.
	tenant tenant.Prefix
}

// part is one partition of a pending marker.
type part struct {
	*pending
	partition kafka.TopicPartition
	// number is the partition's place in the marker.
	number   int
	attempts int
}

// pending is a marker that is not yet written everywhere.
type pending struct {
	Marker
	began time.Time
	mu    sync.Mutex
	// written has an element for each partition, and left counts those that are false.
	written []bool
	left    int
}

func (p *pending) unwritten() []part {
	p.mu.Lock()
	defer p.mu.Unlock()
	parts := make([]part, 0, p.left)
	for i, partition := range p.Partitions {
		if !p.written[i] {
			parts = append(parts, part{pending: p, partition: partition, number: i})
		}
	}
	return parts
}

// Sender sends markers. It is safe for concurrent use.
type Sender struct {
	config  Config
	ctx     context.Context // ends all requests; it is not a request's
	cancel  context.CancelFunc
	workers *workers.Runner

	mu      sync.Mutex
	closed  bool
	queues  map[destination]*queue
	running sync.WaitGroup

	// gate holds commit markers back while a recovery point is taken.
	gate gate
}

type queue struct {
	waiting  []part
	inFlight int
}

// New creates a sender.
func New(c Config) *Sender {
	s := &Sender{config: c, queues: map[destination]*queue{}, workers: workers.New(maxInFlight)}
	s.gate.writing = map[*pending]struct{}{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close cancels all requests. Unwritten markers are dropped; the shard's next owner sends them.
func (s *Sender) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.cancel()
	s.running.Wait()
	s.workers.Close()
}

// Send starts to write a marker to all its partitions. It returns at once.
func (s *Sender) Send(m Marker) {
	p := &pending{Marker: m, written: make([]bool, len(m.Partitions)), left: len(m.Partitions), began: time.Now()}
	if !m.Commit || s.gate.pass(p) {
		s.begin(p)
	}
}

func (s *Sender) begin(p *pending) { s.route(p.unwritten()) }

// route queues each part for its destination in the newest image. A part whose destination is not known yet is retried.
func (s *Sender) route(parts []part) {
	image := s.config.Image()
	var later []part
	byDestination := map[destination][]part{}
	for _, p := range parts {
		if !p.Wanted() {
			s.gate.advance(p.pending, true)
			continue
		}
		d, found := s.find(image, p)
		switch found {
		case there:
			byDestination[d] = append(byDestination[d], p)
		case gone:
			s.config.Logger.Info("skipping the transaction marker of a deleted partition", slog.String("topic", p.partition.Topic),
				slog.Int("partition", int(p.partition.Partition)), slog.String("transactional_id", p.TransactionalID))
			s.done(p)
		case unclear:
			later = append(later, p)
		}
	}
	for d, list := range byDestination {
		s.put(d, list)
	}
	s.retry(later)
}

// whereabouts says whether a part has a destination.
type whereabouts int8

const (
	// there means that the destination is known.
	there whereabouts = iota
	// gone means that the partition needs no marker: it was deleted, or has become a mirror.
	gone
	// unclear means that the partition has no leader, or that the image may not have it yet.
	unclear
)

func (s *Sender) find(image metadata.Reader, p part) (destination, whereabouts) {
	topic := image.TopicByName(p.partition.Topic)
	if topic == nil || p.partition.Partition < 0 || int(p.partition.Partition) >= len(topic.Partitions) {
		if p.Resumed && time.Since(p.began) < unknownGrace {
			return destination{}, unclear
		}
		return destination{}, gone
	}
	if image.Mirrors().Topic(topic.ID).IsMirror() {
		return destination{}, gone // The topic became a mirror during the transaction, whose records are now the source's to decide.
	}
	owner := tenant.PrefixOf(p.TransactionalID)
	if p.partition.Topic == internaltopic.ConsumerOffsets {
		return destination{group: true, id: p.partition.Partition, tenant: owner}, there
	}
	if leader := topic.Partitions[p.partition.Partition].Leader; leader != metadata.NoLeader {
		return destination{id: leader, tenant: owner}, there
	}
	return destination{}, unclear
}

// put queues parts for a destination.
func (s *Sender) put(d destination, parts []part) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	q := s.queues[d]
	if q == nil {
		q = &queue{}
		s.queues[d] = q
	}
	q.waiting = append(q.waiting, parts...)
	if q.inFlight < maxInFlight {
		q.inFlight++
		s.running.Add(1)
		s.workers.Go(func() {
			defer s.running.Done()
			s.work(d, q)
		})
	}
}

// work sends what waits for a destination until nothing does.
func (s *Sender) work(d destination, q *queue) {
	for {
		s.mu.Lock()
		n := min(len(q.waiting), maxMarkers)
		if n == 0 || s.closed {
			q.inFlight--
			if q.inFlight == 0 {
				delete(s.queues, d)
			}
			s.mu.Unlock()
			return
		}
		batch := q.waiting[:n:n]
		q.waiting = q.waiting[n:]
		s.mu.Unlock()
		s.send(d, batch)
	}
}

// send sends parts in one request, and retries those that were not written.
func (s *Sender) send(d destination, batch []part) {
	codes, err := s.request(d, batch)
	var again []part
	for i, p := range batch {
		code := errcode.NetworkException
		if err == nil {
			code = codes[i]
		}
		switch {
		case code == errcode.None, code == errcode.UnsupportedForMessageFormat:
			s.done(p)
			continue
		case code == errcode.InvalidProducerEpoch:
			// The producer has a newer epoch in this partition, so the transaction cannot be open there.
			s.config.Logger.Warn("transaction marker is stale: the producer has a newer epoch", s.about(p, code)...)
			s.done(p)
			continue
		case code == errcode.TransactionCoordinatorFenced, !retriable(code):
			s.config.Logger.Warn("transaction marker was refused", s.about(p, code)...)
			p.attempts += 10 // A quick retry would fail too, so the backoff goes to its maximum.
		}
		p.attempts++
		again = append(again, p)
	}
	if err != nil && s.ctx.Err() == nil {
		s.config.Logger.Debug("markers cannot be written yet", slog.Any("error", err))
	}
	s.retry(again)
}

func (s *Sender) about(p part, code errcode.Code) []any {
	return []any{
		slog.String("transactional_id", p.TransactionalID), slog.Int64("producer_id", p.ProducerID),
		slog.String("topic", p.partition.Topic), slog.Int("partition", int(p.partition.Partition)), slog.String("code", code.Name()),
	}
}

// retriable reports whether a retry may succeed.
func retriable(code errcode.Code) bool {
	switch code {
	case errcode.UnknownTopicOrPartition, errcode.NotLeaderOrFollower, errcode.NotEnoughReplicas, errcode.NotEnoughReplicasAfterAppend,
		errcode.RequestTimedOut, errcode.KafkaStorageError, errcode.NetworkException, errcode.NotCoordinator,
		errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress, errcode.BrokerNotAvailable, errcode.LeaderNotAvailable:
		return true
	}
	return false
}

// done notes that one partition has its marker.
func (s *Sender) done(p part) {
	p.mu.Lock()
	p.written[p.number] = true
	p.left--
	last := p.left == 0
	p.mu.Unlock()
	s.gate.advance(p.pending, last)
	if last {
		p.Done()
	}
}

// retry routes parts again after a pause, or when the metadata has changed.
func (s *Sender) retry(parts []part) {
	if len(parts) == 0 {
		return
	}
	attempts := parts[0].attempts
	for _, p := range parts {
		attempts = min(attempts, p.attempts)
	}
	offset := s.config.Image().Offset()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, backoff.Jitter(retryBackoff.Delay(attempts+1)))
		defer cancel()
		if s.config.Await(ctx, offset+1) != nil {
			<-ctx.Done()
		}
		if s.ctx.Err() == nil {
			s.route(parts)
		}
	})
}

// request sends parts in one request and returns a code for each.
func (s *Sender) request(d destination, batch []part) ([]errcode.Code, error) {
	req, places := assemble(batch)
	ctx, cancel := context.WithTimeout(s.ctx, s.config.Timeout)
	defer cancel()
	if !d.group {
		defer time.AfterFunc(watchAfter, func() { s.watch(ctx, cancel, d, batch) }).Stop()
	}
	envelope := &commonv1.Envelope{
		ApiKey: int32(req.Key()), ApiVersion: requestVersion, Body: req.AppendTo(nil),
		MetadataOffset: s.config.Image().Offset(), Trusted: true,
	}
	reply, err := s.ask(ctx, d, envelope)
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	resp.Version = requestVersion
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return nil, fmt.Errorf("decode the WriteTxnMarkers response: %w", err)
	}
	codes := make([]errcode.Code, len(batch))
	for i, at := range places {
		codes[i] = errcode.UnknownServerError
		if at.marker < len(resp.Markers) && at.topic < len(resp.Markers[at.marker].Topics) {
			if t := resp.Markers[at.marker].Topics[at.topic]; at.partition < len(t.Partitions) && t.Partitions[at.partition].Partition == batch[i].partition.Partition {
				codes[i] = errcode.Code(t.Partitions[at.partition].ErrorCode)
			}
		}
	}
	return codes, nil
}

// watch cancels a request to a node that no longer leads any of its partitions: it may be paused and never answer.
func (s *Sender) watch(ctx context.Context, cancel context.CancelFunc, d destination, batch []part) {
	for {
		image := s.config.Image()
		leads := slices.ContainsFunc(batch, func(p part) bool {
			now, found := s.find(image, p)
			return found == there && now == d
		})
		if !leads {
			cancel()
			return
		}
		if s.config.Await(ctx, image.Offset()+1) != nil {
			return
		}
	}
}

func (s *Sender) ask(ctx context.Context, d destination, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	if d.group {
		return s.config.Group(ctx, d.id, e)
	}
	node, err := s.config.Nodes(d.id)
	if err != nil {
		return nil, err
	}
	resp, err := node.Handle(ctx, &storagev1.HandleRequest{Envelope: e})
	return resp.GetReply(), err
}

// place is where a part stands in a request, and its answer in the response.
type place struct{ marker, topic, partition int }

// assemble builds one request from parts, with one marker for each transaction.
func assemble(batch []part) (*kmsg.WriteTxnMarkersRequest, []place) {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = requestVersion
	places := make([]place, len(batch))
	markers := map[*pending]int{}
	type topicOf struct {
		marker int
		name   string
	}
	topics := map[topicOf]int{}
	for i, p := range batch {
		m, known := markers[p.pending]
		if !known {
			m = len(req.Markers)
			markers[p.pending] = m
			out := kmsg.NewWriteTxnMarkersRequestMarker()
			out.ProducerID = p.ProducerID
			out.ProducerEpoch = p.ProducerEpoch
			out.Committed = p.Commit
			out.CoordinatorEpoch = p.CoordinatorEpoch
			out.TransactionVersion = int8(p.Version)
			req.Markers = append(req.Markers, out)
		}
		list := &req.Markers[m].Topics
		t, known := topics[topicOf{m, p.partition.Topic}]
		if !known {
			t = len(*list)
			topics[topicOf{m, p.partition.Topic}] = t
			out := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
			out.Topic = p.partition.Topic
			*list = append(*list, out)
		}
		places[i] = place{m, t, len((*list)[t].Partitions)}
		(*list)[t].Partitions = append((*list)[t].Partitions, p.partition.Partition)
	}
	return req, places
}
