package tiering

import (
	"context"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/clusterview"
)

// publish tracks shard ownership, and wakes the loop for partitions whose leader or configs have changed.
func (s *Server) publish(ctx context.Context, delta *metadata.Delta, image *metadata.Image) {
	s.passes.NoteDeletions(delta)
	s.view.Advance(image)
	for resource := range delta.Configs() {
		if resource.Type == metadata.ResourceBroker {
			s.limits.Follow(image)
			s.store.FollowLimits()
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
		if resource.Type == metadata.ResourceTopic && image.TopicByName(name) != nil && s.view.TopicConfig(image, name).RemoteStorageEnable {
			s.missed.Store(true)
			s.deps.Logger.Error("a topic has remote.storage.enable=true, but remote.log.storage.system.enable is not set: what is remote cannot be read, "+
				"and nothing is copied or deleted; set it, or delete all such topics first", "topic", name)
			return
		}
	}
}

// announced returns the endpoints that the instance registers.
func (s *Server) announced(endpoints []metadata.Endpoint) []metadata.Endpoint {
	if s.relay.Relays() {
		endpoints = metadata.Announce(endpoints, metadata.Relays)
	}
	if s.settings.KeepsPoints() {
		endpoints = metadata.Announce(endpoints, metadata.KeepsPoints)
	}
	return endpoints
}

// ShownTopic returns a tenant's topic as tables show it, such as @acme/orders. It is empty for any other topic.
func ShownTopic(image *metadata.Image, topic string) string {
	return clusterview.ShownTopic(image, topic)
}
