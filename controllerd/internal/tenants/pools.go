package tenants

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// changePools checks a tenant's pools after some changes, and returns the records that go with another gateway.pool.
func (at *Rules) changePools(t *tenant.Tenant, changes map[string]string) ([]metarecord.Record, error) {
	old := at.Image.Tenants().Named(t.Name)
	was := at.Image.Tenants().Pools(t.Prefix)
	if t.Pools.Storage != was.Storage {
		if changes[tenant.StoragePoolKey] == "" { // It may be a variable that a script has failed to set.
			return nil, errcode.InvalidConfig.Errorf("removing %s would move the replicas of tenant %s out of pool %s; if that is meant, write %[1]s=default",
				tenant.StoragePoolKey, t.Name, was.Storage)
		}
		if err := at.CheckStoragePool(t.Pools.Storage, at.Image.TopicsOf(t.Prefix), 0); err != nil {
			return nil, err
		}
	}
	moves := t.Pools.Gateway != was.Gateway
	// The way back to the default pool is always open, since it is the remedy for a pool whose gateways are down.
	if t.Pools.Gateway != nodepool.Default && (moves || !slices.Equal(t.Listeners, old.Listeners)) {
		if err := at.checkGatewayPool(t, old); err != nil {
			return nil, err
		}
	}
	if !moves || old == nil {
		return nil, nil
	}
	return []metarecord.Record{metadata.MovedRecord(t.Prefix, new(at.Image.Offset()+1))}, nil
}

// checkGatewayPool refuses a pool to which some of the tenant's clients could not follow. old is nil for a new tenant.
func (at *Rules) checkGatewayPool(t, old *tenant.Tenant) error {
	pool := t.Pools.Gateway
	offered := listenersOf(at.Image, pool)
	if len(offered) == 0 {
		return ErrEmptyPool("gateway", pool)
	}
	needed := t.Listeners
	if len(needed) == 0 {
		needed = at.sharedListeners(offered, old)
	}
	for _, name := range needed {
		if !slices.Contains(offered, name) {
			return errcode.InvalidConfig.Errorf("no gateway of pool %s has the listener %s, so the clients of tenant %s could not connect "+
				"there; add the listener to those gateways first", pool, name, t.Name)
		}
	}
	return nil
}

// sharedListeners returns those that a tenant without its own needs in a pool that offers some: all that its clients may be using, and
// at least one.
func (at *Rules) sharedListeners(offered []string, old *tenant.Tenant) []string {
	shared := slices.DeleteFunc(clustersettings.Read(at.Image).TenantListeners(), func(name string) bool {
		return at.Image.Tenants().Addressed(name, "") != nil
	})
	if !slices.ContainsFunc(shared, func(name string) bool { return slices.Contains(offered, name) }) {
		return shared
	}
	if old == nil {
		return nil
	}
	used := listenersOf(at.Image, old.Pools.Gateway)
	return slices.DeleteFunc(shared, func(name string) bool { return !slices.Contains(used, name) })
}

// ErrEmptyPool refuses a pool that has no member of some kind.
func ErrEmptyPool(kind string, pool nodepool.Name) error {
	return errcode.InvalidConfig.Errorf("no %s has node.pool=%s; 'chancery pools list' shows the pools", kind, pool)
}

func listenersOf(image metadata.Reader, pool nodepool.Name) (names []string) {
	for _, gateway := range image.Services(metadata.Gateway) {
		if gateway.Pool == pool {
			names = append(names, gateway.ListenerNames()...)
		}
	}
	return names
}
