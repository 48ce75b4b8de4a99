package main

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
)

// durableWorks produce to topics with flush.messages=1. They say nothing unless --data is on a disk.
func durableWorks(bulk, small produceLoad) []work {
	bulk.topic, bulk.synced = "bench-durable-bulk", true
	small.topic, small.synced = "bench-durable-small", true
	return []work{
		{name: "flush.messages=1, 64 KiB batches", prepare: bulk.prepare, run: bulk.run, bare: bulk.bare},
		{name: "flush.messages=1, one 100 B record a request", prepare: small.prepare, run: small.run, bare: small.bare},
	}
}

// bare is the load without a network or a broker: for each partition it writes all the batches that the load keeps in flight to one
// file for each replica, syncs those at the same time, and starts over. Like the load, it counts the bytes of one replica.
func (l produceLoad) bare(dir string, replicas int) load {
	batch := buildBatch(l.batchBytes, l.recordBytes)
	inFlight := l.connections * l.inFlight * l.partitionsPerRequest
	return func(ctx context.Context, _ target, t *tally) error {
		g, ctx := errgroup.WithContext(ctx)
		for p := range topicPartitions {
			var window []byte
			for i := p; i < inFlight; i += topicPartitions {
				window = append(window, batch...)
			}
			g.Go(func() error { return writeAndSync(ctx, dir, replicas, window, t) })
		}
		return g.Wait()
	}
}

func writeAndSync(ctx context.Context, dir string, replicas int, window []byte, t *tally) error {
	logs := make([]*floorLog, replicas)
	for i := range logs {
		logs[i] = &floorLog{dir: dir, retained: retainedBytes / segmentBytes}
		defer logs[i].trim(0)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for ctx.Err() == nil {
		var round errgroup.Group
		start := time.Now()
		for _, log := range logs {
			round.Go(func() error {
				if _, err := log.Write(window); err != nil {
					return err
				}
				return log.segments[len(log.segments)-1].Sync()
			})
		}
		if err := round.Wait(); err != nil {
			return err
		}
		t.bytes.Add(int64(len(window)))
		t.request(time.Since(start))
	}
	return nil
}

// measureBare measures the bare counterpart of a work, with as many files as the cluster has.
func measureBare(ctx context.Context, o options, c *cluster, w work, round int) ([]row, error) {
	dir, err := dataDir(o)
	if err != nil {
		return nil, err
	}
	rows, err := measure(ctx, o, &cluster{shape: shape{name: "bare, as " + c.name}, pids: []int{os.Getpid()}}, work{name: w.name, run: w.bare(dir, max(c.nodes, 1))}, round)
	return rows, errors.Join(err, os.RemoveAll(dir))
}
