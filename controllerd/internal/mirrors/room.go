package mirrors

import (
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file keeps a link from filling the disks with a table: a compacted topic that its source keeps in the object store.

// Room is what the balancer knows of the disks.
type Room struct {
	// FreeBytes has the nodes that have reported, with the space in their directories that take replicas.
	FreeBytes map[int32]int64
	// CopiedBytes has the size of one replica of each mirror that has a mirror.Topic.TableBytes.
	CopiedBytes map[uuid.UUID]int64
}

// checkRoom refuses a new mirror whose table does not fit beside the others.
func (m *Rules) checkRoom(q *request, c *mirror.Change, state *mirror.Topic, replicas int) error {
	if state.TableBytes == 0 {
		return nil
	}
	needed := saturate.Mul(state.TableBytes, int64(replicas))
	refuse := func(lack string) error {
		return errcode.PolicyViolation.Errorf("It is compacted and tiered, and its mirror would be on the disks, where %s would need %s. %s",
			phrase.Count(replicas, "replica"), phrase.Size(needed), lack)
	}
	if owner := m.Image.Tenants().Get(tenant.PrefixOf(c.Topic)); owner != nil && !state.WithTenant {
		if limit := owner.Limits[tenant.LocalBytes]; limit > 0 && needed > limit {
			return refuse("Raise the tenant's " + tenant.LocalBytes.Key() + ", which is " + phrase.Size(limit) + ".")
		}
	}
	pool := metadata.TopicPool(m.Image, c.Topic)
	partitionBytes := state.TableBytes / int64(c.PartitionCount)
	var free int64
	var reported, largeEnough int
	for id, bytes := range m.Room.FreeBytes {
		if b := m.Image.Broker(id); b == nil || b.Pool != pool {
			continue
		}
		free += bytes
		reported++
		if bytes >= partitionBytes {
			largeEnough++
		}
	}
	free = max(free-m.promisedBytes(pool)-q.claimedBytes[pool], 0)
	const remedy = " Tier it with the link's -c remote.storage.enable=true, add disks, or give the link fewer replicas."
	switch {
	case reported < replicas:
		return refuse("The storage nodes have yet to report their free space.")
	case needed > free:
		return refuse("The storage nodes have " + phrase.Size(free) + " to spare." + remedy)
	case largeEnough < replicas:
		return refuse("Too few storage nodes have room for a partition of " + phrase.Size(partitionBytes) + "." + remedy)
	}
	return nil
}

// promisedBytes is how much the mirrors of tables in a pool may still grow. The free space does not show that while they are copied.
func (m *Rules) promisedBytes(pool nodepool.Name) (sum int64) {
	for id, state := range m.Image.Mirrors().Topics() {
		t := m.Image.Topic(id)
		if t == nil || state.TableBytes == 0 || !state.IsMirror() || metadata.TopicPool(m.Image, t.Name) != pool {
			continue
		}
		if configdef.RemoteStorageEnable.In(m.Image.Config(metadata.ResourceTopic, t.Name)) { // The operator has tiered it since.
			continue
		}
		sum += max(state.TableBytes-m.Room.CopiedBytes[id], 0) * int64(len(t.Partitions[0].Replicas))
	}
	return sum
}
