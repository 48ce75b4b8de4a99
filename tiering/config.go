package tiering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/lib/backoff"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/clients/coordinatorclient"
	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/services/lib/clustertime"
	"chancery.example/chancery.git/services/lib/crosszone"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/processload"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/services/lib/tenantusage"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/owner"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// Config identifies this instance and holds its settings.
type Config = controllerclient.Instance

// Metadata is the instance's view of the metadata log; *metadata.Follower implements it.
type Metadata interface {
	Image() *metadata.Image
	Await(ctx context.Context, offset int64) error
	Subscribe(p metadata.Publisher)
	Ready() error
}

// Deps are the dependencies of the instance.
type Deps struct {
	Metadata   Metadata
	Controller *controllerclient.Client
	// Nodes returns the storage nodes by id.
	Nodes func(id int32) (storage.Node, error)
	// Coordinators take part in the cuts of recovery points.
	Coordinators *coordinatorclient.Client
	// Peers reaches the other instances.
	Peers *tieringclient.Client
	// CrossZone has the process's bytes between zones, for the report.
	CrossZone *crosszone.Meter
	// CPU is nil if the process also runs a gateway, which reports it.
	CPU *processload.Meter
	// LoadIn makes another zone load a relay object; without it the instance does not relay.
	LoadIn func(ctx context.Context, zone string, object storage.RelayObject) error
	// Usage has the tenants' limits and what they use; nil has none.
	Usage   *tenantusage.Meter
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// settings are the parsed Properties.
type settings struct {
	node     *configdef.Node
	enabled  bool
	interval time.Duration
	retry    backoff.Policy
	jitter   float64
	pending  int
	// limits may change while the instance runs.
	limits    *limits
	maxCustom int
	// checkInterval is the length of a round of the continuous check, and sampleRate what it may read in a second.
	checkInterval time.Duration
	sampleRate    int64
}

func newSettings(c Config) settings {
	node := configdef.NewNodeOf(configdef.Tiering, c.Properties)
	s := settings{
		node:     node,
		enabled:  node.Bool("remote.log.storage.system.enable"),
		interval: node.Duration("remote.log.manager.task.interval.ms"),
		retry: backoff.Policy{
			Base: node.Duration("remote.log.manager.task.retry.backoff.ms"), Max: node.Duration("remote.log.manager.task.retry.backoff.max.ms"),
		},
		jitter:    node.Double("remote.log.manager.task.retry.jitter"),
		pending:   node.Int("remote.log.reader.max.pending.tasks"),
		limits:    newLimits(node),
		maxCustom: node.Int("remote.log.metadata.custom.metadata.max.bytes"),

		checkInterval: node.Duration("remote.log.check.interval.ms"),
		sampleRate:    node.Long("remote.log.check.sample.bytes.per.second"),
	}
	return s
}

// store holds the settings of the store and of its reader.
func (s *settings) store(c Config, clusterID string) (*stores.Config, error) {
	return stores.Parse(c.Properties, s.node.String("remote.log.storage.manager.impl.prefix"), clusterID)
}

// open creates the configured store and its reader. The cluster id, which is part of the keys, may be unknown until the
// metadata has loaded.
func (s *Server) open(ctx context.Context) error {
	config, err := s.settings.store(s.config, s.deps.Metadata.Image().ClusterID())
	if err != nil {
		return err
	}
	if to := metadata.ClusterRestore(s.deps.Metadata.Image()).Moves.Resolve(config.Store.Prefix); to != config.Store.Prefix {
		return fmt.Errorf("rsm.config.prefix is the original's, %q, but this cluster was restored from the copy under %q", config.Store.Prefix, to)
	}
	store, err := stores.Open(ctx, s.settings.node.String(stores.ClassNameConfig), config, segmentstore.Deps{
		Metrics: s.deps.Metrics, Logger: s.deps.Logger, HasSegments: s.hasSegments, Moves: s.moves,
	})
	if err != nil {
		return err
	}
	return s.use(store, config)
}

// use creates what depends on the store, which it closes if that fails.
func (s *Server) use(store objectstore.Manager, config *stores.Config) error {
	reader, err := coldread.New(store, config.ColdRead, coldread.Deps{Metrics: s.deps.Metrics, Logger: s.deps.Logger, FetchLimiter: s.settings.limits.fetching})
	if err != nil {
		return fmt.Errorf("remote fetches: %w", errors.Join(err, store.Close()))
	}
	reader.SetIndexBytes(s.settings.limits.indexBytes.Load())
	s.store, s.reader = store, reader
	s.location = config.Location(s.settings.node.String(stores.ClassNameConfig))
	s.env.Store, s.env.Forget = ownStore{store, s}, reader.Forget
	s.indexes = remoteindex.NewCache(store, s.settings.node.Long("remote.log.metadata.index.cache.bytes"))
	s.env.Indexes = s.indexes
	s.claims = owner.Claims{Store: store.Objects(objectstore.ForClaims), ClusterID: config.Store.ClusterID, Prefix: config.Store.Prefix}
	if s.relays() {
		s.openRelay(config)
	}
	s.opened.Store(true)
	return nil
}

func (s *Server) moves() recovery.Moves { return metadata.ClusterRestore(s.image.Load()).Moves }

// configs returns the settings in force.
func (s *Server) configs() *configdef.Node {
	return metadata.Configs(s.deps.Metadata.Image(), s.settings.node)
}
