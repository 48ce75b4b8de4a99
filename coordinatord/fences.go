package coordinatord

import (
	"time"

	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
)

func (s *Server) standsStill(topic string, now time.Time) bool {
	image := s.image.Load()
	if image.Mirrors() == nil {
		return false
	}
	t := image.TopicByName(topic)
	return t != nil && image.Mirrors().Topic(t.ID).StandsStill(now)
}

// noteFences has the open transactions in newly fenced topics aborted when the grace is over, and not at the next periodic look.
func (s *Server) noteFences(delta *metadata.Delta, image *metadata.Image) {
	var lastMs int64
	for _, id := range delta.MirrorTopics() {
		if state := image.Mirrors().Topic(id); state != nil && state.State == mirror.Fenced {
			lastMs = max(lastMs, state.SinceMs)
		}
	}
	if lastMs > 0 {
		s.transactions.Tell(&txn.LookForOverdue{At: time.UnixMilli(lastMs).Add(mirror.FenceGrace)})
	}
}
