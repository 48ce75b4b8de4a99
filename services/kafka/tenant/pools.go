package tenant

import "chancery.example/chancery.git/services/kafka/nodepool"

// The keys of a tenant's pools. nodepool.DefaultText is accepted as their value, and removes the key.
const (
	StoragePoolKey = "storage.pool"
	GatewayPoolKey = "gateway.pool"
)

// Pools says which storage nodes hold a tenant's topics, and which gateways serve its clients.
type Pools struct{ Storage, Gateway nodepool.Name }

// Pools returns the pools of a prefix. What belongs to no tenant is in the default ones.
func (s *Set) Pools(p Prefix) Pools {
	if t := s.Get(p); t != nil {
		return t.Pools
	}
	return Pools{}
}

// IsPoolKey reports whether a key names one of a tenant's pools.
func IsPoolKey(key string) bool { return key == StoragePoolKey || key == GatewayPoolKey }

// Removes reports whether a value removes its key from a tenant's configs.
func Removes(key, value string) bool {
	return value == "" || key == SuspendedKey && value == NotSuspended || IsPoolKey(key) && value == nodepool.DefaultText
}
