package console

import (
	"context"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// poolField is the choice of one of a tenant's pools. Was is the Value with which the form was first shown.
type poolField struct {
	Key, Label, Value, Was string
	Choices                []string
}

// poolFields has none in a cluster without pools, or for a user who may not see them.
func (r *request) poolFields(t report.Tenant) []poolField {
	pools, _ := r.admin.Pools(r.Context()) // The limits can be changed all the same.
	if len(pools) < 2 {
		return nil
	}
	field := func(key, label string, serves func(report.Pool) bool) poolField {
		current := nodepool.Of(t.Configs[key]).String()
		f := poolField{Key: key, Label: label, Value: current, Was: current}
		f.Choices = lists.Pick(pools, func(p report.Pool) (string, bool) {
			return p.Name.String(), serves(p) || p.Name == nodepool.Default || p.Name.String() == current
		})
		if r.PostForm.Has(key) {
			f.Value = r.PostFormValue(key)
			f.Was = r.PostFormValue("was." + key)
		}
		return f
	}
	return []poolField{
		field(tenant.StoragePoolKey, "Storage pool", func(p report.Pool) bool { return len(p.Nodes) > 0 }),
		field(tenant.GatewayPoolKey, "Gateway pool", func(p report.Pool) bool { return len(p.Gateways) > 0 }),
	}
}

// tenantPools is what a tenant's page says of its pools.
type tenantPools struct {
	Storage, Gateway nodepool.Name
	// Move has no replicas once all are in the storage pool.
	Move kafkaadmin.PoolMove
	// ServerNames are those whose clients follow the gateway pool only with DNS.
	ServerNames string
}

// loadPools has a nil value in a cluster without pools, and for a tenant's own users.
func (r *request) loadPools(t report.Tenant) *panel[*tenantPools] {
	if r.tenant != "" {
		return new(panel[*tenantPools])
	}
	return load(r, func(admin *kafkaadmin.Admin) (_ *tenantPools, err error) {
		ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
		defer cancel()
		pools, err := admin.Pools(ctx)
		if len(pools) < 2 {
			return nil, err
		}
		out := &tenantPools{
			Storage: nodepool.Of(t.Configs[tenant.StoragePoolKey]), Gateway: nodepool.Of(t.Configs[tenant.GatewayPoolKey]), ServerNames: t.Configs["server.names"],
		}
		if slices.ContainsFunc(pools, func(p report.Pool) bool { return p.Name == out.Storage && p.Misplaced > 0 }) {
			out.Move, err = admin.PoolMove(ctx, t, out.Storage)
		}
		return out, err
	})
}
