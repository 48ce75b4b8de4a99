package tenants

import (
	"context"
	"net/url"
	"slices"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func hasPools(t report.Tenant) bool {
	return t.Configs[tenant.StoragePoolKey] != "" || t.Configs[tenant.GatewayPoolKey] != ""
}

// DescribeMove says what an accepted change of a tenant's pools moves.
func DescribeMove(ctx context.Context, s *session.Session, t report.Tenant, changes url.Values) {
	if changes.Has(tenant.GatewayPoolKey) && t.Configs["server.names"] != "" {
		s.Say("warning: clients that connect to %s follow only when DNS leads them to the pool's gateways", t.Configs["server.names"])
	}
	if changes.Get(tenant.StoragePoolKey) == "" || t.Topics == 0 || s.Port.Used() {
		return
	}
	move, err := s.Admin.PoolMove(ctx, t, nodepool.Of(changes.Get(tenant.StoragePoolKey)))
	if err != nil {
		s.Say("warning: the balancer has not said how much there is to copy; see %s", s.Suggest("chancery balancer status"))
		return
	}
	s.Say("To move %s to pool %s: %s, with %s to copy.", t.Name, move.Pool, phrase.Count(move.Replicas, "replica"), phrase.Size(move.Bytes))
	for _, warning := range move.Warnings {
		s.Say("warning: %s", warning)
	}
	if move.Paused {
		s.Say("warning: the balancer is paused, so nothing moves before: %s", s.Suggest("chancery balancer resume"))
	}
}

// noteOwnersPool says so if a shared topic is in another pool than its reader's own topics.
func noteOwnersPool(s *session.Session, all []report.Tenant, topic, reader string) {
	poolOf := func(is func(report.Tenant) bool) nodepool.Name {
		if i := slices.IndexFunc(all, is); i >= 0 {
			return nodepool.Of(all[i].Configs[tenant.StoragePoolKey])
		}
		return nodepool.Default
	}
	owners := poolOf(func(t report.Tenant) bool {
		return t.Name == tenantname.TenantIn(topic) || t.Configs[tenant.PrefixKey] == string(tenant.PrefixOf(topic))
	})
	if owners != poolOf(func(t report.Tenant) bool { return t.Name == reader }) {
		s.Say("The topic stays in pool %s, whose nodes carry the reads of %s.", owners, reader)
	}
}
