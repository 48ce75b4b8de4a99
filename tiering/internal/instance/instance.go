// Package instance is what all parts of a tiering instance share: its settings, its image, its store and its ways to other services.
// It must never run a loop, or decide anything about a segment.
package instance

import (
	"context"
	"log/slog"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/ownership"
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

// Instance is embedded in each part.
type Instance struct {
	Config   Config
	Settings Settings
	Deps     Deps

	// SetStore sets these before any loop starts. Requests may come earlier, and must ask IsOpen.
	Store    objectstore.Manager
	Reader   *coldread.Reader
	Indexes  *remoteindex.Cache
	Claims   ownership.Claims
	Location string

	opened atomic.Bool
	image  atomic.Pointer[metadata.Image]
}

// New parses the settings.
func New(config Config, deps Deps) *Instance {
	return &Instance{Config: config, Settings: newSettings(config), Deps: deps}
}

// Image is the newest image that has been published here; it may be ahead of Deps.Metadata.Image.
func (s *Instance) Image() *metadata.Image { return s.image.Load() }

// SetImage publishes an image.
func (s *Instance) SetImage(image *metadata.Image) { s.image.Store(image) }

// IsOpen reports whether the store may be used.
func (s *Instance) IsOpen() bool { return s.opened.Load() }

// SetOpen begins or ends that.
func (s *Instance) SetOpen(open bool) { s.opened.Store(open) }

// Moves returns the prefixes that restores have moved.
func (s *Instance) Moves() recovery.Moves { return metadata.ClusterRestore(s.image.Load()).Moves }

// Configs returns the settings in force.
func (s *Instance) Configs() *configdef.Node {
	return metadata.Configs(s.Deps.Metadata.Image(), s.Settings.Node)
}

// TopicConfig returns a topic's effective config.
func (s *Instance) TopicConfig(image *metadata.Image, name string) *configdef.Topic {
	// An unparsable value is treated as unset; the controller rejects such values.
	own := image.Config(metadata.ResourceTopic, name)
	c, _ := metadata.Configs(image, s.Settings.Node).Topic(own)
	if t := image.TopicByName(name); t != nil {
		c = image.Mirrors().Topic(t.ID).Retaining(c, own)
	}
	c.RemoteLogCopyDisable = c.RemoteLogCopyDisable || metadata.RestoreStage(image).IsPending()
	return &c
}

// KeepsPoints reports whether recovery points are on.
func (s *Instance) KeepsPoints() bool {
	return s.Settings.Enabled && s.Settings.Node.Bool("recovery.points.enable")
}

// Unconfirmed reports whether the cluster was restored from the bucket and may be a drill, which must change no object.
func (s *Instance) Unconfirmed() bool { return metadata.RestoreStage(s.image.Load()).IsPending() }

// ShownTopic returns a tenant's topic as tables show it, such as @acme/orders. It is empty for any other topic.
func ShownTopic(image *metadata.Image, topic string) string {
	t := image.Tenants().Get(tenant.PrefixOf(topic))
	if t == nil {
		return ""
	}
	return tenant.LoginName(t.Name, t.Prefix.Cut(topic)) // Topics and users have the same form.
}
