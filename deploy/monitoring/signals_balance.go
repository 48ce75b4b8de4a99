package main

func balancing() []signal {
	const runbook = "runbooks/stuck-move.md"
	return []signal{
		{title: "Running moves", unit: "short",
			query: "max by (CLUSTER) (chancery_balancer_running_moves)"},
		{title: "Left to copy", unit: "bytes",
			query: "max by (CLUSTER) (chancery_balancer_bytes_left)"},
		{title: "Copied for moves", unit: "Bps", legend: "instance direction",
			query: "rate(chancery_storage_move_bytes_total[5m])"},
		// The balancer replaces a stalled move, so the count is above 0 only now and then.
		{title: "Stalled moves in 10 minutes", unit: "short",
			query: "max by (CLUSTER) (max_over_time(chancery_balancer_stalled_moves[10m]) > 0 or max_over_time(chancery_storage_stalled_replicas[10m]))",
			alerts: []alert{{
				name: "MovesStalled", severity: warning, pending: "20m", when: "> 0",
				summary:  "Moves, or other replicas outside the ISR, keep making no progress.",
				action:   "`chancery diagnose` names them. Check the disks and links of their nodes.",
				runbooks: []string{runbook},
			}}},
		{title: "Obstacles to the balancer", unit: "short", legend: "goal lack",
			query: `max by (CLUSTER, goal, lack) (chancery_balancer_obstacles{goal!="pool",lack=~"(node|rack|space|outage)"})`,
			alerts: []alert{{
				name: "BalancerBlocked", severity: warning, pending: "15m", when: "> 0",
				summary:  "The balancer cannot reach its goal {goal}; the obstacle is: {lack}.",
				action:   "`chancery balancer status` names the missing node, rack or space.",
				runbooks: []string{runbook},
			}}},
		{title: "Pools without room", unit: "short", legend: "pool",
			query: "max by (CLUSTER, pool) (chancery_balancer_pool_obstacles)",
			alerts: []alert{{
				name: "PoolWithoutRoom", severity: warning, pending: "15m", when: "> 0",
				summary:  "Pool {pool} lacks a node or space for its replicas, and they go to no other pool.",
				action:   "`chancery balancer status` says what is missing. Add a node to the pool, or give a tenant another `storage.pool`.",
				runbooks: []string{runbook},
			}}},
		{title: "Partitions short of racks", unit: "short",
			query: "max by (CLUSTER) (chancery_balancer_partitions_short_of_racks)",
			alerts: []alert{{
				name: "RacksUnused", severity: warning, pending: "1h", when: "> 0",
				summary:  "Partitions are on fewer racks than they could be.",
				action:   "`chancery balancer plan` shows the moves that would spread them, or what stands in the way.",
				runbooks: []string{runbook},
			}}},
		{title: "Repairs that do not start", unit: "short",
			query: `sum by (CLUSTER) (chancery_balancer_planned_moves{goal=~"(rebuild|drain|pool|replicas|racks|disk)"}) unless on (CLUSTER) chancery_balancer_running_moves > 0`,
			alerts: []alert{{
				name: "RepairsWaiting", severity: warning, pending: "30m", when: "> 0",
				summary:  "The balancer has planned repairs, but is paused or only advises.",
				action:   "Look at `chancery balancer plan`. Then resume the balancer, raise its mode, or run `chancery nodes balance --execute`.",
				runbooks: []string{runbook},
			}}},
	}
}
