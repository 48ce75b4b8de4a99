// Package clusterview is a tiering instance's view of the cluster: the metadata, the configs in force, and requests to change them.
// It must never run a loop, or decide anything about a segment.
package clusterview

import (
	"context"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

// Metadata is the instance's view of the metadata log; *metadata.Follower implements it.
type Metadata interface {
	Image() *metadata.Image
	Await(ctx context.Context, offset int64) error
	Subscribe(p metadata.Publisher)
	Ready() error
}

// View is safe for concurrent use.
//
// It has two images. They differ only while the follower hands a new one to its subscribers, of which the instance is one.
type View struct {
	follower   Metadata
	controller *controllerclient.Client
	node       *configdef.Node

	newest atomic.Pointer[metadata.Image]
}

// New returns a view that begins with the follower's image. node has the settings that the instance was started with.
func New(follower Metadata, controller *controllerclient.Client, node *configdef.Node) *View {
	s := &View{follower: follower, controller: controller, node: node}
	s.Advance(follower.Image())
	return s
}

// Newest is the image that the shards and the passes have been told of. It may be ahead of Applied.
func (s *View) Newest() *metadata.Image { return s.newest.Load() }

// Advance makes an image the newest.
func (s *View) Advance(image *metadata.Image) { s.newest.Store(image) }

// Applied is the image that all subscribers of this process have finished with, so the instance has the shards that it assigns.
func (s *View) Applied() *metadata.Image { return s.follower.Image() }

// Await returns when Applied has reached an offset.
func (s *View) Await(ctx context.Context, offset int64) error { return s.follower.Await(ctx, offset) }

// Follower returns the source of Applied, for code that needs no more.
func (s *View) Follower() Metadata { return s.follower }

// Moves returns the prefixes that restores have moved.
func (s *View) Moves() recovery.Moves { return metadata.ClusterRestore(s.Newest()).Moves }

// Configs returns the settings in force.
func (s *View) Configs() *configdef.Node {
	return metadata.Configs(s.Applied(), s.node)
}

// TopicConfig returns a topic's effective config.
func (s *View) TopicConfig(image *metadata.Image, name string) *configdef.Topic {
	// An unparsable value is treated as unset; the controller rejects such values.
	own := image.Config(metadata.ResourceTopic, name)
	c, _ := metadata.Configs(image, s.node).Topic(own)
	if t := image.TopicByName(name); t != nil {
		c = image.Mirrors().Topic(t.ID).Retaining(c, own)
	}
	// Release 1.0 may have stored an inherited policy as a topic's own. The first controller of this release removes that.
	if c.CompactsRemotely() && !clustersettings.HasChosenRemoteCompaction(image) {
		c.CleanupCompact = false
	}
	c.RemoteLogCopyDisable = c.RemoteLogCopyDisable || metadata.RestoreStage(image).IsPending()
	return &c
}

// Unconfirmed reports whether the cluster was restored from the bucket and may be a drill, which must change no object.
func (s *View) Unconfirmed() bool { return metadata.RestoreStage(s.Newest()).IsPending() }

// ShownTopic returns a tenant's topic as tables show it, such as @acme/orders. It is empty for any other topic.
func ShownTopic(image *metadata.Image, topic string) string {
	t := image.Tenants().Get(tenant.PrefixOf(topic))
	if t == nil {
		return ""
	}
	return tenant.LoginName(t.Name, t.Prefix.Cut(topic)) // Topics and users have the same form.
}
