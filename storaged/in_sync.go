package storaged

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// outOfSyncGrace keeps a short drop from an ISR from making a node unready.
const outOfSyncGrace = 30 * time.Second

// InSync is nil if this node's replicas are in their ISRs, or were at a recent call. It is meaningful only while Ready is nil.
// Other nodes' replicas do not count, or one stopped node would make all of them unready.
func (s *Server) InSync() error {
	image := s.replicas.Applied()
	behind := 0
	leaders := map[int32]bool{}
	for _, r := range s.replicas.All() {
		if p := image.Partition(r.Key().TopicID, r.Key().Partition); p != nil && !r.View().Failed && catchingUp(p, s.config.NodeID) {
			behind++
			leaders[p.Leader] = true
		}
	}
	if behind == 0 {
		s.inSyncAt.Store(new(time.Now()))
		return nil
	}
	if at := s.inSyncAt.Load(); at != nil && time.Since(*at) < outOfSyncGrace {
		return nil
	}
	return fmt.Errorf("%d replicas are not in sync with their leaders on storage nodes %v", behind, slices.Sorted(maps.Keys(leaders)))
}

// catchingUp reports whether a restart should wait for a replica. A reassignment may take days, and without a leader there is
// nothing to catch up with.
func catchingUp(p *metadata.Partition, node int32) bool {
	moving := slices.Contains(p.AddingReplicas, node) || slices.Contains(p.RemovingReplicas, node)
	return !slices.Contains(p.ISR, node) && !moving && p.Leader != metadata.NoLeader
}
