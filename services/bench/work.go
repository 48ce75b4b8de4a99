package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// load runs against a cluster until ctx ends.
type load = func(ctx context.Context, to target, t *tally) error

// work is one row of the table.
type work struct {
	name string
	// prepare, if set, runs before the warm-up.
	prepare func(ctx context.Context, to target) error
	run     load
	// cleanUp, if set, removes what a turn has left, before any cluster has the next.
	cleanUp func(ctx context.Context, c *deployment) error
	// warmUp is the least that the work needs, whatever --warm-up says.
	warmUp time.Duration
	// jvmWarmUp is the same for --jvm-warm-up, unless that is 0.
	jvmWarmUp time.Duration
	// leastTime is how long it is measured even if --time is shorter.
	leastTime time.Duration
	// These read the servers' metrics, which costs them CPU.
	countsAllocations, countsNodeFetches bool
	// silent work makes no requests.
	silent bool
	// basic work also runs on the floor, without prepare, and on the replicated cluster.
	basic bool
	// replicated work also runs on the replicated cluster.
	replicated bool
}

// topicPartitions is the number of partitions of each topic that is loaded.
const topicPartitions = 12

// Produce loads keep this much of each partition. A virtual machine charges up to 2 CPU seconds per GiB for pages that it has never
// touched, which would hide the broker's cost.
const (
	segmentBytes  = 8 << 20
	retainedBytes = 32 << 20
)

// runsOn reports whether the work is measured in a shape when all works are.
func (w work) runsOn(s shape) bool {
	return w.basic || s.program != floorProgram && (s.name != replicatedShape && s.name != replicatedShape+releaseSuffix || w.replicated)
}

// The names of the works that the headline has too.
const (
	bulkWork      = "produce acks=all, 64 KiB batches"
	smallWork     = "produce acks=all, one 100 B record a request"
	latencyWork   = "end to end at 10 MiB/s, 1 KiB records"
	fanOutWork    = "fan-out of 1 MiB/s, groups: 100"
	wideFetchWork = "queue of 100 partitions, Fetch"
	wideShareWork = "queue of 100 partitions, ShareFetch with acknowledgements"
)

func bulkLoad() produceLoad {
	return produceLoad{topic: "bench-bulk", connections: 2, inFlight: 8, batchBytes: 64 << 10, recordBytes: 1 << 10, partitionsPerRequest: 4}
}

// works are measured in this order: a fetch reads what the produce before it wrote.
func works() []work {
	bulk := bulkLoad()
	small := produceLoad{topic: "bench-small", connections: 2, inFlight: 32, batchBytes: 100, recordBytes: 100, partitionsPerRequest: 1}
	ten := transactionLoad{topic: "bench-transactions", partitions: 10}
	twenty := transactionLoad{topic: ten.topic, partitions: ten.partitions, perSecond: 20}
	fanOut := clientLoad{topic: "bench-groups-100", bytesPerSecond: 1 << 20, recordBytes: 16 << 10, groups: 100}
	return slices.Concat([]work{
		{name: bulkWork, prepare: bulk.prepare, run: bulk.run, basic: true},
		{name: smallWork, prepare: small.prepare, run: small.run, basic: true},
		{name: "fetch from the page cache", run: bulk.readBack().run},
		{name: "commit of one offset, one shard", run: commitLoad{topic: "bench-bulk", connections: 32, inFlight: 16}.run},
		{name: "transactions over 10 partitions", run: ten.run},
		{name: "20 transactions a second over 10 partitions", run: twenty.run},
		{name: latencyWork, run: clientLoad{topic: "bench-latency", bytesPerSecond: 10 << 20, recordBytes: 1 << 10}.endToEnd},
		{name: fanOutWork, run: fanOut.endToEnd, warmUp: joinTime},
	}, compressionWorks(bulk), queueWorks(), durableWorks(bulk, small))
}

// compressionWorks count produced bytes before compression, and fetched bytes as stored.
func compressionWorks(l produceLoad) []work {
	var all []work
	for _, c := range []struct {
		name  string
		codec kgo.CompressionCodec
	}{{"lz4", kgo.Lz4Compression()}, {"snappy", kgo.SnappyCompression()}, {"zstd", kgo.ZstdCompression()}, {"gzip", kgo.GzipCompression()}} {
		l.topic = "bench-" + c.name
		l.codec = c.codec
		all = append(all,
			work{name: "compression: produce " + c.name, prepare: l.prepare, run: l.run},
			work{name: "compression: fetch " + c.name, run: l.readBack().run})
	}
	l.topic = "bench-recompressed"
	l.codec = kgo.Lz4Compression()
	l.storedAs = "zstd"
	return append(all, work{name: "compression: produce lz4, stored as zstd", prepare: l.prepare, run: l.run})
}

// durableWorks produce to topics with flush.messages=1. They say nothing unless --data is on a disk.
func durableWorks(bulk, small produceLoad) []work {
	bulk.topic = "bench-durable-bulk"
	bulk.synced = true
	small.topic = "bench-durable-small"
	small.synced = true
	return []work{
		{name: "flush.messages=1, 64 KiB batches", prepare: bulk.prepare, run: bulk.run, replicated: true},
		{name: "flush.messages=1, one 100 B record a request", prepare: small.prepare, run: small.run, replicated: true},
	}
}

// joinTime is how long 100 groups may take to begin reading.
const joinTime = 2 * time.Second

func boundedTopic() map[string]*string {
	return map[string]*string{
		"segment.bytes": new(strconv.Itoa(segmentBytes)), "retention.bytes": new(strconv.Itoa(retainedBytes)), "file.delete.delay.ms": new("0"),
	}
}

// ensureTopic creates a topic with the cluster's default replication factor, unless it exists.
func ensureTopic(ctx context.Context, to target, topic string, configs map[string]*string) error {
	return ensurePartitions(ctx, to, topic, topicPartitions, configs)
}

func ensurePartitions(ctx context.Context, to target, topic string, partitions int32, configs map[string]*string) error {
	_, err := to.admin().CreateTopic(ctx, partitions, -1, configs, topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}
