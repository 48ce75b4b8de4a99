package coordinatord

import (
	"context"
	"strconv"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/sharestore"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

func (s *Server) collect(to *telemetry.Scrape) {
	s.collectLag(to)
	for _, w := range s.queues.TenantWaits() {
		to.FloatCounter("chancery_coordinator_tenant_turn_wait_seconds_total", "Time that a tenant's commits, rebalances and transactions have waited for their turns.",
			w.Waited.Seconds(), "tenant", w.Tenant)
	}
	ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
	defer cancel()
	collectShards(ctx, to, internaltopic.ConsumerOffsets, s.groups.All(), group.Command(&group.Count{}))
	collectShards(ctx, to, internaltopic.TransactionState, s.transactions.All(), txn.Command(&txn.Count{}))
	collectShards(ctx, to, internaltopic.ShareGroupState, s.shareStates.All(), sharestore.Command(sharestore.Count{}))
}

// collectShards reports the shards of one topic. Only a shard's own goroutine may read its machine, hence the count command.
func collectShards[C, R, A any](ctx context.Context, to *telemetry.Scrape, topic string, owned map[int32]*shards.Owned[C, R, A], count C) {
	serving := int64(0)
	for number, o := range owned {
		shard := strconv.Itoa(int(number))
		stats := o.Shard.Stats()
		if stats.LoadedRecords.Load()+stats.Records.Load()+stats.Rollbacks.Load() == 0 {
			// In a small cluster most shards are empty, and each would add ten series.
			serving += telemetry.OneIf(o.Shard.Serving())
			continue
		}
		to.Counter("chancery_coordinator_commands_total", "Commands processed.", stats.Commands.Load(), "topic", topic, "shard", shard)
		to.Counter("chancery_coordinator_records_total", "Records written.", stats.Records.Load(), "topic", topic, "shard", shard)
		to.Counter("chancery_coordinator_batches_total", "Batches appended.", stats.Batches.Load(), "topic", topic, "shard", shard)
		to.Counter("chancery_coordinator_rollbacks_total", "Failed appends that were rolled back.",
			stats.Rollbacks.Load(), "topic", topic, "shard", shard)
		to.Counter("chancery_coordinator_loads_total", "Times that the shard was loaded.", stats.Loads.Load(), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_load_duration_ms", "Duration of the last load.", stats.LoadMs.Load(), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_loaded_records", "Records of the last load.", stats.LoadedRecords.Load(), "topic", topic, "shard", shard)
		if counts, err := o.Shard.Do(ctx, count); err == nil {
			serving++
			collectCounts(to, topic, shard, counts)
		}
	}
	for state, n := range map[string]int64{"serving": serving, "loading": int64(len(owned)) - serving} {
		to.Gauge("chancery_coordinator_shards", "Shards of this instance, serving or loading.", n, "topic", topic, "state", state)
	}
}

func collectCounts(to *telemetry.Scrape, topic, shard string, counts any) {
	switch c := counts.(type) {
	case group.Counts:
		to.Gauge("chancery_coordinator_groups", "Groups.", int64(c.Groups), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_members", "Members of groups.", int64(c.Members), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_offsets", "Committed offsets.", int64(c.Offsets), "topic", topic, "shard", shard)
		for groupType, n := range c.Rebalances {
			to.Counter("chancery_coordinator_rebalances_total", "New generations of classic groups, and new target assignments of the other types.",
				n, "shard", shard, "type", groupType)
		}
	case sharestore.Reply:
		to.Gauge("chancery_coordinator_share_partitions", "Share-partitions with a stored state.", int64(c.Partitions), "topic", topic, "shard", shard)
	case txn.Counts:
		to.Gauge("chancery_coordinator_transactional_ids", "Transactional ids.", int64(c.IDs), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_transactions_ongoing", "Open transactions.", int64(c.Ongoing), "topic", topic, "shard", shard)
		to.Gauge("chancery_coordinator_transactions_ending", "Transactions whose markers are being written.",
			int64(c.Ending), "topic", topic, "shard", shard)
	}
}
