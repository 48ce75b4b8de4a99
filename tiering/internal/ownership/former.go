package ownership

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// resolve returns where the objects of recorded prefixes are.
func (g *Guard) resolve(recorded []string) []string {
	prefixes := make([]string, len(recorded))
	for i, prefix := range recorded {
		prefixes[i] = g.config.Moves.Resolve(prefix)
	}
	return prefixes
}

// FormerPrefixes returns the earlier values of rsm.config.prefix that the shard knows of.
func (g *Guard) FormerPrefixes(ctx context.Context) ([]string, error) {
	history, err := g.config.Shard.History(ctx)
	if err != nil {
		return nil, err
	}
	ofSegments, err := g.config.Shard.Prefixes(ctx)
	if err != nil {
		return nil, err
	}
	prefixes := union(g.resolve(history.Prefixes), g.resolve(ofSegments)...)
	return slices.DeleteFunc(prefixes, func(prefix string) bool { return prefix == g.config.Claims.Prefix }), nil
}

// OwnsFormer reports whether no other cluster has gone on under a former prefix. Numbers cannot tell, because this cluster's have
// kept growing elsewhere: the newest claim there must be in the shard's log.
func (g *Guard) OwnsFormer(ctx context.Context, prefix string) (bool, error) {
	stored, err := g.config.Claims.read(ctx, prefix, g.config.Number, false)
	if err != nil {
		return false, err
	}
	if len(stored) == 0 {
		return true, nil
	}
	history, err := g.config.Shard.History(ctx)
	newest := slices.MaxFunc(stored, func(a, b remotelog.Claim) int { return cmp.Compare(a.Number, b.Number) })
	return history.Has(newest), err
}
