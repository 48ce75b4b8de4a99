package gateway

import "chancery.example/chancery.git/services/base/telemetry"

func (g *Gateway) collect(to *telemetry.Scrape) {
	g.server.Collect(to)
	g.server.Traffic().Collect(to)
	g.load.Collect(to)
	g.quotas.Collect(to)
	g.listeners.CollectCertificates(to)
	g.exports.collect(to)
	g.registry.Collect(to)
	g.handlers.Produce.CollectRelay(to)
	g.handlers.Produce.CollectQueues(to)
	g.collectTurns(to)
	to.Counter("chancery_gateway_authorization_denials_total", "Operations that ACLs denied.", g.acls.Denials())

	sessions, partitions, evictions := g.sessions.Stats()
	to.Gauge("chancery_gateway_fetch_sessions", "Fetch sessions in the cache.", int64(sessions))
	to.Gauge("chancery_gateway_fetch_session_partitions", "Partitions of the fetch sessions in the cache.", int64(partitions))
	to.Counter("chancery_gateway_fetch_session_evictions_total", "Fetch sessions evicted to make room for others.", evictions)
	sessions, partitions = g.handlers.ShareSessions().Size()
	to.Gauge("chancery_gateway_share_sessions", "Open share sessions.", int64(sessions))
	to.Gauge("chancery_gateway_share_session_partitions", "Partitions of the open share sessions.", int64(partitions))

	cold := g.pacer.Stats()
	to.FloatGauge("chancery_gateway_cold_read_limit_bytes_per_second", "Rate allowed to all remote reads while clients produce; 0 means unlimited.",
		cold.Limit)
	to.Counter("chancery_gateway_cold_read_bytes_total", "Bytes read from the remote tier.", cold.Passed)
	to.FloatCounter("chancery_gateway_cold_read_wait_seconds_total", "Time that remote reads have yielded to producers.", cold.Waited.Seconds())
	to.Counter("chancery_gateway_cold_reads_refused_total", "Remote reads answered empty because their turn was too far away.", cold.Refused)
}
