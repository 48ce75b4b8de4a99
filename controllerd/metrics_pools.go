package controllerd

import (
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// collectPools reports each pool's members, and its load at the balancer's last round. That is empty on a standby.
func collectPools(to *telemetry.Scrape, image *metadata.Image, last *balance.Status) {
	pools := metadata.Pools(image)
	var misplaced map[nodepool.Name]int
	if len(pools) > 1 {
		misplaced = metadata.Misplaced(image)
	}
	for _, pool := range pools {
		var nodes, gateways, stored, capacity, obstacles int64
		var traffic float64
		for _, b := range image.Brokers() {
			nodes += telemetry.OneIf(b.Pool == pool && !b.Fenced)
		}
		for _, g := range image.Services(metadata.Gateway) {
			gateways += telemetry.OneIf(g.Pool == pool && g.TakesClients())
		}
		for _, n := range last.Nodes {
			if n.Pool == pool {
				stored += n.Now.Bytes
				capacity += n.TotalBytes
				traffic += n.Now.LeaderBytesPerSec
			}
		}
		for _, o := range last.Obstacles {
			obstacles += telemetry.OneIf(len(pools) > 1 && o.Pool == pool && (o.Lack == balance.LackNode || o.Lack == balance.LackSpace))
		}
		name := pool.String()
		to.Gauge("chancery_controller_pool_storage_nodes", "Storage nodes of a pool that are not fenced.", nodes, "pool", name)
		to.Gauge("chancery_controller_pool_gateways", "Gateways of a pool that take clients.", gateways, "pool", name)
		to.Gauge("chancery_controller_pool_misplaced_replicas", "Replicas of a pool's topics that are in other pools.", int64(misplaced[pool]), "pool", name)
		to.Gauge("chancery_balancer_pool_stored_bytes", "Size of the replicas on a pool's nodes.", stored, "pool", name)
		to.Gauge("chancery_balancer_pool_capacity_bytes", "Size of a pool's log directories.", capacity, "pool", name)
		to.FloatGauge("chancery_balancer_pool_bytes_per_second", "What clients write to and read from a pool's nodes.", traffic, "pool", name)
		to.Gauge("chancery_balancer_pool_obstacles", "Obstacles for lack of a node or of space in a pool; 0 without pools.", obstacles, "pool", name)
	}
}
