package tiering

import (
	"context"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/instance"
)

// publish tracks shard ownership, and wakes the loop for partitions whose leader or configs have changed.
func (s *Server) publish(ctx context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.passes.NoteDeletions(delta)
	s.SetImage(image)
	for resource := range delta.Configs() {
		if resource.Type == metadata.ResourceBroker {
			s.FollowLimits(image)
			s.passes.Wake() // There may be more slots now.
			break
		}
	}
	s.shards.Follow(ctx, delta, image)
	s.passes.NoteChanges(delta)
}

// reportMissingStore logs once if tiered storage is disabled although some topics are tiered, so that the operator knows why remote
// data cannot be read.
func (s *Server) reportMissingStore(_ context.Context, delta *metadata.Delta, image *metadata.Image) {
	if s.missed.Load() {
		return
	}
	for resource := range delta.Configs() {
		name := resource.Name
		if resource.Type == metadata.ResourceTopic && image.TopicByName(name) != nil && s.TopicConfig(image, name).RemoteStorageEnable {
			s.missed.Store(true)
			s.Deps.Logger.Error("a topic has remote.storage.enable=true, but remote.log.storage.system.enable is not set: what is remote cannot be read, "+
				"and nothing is copied or deleted; set it, or delete all such topics first", "topic", name)
			return
		}
	}
}

// announced returns the endpoints that the instance registers.
func (s *Server) announced() []metadata.Endpoint {
	endpoints := metadata.Announce(s.Config.Endpoints, metadata.IndexesSegments)
	if s.relay.Relays() {
		endpoints = metadata.Announce(endpoints, metadata.Relays)
	}
	if s.KeepsPoints() {
		endpoints = metadata.Announce(endpoints, metadata.KeepsPoints)
		endpoints = metadata.Announce(endpoints, metadata.IndexesPoints)
	}
	return endpoints
}

// ShownTopic returns a tenant's topic as tables show it, such as @acme/orders. It is empty for any other topic.
func ShownTopic(image *metadata.Image, topic string) string { return instance.ShownTopic(image, topic) }
