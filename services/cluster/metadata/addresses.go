package metadata

import (
	"maps"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file stores what all gateways must agree on when they tell clients where the brokers are:
//   - Each storage node's port index. A listener with a range of ports offers the node at that place in the range.
//   - The addresses of each listener that clients may know, including those whose last gateway has gone.
//   - The tenants that have lately moved to another pool of gateways.
//
// An offset here is one of the metadata log.

// The resources of the type ResourceAddresses.
const (
	// portIndexes has the port index of each node id.
	portIndexes = "ports"
	// listenerAddresses is followed by a listener's name, and by its pool's unless that is the default. It has the offset at which each
	// address went, or 0 while it is served.
	listenerAddresses = "listener "
	// movedTenants has the offset at which each prefix has lately got another gateway.pool.
	movedTenants = "moved"
)

// PortIndex returns which port of every PortRange is a storage node's; false if the controller has given it none.
func PortIndex(image Reader, node int32) (int32, bool) {
	text, ok := image.Config(ResourceAddresses, portIndexes)[strconv.Itoa(int(node))]
	if !ok {
		return 0, false
	}
	index, err := strconv.ParseInt(text, 10, 32)
	return int32(index), err == nil
}

// PortOwners returns the node id of each port index that has been given out. A node may have been unregistered since.
func PortOwners(image Reader) map[int32]int32 {
	owners := map[int32]int32{}
	for key := range image.Config(ResourceAddresses, portIndexes) {
		node, err := strconv.ParseInt(key, 10, 32)
		if index, ok := PortIndex(image, int32(node)); ok && err == nil {
			owners[index] = int32(node)
		}
	}
	return owners
}

// PortIndexRecord gives a node a port index, or with nil takes it away.
func PortIndexRecord(node int32, index *int32) metarecord.Record {
	record := &metarecord.ConfigRecord{ResourceType: int8(ResourceAddresses), ResourceName: portIndexes, Name: strconv.Itoa(int(node))}
	if index != nil {
		record.Value = new(strconv.Itoa(int(*index)))
	}
	return record
}

func (c Client) addressResource() string {
	if c.Pool == nodepool.Default {
		return listenerAddresses + c.Listener
	}
	return listenerAddresses + c.Listener + " " + c.Pool.String()
}

// ListenerAddresses returns the addresses that a client may know. Each has the offset at which it lost its last
// gateway, or 0 while it has one.
func ListenerAddresses(image Reader, client Client) map[string]int64 {
	addresses := map[string]int64{}
	for address, text := range image.Config(ResourceAddresses, client.addressResource()) {
		addresses[address], _ = strconv.ParseInt(text, 10, 64) // What cannot be read has not gone.
	}
	return addresses
}

// ListenerAddressRecord stores an entry of ListenerAddresses, or with nil removes it.
func ListenerAddressRecord(client Client, address string, goneAt *int64) metarecord.Record {
	record := &metarecord.ConfigRecord{ResourceType: int8(ResourceAddresses), ResourceName: client.addressResource(), Name: address}
	if goneAt != nil {
		record.Value = new(strconv.FormatInt(*goneAt, 10))
	}
	return record
}

// MovedAt returns the offset at which a tenant has lately got another gateway.pool, or 0.
func MovedAt(image Reader, p tenant.Prefix) int64 {
	offset, _ := strconv.ParseInt(image.Config(ResourceAddresses, movedTenants)[string(p)], 10, 64)
	return offset
}

// MovedTenants returns the prefixes for which MovedAt is not 0, sorted.
func MovedTenants(image Reader) (prefixes []tenant.Prefix) {
	for _, key := range slices.Sorted(maps.Keys(image.Config(ResourceAddresses, movedTenants))) {
		prefixes = append(prefixes, tenant.Prefix(key))
	}
	return prefixes
}

// MovedRecord stores MovedAt, or with nil removes it.
func MovedRecord(p tenant.Prefix, offset *int64) metarecord.Record {
	record := &metarecord.ConfigRecord{ResourceType: int8(ResourceAddresses), ResourceName: movedTenants, Name: string(p)}
	if offset != nil {
		record.Value = new(strconv.FormatInt(*offset, 10))
	}
	return record
}
