package sim

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the runs with two pools. The topic is a tenant's, which begins in the pool gold and is moved back and forth.

const (
	tenantName               = "acme"
	gold       nodepool.Name = "gold"
)

// topic returns the stored name of the topic.
func (w *World) topic() string {
	if t := w.quorum.image.Tenants().Named(tenantName); t != nil {
		return t.Prefix.Add(topicName)
	}
	return topicName
}

// poolOf puts the first nodes into gold, one for each rack into the default pool, and those that join later into either.
func (w *World) poolOf(id int32) nodepool.Name {
	later := int(id) - w.shape.nodes
	if w.o.Pools && (later <= 0 || later > rackCount && later%2 == 0) {
		return gold
	}
	return nodepool.Default
}

func (w *World) changeTenant(action tenant.Action, pool nodepool.Name) {
	req, err := tenant.Request(tenantName, action, map[string][]string{tenant.StoragePoolKey: {pool.String()}})
	if err != nil {
		w.fail("a request for the tenant: %w", err)
		return
	}
	w.request(&w.admin.process, req, ignore)
}

func (w *World) createTenantAndTopic() {
	if w.quorum.image.Tenants().Named(tenantName) != nil {
		w.createTopic()
		return
	}
	w.changeTenant(tenant.Create, gold)
	w.after(time.Second, w.createTenantAndTopic)
}

// beginPools starts the default pool's nodes, and returns the further fault.
func (w *World) beginPools() fault {
	for range rackCount {
		w.joinNode()
	}
	return fault{"tenant changes its pool", 14, always(func() {
		pool := pick(w, []nodepool.Name{nodepool.Default, gold})
		w.note("FAULT: the tenant is given to pool %s", pool)
		w.changeTenant(tenant.Alter, pool)
	})}
}

// checkPool fails if a partition has got a replica outside its topic's pool.
func (w *World) checkPool(before *metadata.Image, partition int, old, p *metadata.Partition) {
	for _, id := range p.Replicas {
		pools := []nodepool.Name{metadata.TopicPool(before, w.topic()), metadata.TopicPool(w.quorum.image, w.topic())}
		isNew := old == nil || !slices.Contains(old.Replicas, id)
		if isNew && !slices.Contains(pools, w.poolOf(id)) {
			w.fail("partition %d of pool %s has got a replica on node %d of pool %s", partition, pools[1], id, w.poolOf(id))
		}
	}
}
