package coordinatord

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/coordinatord/internal/marker"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// tellPause is the backoff between attempts to submit a command.
const tellPause = 20 * time.Millisecond

type (
	transactionShard  = statemachine.Shard[txn.Command, *txn.Record, txn.Reply]
	transactionShards = shards.Set[txn.Command, *txn.Record, txn.Reply]
)

// newTransactionShard creates a shard of transactions with its log.
func (s *Server) newTransactionShard(spec shards.Spec) *transactionShard {
	name := fmt.Sprintf("%s-%d", internaltopic.TransactionState, spec.Number)
	logger := s.deps.Logger.With(slog.String("shard", name))
	host := &transactionHost{server: s, epoch: spec.Epoch}
	config := s.settings.transactions
	accounts := s.newShardAccounts(spec, func() <-chan struct{} { return host.shard.Done() })
	config.Host = host
	config.Logger = logger
	config.Budget = budget.Book{Accounts: accounts}
	config.Version = func() int16 { return s.image.Load().FeatureLevel(feature.TransactionVersion) }
	config.Expiration = func() time.Duration { return configdef.TransactionalIDExpirationMs.Duration(s.configs()) }
	config.TimeInDoubt = s.deps.Clock.InDoubt
	config.StandsStill = s.standsStill
	config.WasSuspended = func(id string, now time.Time, period time.Duration) bool {
		return metadata.WasSuspended(s.image.Load(), id, now, period)
	}
	config.OfDeletedTenant = func(id string) bool { return metadata.OfDeletedTenant(s.image.Load(), id) }
	config.MaxBatchBytes = s.maxBatchBytes(internaltopic.TransactionState)
	host.shard = statemachine.NewShard(statemachine.Config[txn.Command, *txn.Record, txn.Reply]{
		Name:  name,
		Clock: s.deps.Clock,
		New: func() statemachine.Machine[txn.Command, *txn.Record, txn.Reply] {
			// What an earlier machine of this shard has sent is not its business any more: the new one sends it again.
			host.life.Add(1)
			accounts.reset()
			return txn.New(config)
		},
		Codec: txn.Codec{Skipped: func(reason string) {
			logger.Warn("skipping an unknown record, possibly written by a newer version", slog.String("reason", reason))
		}},
		Log:            s.logOf(internaltopic.TransactionState, spec, configdef.TransactionStateLogLoadBufferSize),
		Codecs:         s.codecs,
		MaxBatchBytes:  config.MaxBatchBytes,
		MaxQueuedBytes: maxQueuedBytes,
		AnswerTimeout:  s.settings.answerTimeout,
		Logger:         s.deps.Logger,
	})
	return host.shard
}

// transactionHost does the IO that a shard's pure machine asks for: it sends the markers that end transactions, and aborts those that
// have timed out. The outcomes go back to the shard as commands.
type transactionHost struct {
	server *Server
	epoch  int32
	shard  *transactionShard
	// life counts the machines that the shard has had. Each reload makes a new one, and the markers of the former are then no longer
	// wanted.
	life atomic.Int64
}

// WriteMarkers is part of txn.Host.
func (h *transactionHost) WriteMarkers(t *txn.Transaction, resumed bool) {
	life := h.life.Load()
	wanted := func() bool { return h.life.Load() == life && !ended(h.shard) }
	m := marker.Marker{
		TransactionalID: t.ID, ProducerID: t.ProducerID, ProducerEpoch: t.Epoch, CoordinatorEpoch: h.epoch - 1, // the first one is 0, as in Kafka

		Commit: t.State == txn.PrepareCommit, Version: t.ClientVersion, Resumed: resumed,
		Wanted: wanted,
		Done: func() {
			h.tell(wanted, &txn.MarkersWritten{ID: t.ID, Producer: txn.Producer{ID: t.ProducerID, Epoch: t.Epoch}})
		},
	}
	for p := range t.Partitions {
		m.Partitions = append(m.Partitions, p)
	}
	h.server.markers.Send(m)
}

// tell submits a command, waiting for the shard to finish loading if necessary.
func (h *transactionHost) tell(wanted func() bool, c txn.Command) {
	if h.shard.Tell(c) || !wanted() {
		return
	}
	h.server.background.Go(func() {
		for lifecycle.Sleep(h.server.life, tellPause) == nil {
			if h.shard.Tell(c) || !wanted() {
				return
			}
		}
	})
}

func ended(s *transactionShard) bool {
	select {
	case <-s.Done():
		return true
	default:
		return false
	}
}

// Abandon is part of txn.Host.
func (h *transactionHost) Abandon(list []txn.Abandon) {
	h.server.background.Go(func() {
		for i := range list {
			h.abandon(&list[i])
		}
	})
}

// abandon aborts one transaction. If that does not succeed now, it is tried again with the next ones.
func (h *transactionHost) abandon(c *txn.Abandon) {
	ctx, cancel := context.WithTimeout(h.server.life, h.server.settings.answerTimeout)
	defer cancel()
	var reply txn.ProducerReply
	for {
		answer, err := h.shard.Do(ctx, c)
		if err != nil {
			return
		}
		reply, _ = answer.(txn.ProducerReply)
		if !reply.NeedsID {
			break
		}
		c.NewProducerID, err = h.server.producerIDs.Next(ctx)
		if err != nil {
			h.server.deps.Logger.Warn("cannot allocate producer ids from the controller", slog.Any("error", err))
			return
		}
	}
	if reply.Code == 0 {
		h.server.deps.Logger.Info("aborting a transaction that timed out", slog.String("transactional_id", c.ID),
			slog.Int64("producer_id", c.Producer.ID))
	}
}

// HoldMarkers is part of the Coordinator service. It keeps back the markers of commits while a recovery point is cut, or with a timeout
// of 0 lets them go again. The response has the epochs of the shards that the hold covers.
func (g service) HoldMarkers(ctx context.Context, req *coordinatorv1.HoldMarkersRequest) (*coordinatorv1.HoldMarkersResponse, error) {
	resp := &coordinatorv1.HoldMarkersResponse{ShardEpochs: map[int32]int32{}}
	if req.GetTimeoutMs() == 0 {
		return resp, g.s.markers.Release(req.GetId())
	}
	timeout := time.Duration(req.GetTimeoutMs()) * time.Millisecond
	wait := time.Duration(req.GetWaitMs()) * time.Millisecond
	unmarked, err := g.s.markers.Hold(ctx, req.GetId(), timeout, wait)
	resp.UnmarkedTopics = unmarked
	for number, o := range g.s.transactions.All() {
		if o.Shard.Serving() {
			resp.ShardEpochs[number] = o.Epoch
		}
	}
	return resp, err
}

// newMarkerSender creates the sender of transaction markers.
func (s *Server) newMarkerSender() *marker.Sender {
	images := images{s.deps.Metadata}
	return marker.New(marker.Config{
		Image: images.Image,
		Await: images.Await,
		Nodes: s.deps.Nodes,
		Group: func(ctx context.Context, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
			return s.deps.Coordinators.Handle(ctx, metadata.GroupShard, shard, e)
		},
		Timeout: configdef.RequestTimeoutMs.Duration(s.settings.node),
		Logger:  s.deps.Logger,
	})
}
