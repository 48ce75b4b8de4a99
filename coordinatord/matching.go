package coordinatord

import (
	"context"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// maxMatches bounds the groups whose regular expressions are matched at a time, of which a tenant has one.
	maxMatches = 4
	// matchTimeout bounds the matching for one group.
	matchTimeout = 5 * time.Second
)

// matchInTurn runs a group's background work when its tenant's turn has come, and gives the result to the shard.
func (s *Server) matchInTurn(sh *shard, owner tenant.Prefix, work func(context.Context) group.Command) {
	// It fails only when the instance stops.
	_ = s.matching.Do(s.life, string(owner), func() {
		ctx, cancel := context.WithTimeout(s.life, matchTimeout)
		defer cancel()
		sh.Tell(work(ctx))
	})
}
