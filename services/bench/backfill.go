package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit/s3"
)

const (
	backfillAloneWork  = "backfill from the store, alone"
	producerAloneWork  = "backfill's producer of 500 records a second, alone"
	backfillBesideWork = "backfill from the store, beside the producer"
	producerStep       = "the producer"

	hotTopic         = "bench-hot"
	coldTopic        = "bench-cold"
	coldSegmentBytes = 64 << 20
	coldBytes        = 5 * coldSegmentBytes
	coldRecordBytes  = 16 << 10
	// coldCacheBytes is far less than the history, so that what is read again comes from the store again.
	coldCacheBytes = 64 << 20
	// pacerCycle includes the one second in which a gateway stops its remote reads.
	pacerCycle = 11 * time.Second
)

// storeName is that of the bucket, and the store's user and password.
const storeName = "benchmark"

// startStore starts MinIO, or a store with the delays of S3 within a region. That one is part of this program, so its CPU counts as the
// client's.
func (c *deployment) startStore(ctx context.Context, o options) (endpoint string, _ error) {
	if c.minio {
		return c.startMinIO(ctx, o.minio)
	}
	store, stop := s3.OpenSimulated(s3.FarStore)
	c.cleanUps = append(c.cleanUps, stop)
	return store.Endpoint, nil
}

func storeSettings(endpoint string) []string {
	return []string{
		"remote.log.storage.system.enable=true", "remote.log.storage.manager.class.name=s3", "remote.log.manager.task.interval.ms=2000",
		"rsm.config.endpoint=" + endpoint, "rsm.config.bucket=" + storeName, "rsm.config.region=" + s3.Region,
		"rsm.config.access.key=" + storeName, "rsm.config.secret.key=" + storeName, fmt.Sprint("rsm.config.cache.memory.bytes=", coldCacheBytes),
	}
}

// backfillWorks read one partition from the store again and again, 1 MiB at a time as a consumer does by default.
func backfillWorks() []work {
	backfill := fetchLoad{topic: coldTopic, connections: 1, partitionsPerRequest: 1}
	producer := clientLoad{topic: hotTopic, bytesPerSecond: 500 << 10, recordBytes: 1 << 10}
	alone := func(ctx context.Context, to target, t *tally) error { return producer.on(to).Produce(ctx, t.record) }
	// The producer is there first, as it is in a cluster that is in use.
	const headStart = time.Second
	both := func(ctx context.Context, to target, t *tally) error {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error {
			return producer.on(to).Produce(ctx, func(_ int, latency time.Duration) {
				t.requests.Add(1)
				t.step(producerStep, latency)
			})
		})
		g.Go(func() error {
			if err := pause(ctx, headStart, nil); err != nil {
				return err
			}
			return backfill.run(ctx, to, t)
		})
		return g.Wait()
	}
	return []work{
		{name: backfillAloneWork, prepare: prepareHistory, run: backfill.run},
		{name: producerAloneWork, prepare: prepareHistory, run: alone},
		{name: backfillBesideWork, prepare: prepareHistory, run: both, warmUp: 3 * headStart, leastTime: pacerCycle},
	}
}

// prepareHistory fills the topic once, and waits until only the store has its records.
func prepareHistory(ctx context.Context, to target) error {
	err := ensurePartitions(ctx, to, coldTopic, 1, map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new("1000"), "segment.bytes": new(strconv.Itoa(coldSegmentBytes)),
		"file.delete.delay.ms": new("0"),
	})
	if err := errors.Join(err, ensureTopic(ctx, to, hotTopic, boundedTopic())); err != nil {
		return err
	}
	admin := to.admin()
	awaitOffset := func(what string, list func(context.Context, ...string) (kadm.ListedOffsets, error), least int64) (offset int64, _ error) {
		err := await(ctx, what, func(ctx context.Context) error {
			listed, err := list(ctx, coldTopic)
			found, ok := listed.Lookup(coldTopic, 0)
			offset = found.Offset
			if err == nil && (!ok || offset < least) {
				err = fmt.Errorf("it is at %d, want %d", offset, least)
			}
			return errors.Join(err, found.Err)
		})
		return offset, err
	}
	end, err := awaitOffset("the history's end", admin.ListEndOffsets, 0)
	if err == nil && end == 0 {
		fill := clientLoad{topic: coldTopic, recordBytes: coldRecordBytes}.on(to)
		fill.MaxBytes = coldBytes
		err = fill.Produce(ctx, ignore)
	}
	if err == nil {
		_, err = awaitOffset("the start of the history's local log", admin.ListLocalLogStartOffsets, coldBytes/coldRecordBytes)
	}
	return err
}
