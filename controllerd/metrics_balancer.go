package controllerd

import (
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/balance"
)

// stalledAfter is how long a move must have made no progress to count as stalled.
const stalledAfter = time.Minute

// collectBalancer reports the last round. On a standby, all gauges are 0.
func (s *Server) collectBalancer(to *telemetry.Scrape) {
	b := s.service.Balancing
	var last balance.Status
	var took time.Duration
	if round := b.Last.Load(); round != nil && s.Active() {
		last = round.Status
		took = round.Took
	}
	collectPools(to, s.feed.State().Image, &last)
	for _, mode := range []balance.Mode{balance.Off, balance.Advise, balance.Repair, balance.Full} {
		to.Gauge("chancery_balancer_mode", "1 for the balancer's mode, on the active controller.", telemetry.OneIf(last.Mode == mode), "mode", string(mode))
	}
	var advised, stalled, leaving int64
	planned := map[balance.Goal]int64{}
	for _, t := range last.Planned {
		planned[t.Goal] = int64(t.Moves)
		advised += int64(t.Waiting)
	}
	for _, goal := range balance.Goals() {
		to.Gauge("chancery_balancer_planned_moves", "Moves that are planned and have not started.", planned[goal], "goal", string(goal))
		to.Counter("chancery_balancer_moves_started_total", "Moves that this controller has started.", b.Started[goal].Load(), "goal", string(goal))
	}
	for _, lack := range []balance.Lack{
		balance.LackNode, balance.LackRack, balance.LackSpace, balance.LackLeader, balance.Outage, balance.Waiting, balance.Pinned, balance.Oversized,
	} {
		for _, goal := range balance.Goals() {
			var count int64
			for _, o := range last.Obstacles {
				count += telemetry.OneIf(o.Goal == goal && o.Lack == lack)
			}
			// One series always exists, so that the metric can be found.
			if count > 0 || goal == balance.Rebuild && lack == balance.Outage {
				to.Gauge("chancery_balancer_obstacles", "Obstacles that keep the balancer from a goal.", count, "goal", string(goal), "lack", string(lack))
			}
		}
	}
	for _, r := range last.Running {
		stalled += telemetry.OneIf(r.StalledSeconds >= stalledAfter.Seconds())
	}
	for _, n := range last.Nodes {
		leaving += telemetry.OneIf(n.State == balance.NodeLeaving)
	}
	to.Gauge("chancery_balancer_paused", "1 while the balancer is paused.", telemetry.OneIf(last.Paused))
	to.Gauge("chancery_balancer_running_moves", "Moves of the balancer that are running.", int64(len(last.Running)))
	to.Gauge("chancery_balancer_stalled_moves", "Running moves that have made no progress for a minute.", stalled)
	to.Gauge("chancery_balancer_advised_moves", "Planned moves that wait for another mode, a resume, the budget or a lasting imbalance.", advised)
	to.Gauge("chancery_balancer_bytes_left", "Bytes that running moves, and planned ones that do not wait, have yet to copy.", last.BytesLeft)
	to.Gauge("chancery_balancer_leaving_nodes", "Storage nodes that are marked as leaving.", leaving)
	to.Gauge("chancery_balancer_partitions_short_of_racks", "Partitions that use fewer racks than they could.", int64(last.ShortOfRacks))
	to.Counter("chancery_balancer_moves_cancelled_total", "Moves that this controller has taken back.", b.Cancelled.Load())
	to.FloatGauge("chancery_balancer_round_seconds", "Time that the last round of planning took.", took.Seconds())
}
