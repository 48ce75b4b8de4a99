// Package coordinatord is the coordinator service: it runs the state machines of its shards of the internal topics, and answers
// requests about their groups, transactions and share state.
//
// It owns which shards run here, and their loops. It must never serve a shard that the metadata gives to another
// instance, nor keep anything that is not in a shard's log.
package coordinatord

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/handler"
	"chancery.example/chancery.git/coordinatord/internal/marker"
	"chancery.example/chancery.git/coordinatord/internal/sharestore"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
	"chancery.example/chancery.git/services/rpc/transactionclient"
)

var _ lifecycle.Service = (*Server)(nil)

const (
	// handOverTimeout bounds how long Stop waits for the controller to give the shards to others.
	handOverTimeout = 5 * time.Second
	// countTimeout bounds the questions to the shards for metrics.
	countTimeout = time.Second
)

// shard is a shard of groups.
type shard = statemachine.Shard[group.Command, *group.Record, group.Reply]

// Server is one instance of the coordinator. It is safe for concurrent use.
type Server struct {
	config            Config
	settings          settings
	deps              Deps
	handler           *handler.Handler
	member            *controllerclient.Member
	codecs            *recordbatch.Codecs
	slots             chan struct{}
	unregisterMetrics func()
	lagMetrics        lagMetrics
	lagHistory        lagHistory

	// image is the newest image that has been published here; it may be ahead of Deps.Metadata.Image.
	image     atomic.Pointer[metadata.Image]
	bounds    atomic.Pointer[handler.Bounds]
	deletions metadata.Deletions

	tenantGroups tenantGroups
	queues       *fairqueue.Set
	groups       *groupShards
	shareStates  *shareStateShards
	// background tracks the shards' background work.
	background         sync.WaitGroup
	matching           *ratelimit.Slots
	transactions       *transactionShards
	transactionHandler *handler.Transactions
	markers            *marker.Sender
	producerIDs        *controllerclient.ProducerIDs
	// life is the context of work that belongs to no request; Stop cancels it.
	life context.Context
	end  context.CancelFunc
	// questions asks transaction coordinators about the transactions in which offsets are committed.
	questions *transactionclient.Client
}

type groupShards = shards.Set[group.Command, *group.Record, group.Reply]

// New creates an instance. Register makes it reachable, Start makes it a member.
func New(config Config, deps Deps) (*Server, error) {
	logger := deps.Logger
	set, err := parseSettings(config, logger)
	if err != nil {
		return nil, err
	}
	s := &Server{
		config:   config,
		settings: set,
		deps:     deps,
		codecs:   recordbatch.NewCodecs(),
		matching: ratelimit.NewSlots(maxMatches, 1),
		slots:    make(chan struct{}, max(1, configdef.GroupCoordinatorThreads.Of(set.node))),
	}
	s.tenantGroups = tenantGroups{meter: deps.Usage, references: map[string]int{}, admitting: map[string]chan struct{}{}}
	s.image.Store(deps.Metadata.Image())
	s.queues = fairqueue.New(func() *tenant.Set { return s.image.Load().Tenants() })
	s.groups = shards.New(shards.Config[group.Command, *group.Record, group.Reply]{
		NodeID: config.NodeID, Kind: metadata.GroupShard, Image: s.image.Load, Build: s.newGroupShard,
	})
	s.questions = transactionclient.New(transactionclient.Config{
		Image:           images{deps.Metadata}.Image,
		Coordinators:    deps.Coordinators,
		Timeout:         configdef.RequestTimeoutMs.Duration(set.node),
		RetryBackoff:    configdef.AddPartitionsToTxnRetryBackoffMs.Duration(set.node),
		RetryBackoffMax: configdef.AddPartitionsToTxnRetryBackoffMaxMs.Duration(set.node),
		Logger:          logger,
	})
	s.bounds.Store(boundsOf(s.configs()))
	requests := handler.Config{Bounds: s.bounds.Load, AskTransaction: s.questions.Ask, EndOffsets: s.endOffsets}
	requests.ShareState = sharestateclient.Client{Image: images{deps.Metadata}.Image, Coordinators: deps.Coordinators}.Do
	requests.VerifyTransactions = func(image metadata.Reader) bool {
		current := metadata.Configs(image, set.node)
		return configdef.TransactionPartitionVerificationEnable.Of(current)
	}
	s.life, s.end = context.WithCancel(context.Background())
	s.shareStates = s.newShareStateShards()
	s.markers = s.newMarkerSender()
	s.producerIDs = controllerclient.NewProducerIDs(deps.Controller.Handle, configdef.RequestTimeoutMs.Duration(set.node))
	s.transactions = shards.New(shards.Config[txn.Command, *txn.Record, txn.Reply]{
		NodeID: config.NodeID, Kind: metadata.TransactionShard, Image: s.image.Load, Build: s.newTransactionShard,
	})
	s.transactionHandler = handler.NewTransactions(handler.TransactionConfig{
		MaxTimeout: func() time.Duration { return configdef.TransactionMaxTimeoutMs.Duration(s.configs()) },
		ProducerID: s.producerIDs.Next,
	}, s, images{deps.Metadata})
	s.handler = handler.New(requests, s, images{deps.Metadata})
	s.member = config.Member(deps.Controller, controllerv1.ServiceKind_SERVICE_KIND_COORDINATOR, deps.Metadata.Image, logger)
	s.unregisterMetrics = deps.Metrics.Register(s.collect)
	return s, nil
}

// images is the metadata as shards and handlers see it.
type images struct{ Metadata }

func (i images) Image() metadata.Reader { return i.Metadata.Image() }

// Register adds the service to a gRPC server or a local channel. It may be called before Start, until which there are no
// shards.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	coordinatorv1.RegisterCoordinatorServer(r, service{s: s})
	reportv1.RegisterReportsServer(r, s.reports())
	reportv1.RegisterRelayServer(r, reportrpc.NewForwarder(s.life.Done()))
}

// service is the gRPC side of a Server.
type service struct {
	coordinatorv1.UnimplementedCoordinatorServer
	s *Server
}

// Handle answers a request that names one shard, or all of the instance.
func (g service) Handle(ctx context.Context, req *coordinatorv1.HandleRequest) (*coordinatorv1.HandleResponse, error) {
	ctx, watch := stopwatch.StartIf(ctx, req.GetEnvelope().GetTimed())
	resp, err := g.dispatch(ctx, req)
	if reply := resp.GetReply(); reply != nil {
		reply.Timing = watch.Stop("respond", g.s.config.NodeID)
	}
	return resp, err
}

func (g service) dispatch(ctx context.Context, req *coordinatorv1.HandleRequest) (*coordinatorv1.HandleResponse, error) {
	if req.GetEnvelope() == nil {
		return nil, errcode.InvalidRequest.Wrap(errors.New("the request has no envelope"))
	}
	if len(req.GetEnvelope().GetMore()) > 0 && req.GetKind() == coordinatorv1.ShardKind_SHARD_KIND_GROUP {
		bodies, err := g.s.handler.HandleSeveral(ctx, req.GetShard(), req.GetEnvelope())
		if err != nil {
			return nil, err
		}
		return &coordinatorv1.HandleResponse{Reply: &commonv1.EnvelopeReply{Body: bodies[0], More: bodies[1:]}}, nil
	}
	handle := g.s.handler.Handle
	switch req.GetKind() {
	case coordinatorv1.ShardKind_SHARD_KIND_GROUP:
	case coordinatorv1.ShardKind_SHARD_KIND_TRANSACTION:
		handle = g.s.transactionHandler.Handle
	case coordinatorv1.ShardKind_SHARD_KIND_SHARE:
		handle = g.s.handleShareState
	default:
		return nil, errcode.UnsupportedVersion.Wrap(fmt.Errorf("shards of kind %s are not served", req.GetKind()))
	}
	reply, err := handle(ctx, req.GetShard(), req.GetEnvelope())
	if err != nil {
		return nil, err
	}
	return &coordinatorv1.HandleResponse{Reply: reply}, nil
}

// Start registers the instance with the controller and begins to follow shard assignments.
func (s *Server) Start(ctx context.Context) error {
	s.deps.Metadata.Subscribe(metadata.PublisherFunc(s.publish))
	if err := s.member.Start(ctx); err != nil {
		return err
	}
	s.background.Go(s.recordLag)
	return nil
}

// Stop hands the shards over to other instances, finishes pending appends and stops the shards.
func (s *Server) Stop(ctx context.Context) error {
	leaveCtx, cancel := context.WithTimeout(ctx, handOverTimeout)
	err := s.member.Leave(leaveCtx)
	if err == nil {
		s.groups.AwaitEmpty(leaveCtx)
		s.transactions.AwaitEmpty(leaveCtx)
		s.shareStates.AwaitEmpty(leaveCtx)
	}
	cancel()
	s.end()
	s.transactions.Drain(ctx)
	s.markers.Close()
	s.groups.Drain(ctx)
	s.shareStates.Drain(ctx)
	s.questions.Close()
	s.background.Wait()
	s.unregisterMetrics()
	return s.member.Stop(ctx)
}

// Failed returns nil: the instance retries indefinitely.
func (s *Server) Failed() <-chan error { return nil }

// Ready is nil while the instance is a member. Its shards may still be loading.
func (s *Server) Ready() error { return s.member.Ready() }

// ServesAll reports whether the instance is a member that has loaded every shard of the cluster.
func (s *Server) ServesAll(image *metadata.Image) bool {
	self := image.Service(metadata.Coordinator, s.config.NodeID)
	return s.Ready() == nil && self != nil && !self.Fenced &&
		s.groups.ServesAll(image) && s.transactions.ServesAll(image) && s.shareStates.ServesAll(image)
}

// publish reacts to shard assignments and topic deletions.
func (s *Server) publish(ctx context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.deletions.Note(delta)
	s.image.Store(image)
	s.bounds.Store(boundsOf(s.configs()))
	s.groups.Follow(ctx, delta, image)
	s.transactions.Follow(ctx, delta, image)
	s.shareStates.Follow(ctx, delta, image)
	s.producerIDs.Follow(image)
	s.noteFences(delta, image)
	s.forgetTopics(delta)
	s.tellImage(delta, image)
	s.forgetTenants(delta, image)
}

// forgetTenants has the shards delete what deleted tenants have left. They also look for that periodically.
func (s *Server) forgetTenants(delta *metadata.Delta, image *metadata.Image) {
	if delta.ChangesPast(metadata.DeletedTenants) {
		s.groups.Tell(&group.NewImage{Image: image, DeletedTenants: true})
		s.transactions.Tell(&txn.LookForOverdue{At: s.deps.Clock.Now()})
		s.shareStates.Tell(sharestore.TopicsDeleted{})
	}
}

// tellImage sends the group shards a new image if topics or configs changed. A loading shard starts with the newest.
func (s *Server) tellImage(delta *metadata.Delta, image *metadata.Image) {
	gained, lost := delta.SharedTopics()
	changed := false
	created := len(gained)+len(lost) > 0
	for c := range delta.Topics() {
		changed = true
		created = created || c.Old == nil
	}
	for r := range delta.Configs() {
		changed = changed || !r.Type.Own().Frequent
	}
	if !changed {
		return
	}
	s.groups.Tell(&group.NewImage{Image: image, NewTopics: created})
}

// forgetTopics has the shards delete the offsets of deleted topics. A loading shard checks in pruneTopics.
func (s *Server) forgetTopics(delta *metadata.Delta) {
	type topic struct {
		name string
		id   uuid.UUID
	}
	// gone has each deleted topic twice: with its id, and with the zero id for offsets that were committed without one. unshared has the
	// topics that are no longer shared with a tenant, under that tenant's names for them.
	gone := map[topic]bool{}
	tenants := map[tenant.Prefix]bool{}
	for c := range delta.Topics() {
		if c.New == nil {
			tenants[tenant.PrefixOf(c.Old.Name)] = true
			gone[topic{c.Old.Name, c.Old.ID}] = true
			gone[topic{c.Old.Name, uuid.Zero}] = true
		}
	}
	unshared := map[topic]bool{}
	_, lost := delta.SharedTopics()
	for _, t := range lost {
		tenants[tenant.PrefixOf(t.Name)] = true
		unshared[topic{t.Name, t.ID}] = true
		gone[topic{t.Name, t.ID}] = delta.Image().Topic(t.ID) == nil
	}
	if len(tenants) == 0 {
		return
	}
	s.shareStates.Tell(sharestore.TopicsDeleted{})
	s.groups.Tell(&group.TopicsGone{
		Gone:     func(name string, id uuid.UUID) bool { return gone[topic{name, id}] },
		Unshared: func(name string, id uuid.UUID) bool { return unshared[topic{name, id}] },
		Tenants:  tenants,
	})
}

// newGroupShard creates a shard of groups with its log.
func (s *Server) newGroupShard(spec shards.Spec) *shard {
	name := fmt.Sprintf("%s-%d", internaltopic.ConsumerOffsets, spec.Number)
	config := s.settings.groups
	config.MaxBatchBytes = s.maxBatchBytes(internaltopic.ConsumerOffsets)
	config.Logger = s.deps.Logger.With(slog.String("shard", name))
	config.TimeInDoubt = s.deps.Clock.InDoubt
	var made *shard
	counted := &shardGroups{all: &s.tenantGroups, done: func() <-chan struct{} { return made.Done() }}
	accounts := s.newShardAccounts(spec, counted.done)
	config.OnGroup = counted.update
	config.Budget = budget.Book{Accounts: accounts}
	config.Background = func(owner tenant.Prefix, work func(context.Context) group.Command) {
		s.background.Go(func() { s.matchInTurn(made, owner, work) })
	}
	made = statemachine.NewShard(statemachine.Config[group.Command, *group.Record, group.Reply]{
		Name:  name,
		Clock: s.deps.Clock,
		New: func() statemachine.Machine[group.Command, *group.Record, group.Reply] {
			counted.reset()
			accounts.reset()
			c := config
			c.Image = s.image.Load()
			c.Update(&c, c.Image)
			c.Settings = settingsOfGroups(s.settings.node)
			return group.New(c)
		},
		Codec:          group.Codec{},
		Log:            s.logOf(internaltopic.ConsumerOffsets, spec, configdef.OffsetsLoadBufferSize),
		Compression:    s.settings.compression,
		Codecs:         s.codecs,
		MaxBatchBytes:  config.MaxBatchBytes,
		MaxQueuedBytes: maxQueuedBytes,
		AnswerTimeout:  s.settings.answerTimeout,
		OnServing: func() {
			s.pruneTopics(made)
			made.Tell(&group.NewImage{Image: s.image.Load(), NewTopics: true, DeletedTenants: true})
		},
		Logger: s.deps.Logger,
	})
	return made
}

// logOf is the log of a shard. bufferKey is the setting for the size of its reads.
func (s *Server) logOf(topic string, spec shards.Spec, bufferKey configdef.BrokerKey[int]) *statemachine.Partition {
	return statemachine.NewPartition(statemachine.PartitionConfig{
		Topic:       topic,
		TopicID:     spec.TopicID,
		Partition:   spec.Number,
		WriterEpoch: spec.Epoch,
		AssignedAt:  spec.Image.Offset(),
		Images:      images{s.deps.Metadata},
		Nodes:       s.deps.Nodes,
		Codecs:      s.codecs,
		LoadSlots:   s.slots,
		FetchBytes:  int32(bufferKey.Of(s.settings.node)),
		Logger:      s.deps.Logger,
	})
}

// pruneTopics has a freshly loaded shard delete the offsets of topics that were deleted while it had no owner. An offset is deleted if its
// topic's name is gone, or if this instance has seen its topic id deleted.
//
// A different id alone does not prove that a topic was recreated: logs taken over from another cluster carry that cluster's ids, and their
// groups must keep their offsets. So offsets are looked up by the topic's name. They cannot be kept for a name that the metadata lacks, even
// without proof of a deletion, because a new topic of that name would be read from those offsets.
func (s *Server) pruneTopics(sh *shard) {
	image := s.image.Load()
	unshared := func(name string, id uuid.UUID) bool {
		reader := tenant.PrefixOf(name)
		t := image.Topic(id)
		shared := metadata.SharedAs(image, name)
		return t != nil && !reader.Owns(t.Name) && (shared == nil || shared.ID != id)
	}
	sh.Tell(&group.TopicsGone{Unshared: unshared, Gone: func(name string, id uuid.UUID) bool {
		if image.TopicByName(name) == nil {
			return id.IsZero() || image.Topic(id) == nil
		}
		return s.deletions.Has(image, id)
	}})
}
