package main

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A sustained load writes more than the kernel leaves in the page cache, so its latencies include what the disk does.

const (
	sustainedWork     = "sustained 80 MB/s to 12 partitions"
	wideSustainedWork = "sustained 80 MB/s to 1,000 partitions"

	sustainedTopic = "bench-sustained"
	sustainedTime  = 70 * time.Second
	// javaLinger is the default linger.ms of Java's producer.
	javaLinger = 5 * time.Millisecond
)

// sustainedSettings let the files of a deleted topic go soon.
func sustainedSettings() []string { return append(pacedSettings(), "log.segment.delete.delay.ms=500") }

// sustained writes to a new topic with default settings.
func sustained(name string, partitions int32) work {
	steady := clientLoad{topic: sustainedTopic, bytesPerSecond: 80_000_000, recordBytes: 1 << 10}
	return work{
		name: name, warmUp: 3 * time.Second, leastTime: sustainedTime, cleanUp: deleteSustained,
		prepare: func(ctx context.Context, to target) error { return createSustained(ctx, to, partitions) },
		run: func(ctx context.Context, to target, t *tally) error {
			load := steady.on(to)
			load.Client = append(load.Client, kgo.ProducerLinger(javaLinger))
			return load.Produce(ctx, t.record)
		},
	}
}

// createSustained returns when every partition answers, or the load would begin with a backlog.
func createSustained(ctx context.Context, to target, partitions int32) error {
	if err := ensurePartitions(ctx, to, sustainedTopic, partitions, nil); err != nil {
		return err
	}
	return await(ctx, "the partitions of "+sustainedTopic, func(ctx context.Context) error {
		ends, err := to.admin().ListEndOffsets(ctx, sustainedTopic)
		if err != nil {
			return err
		}
		return ends.Error()
	})
}

func deleteSustained(ctx context.Context, c *deployment) error {
	if _, err := c.admin().DeleteTopic(ctx, sustainedTopic); err != nil {
		return fmt.Errorf("delete %s: %w", sustainedTopic, err)
	}
	return await(ctx, "the removal of "+sustainedTopic, func(context.Context) error {
		return filepath.WalkDir(c.dir, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasPrefix(filepath.Base(path), sustainedTopic) {
				return fmt.Errorf("%s is still there", path)
			}
			return err
		})
	})
}
