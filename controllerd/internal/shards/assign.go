// Package shards decides which instance of coordinatord or tiering owns each partition of their internal topics.
//
// It is a pure function of an image and of the instances that are alive. A shard must never change its owner without a higher epoch.
package shards

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Assign distributes the shards that services of a kind own.
func Assign(image *metadata.Image, owners metadata.ServiceKind, live []int32) []metarecord.Record {
	if metadata.RestoreStage(image) == recovery.Filling {
		return nil // An owner would load a part of its state.
	}
	var records []metarecord.Record
	for kind := range internaltopic.ShardKinds {
		if metadata.OwnerOf(kind) == owners {
			records = append(records, assignKind(image, kind, image.TopicByName(kind.Topic()), live)...)
		}
	}
	return records
}

// assignKind balances the shards of one kind. Orphans go to the least loaded owner; then as few as possible move until the counts
// differ by at most one. The shards of a deleted topic lose their owners.
func assignKind(image *metadata.Image, kind metadata.ShardKind, topic *metadata.Topic, live []int32) []metarecord.Record {
	owners := map[int32]int32{}
	held := map[int32][]int32{}
	for _, id := range live {
		held[id] = nil
	}
	count := 0
	if topic != nil {
		count = len(topic.Partitions)
	}
	var orphans []int32
	for shard := range int32(count) {
		owner := image.Shard(kind, shard).Owner
		if _, ok := held[owner]; ok {
			held[owner] = append(held[owner], shard)
		} else {
			orphans = append(orphans, shard)
		}
	}
	byLoad := func(a, b int32) int { return len(held[a]) - len(held[b]) }
	give := func(shard, to int32) {
		owners[shard] = to
		held[to] = append(held[to], shard)
	}
	for _, shard := range orphans {
		if len(live) == 0 {
			owners[shard] = -1
			continue
		}
		give(shard, slices.MinFunc(live, byLoad))
	}
	for len(live) > 1 {
		from := slices.MaxFunc(live, byLoad)
		to := slices.MinFunc(live, byLoad)
		if len(held[from])-len(held[to]) < 2 {
			break
		}
		last := len(held[from]) - 1
		shard := held[from][last]
		held[from] = held[from][:last]
		give(shard, to)
	}
	return shardRecords(image, kind, int32(count), owners)
}

// shardRecords returns the records for new owners. Each ownership change bumps the epoch, which lets storage nodes recognize
// the old owner's writes.
func shardRecords(image *metadata.Image, kind metadata.ShardKind, count int32, owners map[int32]int32) []metarecord.Record {
	var records []metarecord.Record
	for shard := range count {
		owner, ok := owners[shard]
		now := image.Shard(kind, shard)
		if !ok || owner == now.Owner {
			continue
		}
		epoch := max(now.Epoch+1, minEpoch(image, kind, shard))
		records = append(records, &metarecord.ShardRecord{Kind: int8(kind), Shard: shard, Owner: owner, Epoch: epoch})
	}
	// A topic that was deleted, or recreated with fewer partitions, leaves shards behind.
	for id, s := range image.Shards() {
		if id.Kind == kind && id.Shard >= count && s.Owner >= 0 {
			records = append(records, &metarecord.ShardRecord{Kind: int8(kind), Shard: id.Shard, Owner: -1, Epoch: s.Epoch + 1})
		}
	}
	return records
}

// minEpoch keeps a transaction coordinator from being fenced by Kafka's markers. Their coordinator epoch is a leader epoch of
// the partition of __transaction_state, and ours is the shard epoch minus one.
func minEpoch(image *metadata.Image, kind metadata.ShardKind, shard int32) int32 {
	if kind != internaltopic.TransactionShard {
		return 0
	}
	return image.TopicByName(kind.Topic()).Partitions[shard].LeaderEpoch + 1
}
