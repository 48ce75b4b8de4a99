package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	generator "chancery.example/chancery.git/services/admin/load"
)

// clientLoad is the load of 'chancery perf'. It goes through a real client, which costs more CPU than the server does, so the loads
// that saturate a server write prepared frames instead.
type clientLoad struct {
	topic                       string
	bytesPerSecond, recordBytes int
	// groups is how many consumer groups read the topic; 0 means one consumer without a group.
	groups int
}

func (l clientLoad) on(to target) generator.Load {
	return generator.Load{Client: to.options(), Topic: l.topic, RecordBytes: l.recordBytes, BytesPerSecond: int64(l.bytesPerSecond)}
}

// record counts a record as a request.
func (t *tally) record(bytes int, latency time.Duration) {
	t.bytes.Add(int64(bytes))
	t.request(latency)
}

func (l clientLoad) endToEnd(ctx context.Context, to target, t *tally) error {
	if err := ensureTopic(ctx, to, l.topic, nil); err != nil {
		return err
	}
	groups := make([]string, l.groups)
	for i := range groups {
		groups[i] = fmt.Sprintf("bench-%d-%d", time.Now().UnixNano(), i)
	}
	return l.on(to).EndToEnd(ctx, groups, t.record)
}

func ignore(int, time.Duration) {}

// createFilled creates a topic of one partition and runs a load on it, unless the topic exists.
func createFilled(ctx context.Context, to target, fill generator.Load, configs map[string]*string) error {
	_, err := to.admin().CreateTopic(ctx, 1, -1, configs, fill.Topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	if err != nil {
		return err
	}
	return fill.Produce(ctx, ignore)
}
