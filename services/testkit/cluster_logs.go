package testkit

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Produce writes records to a topic.
func (c *Cluster) Produce(topic string, records ...*kgo.Record) {
	c.t.Helper()
	for _, r := range records {
		r.Topic = topic
	}
	c.Must(c.Client.ProduceSync(wait.Context(c.t), records...).FirstErr())
}

// StartOffsets returns the log start offsets of a topic by partition.
func (c *Cluster) StartOffsets(topic string) ([]int64, error) {
	return byPartition(c.AdminClient.ListStartOffsets(wait.Context(c.t), topic))
}

// LocalStartOffsets returns by partition where the records begin that are still on the leader's disk.
func (c *Cluster) LocalStartOffsets(topic string) ([]int64, error) {
	return byPartition(c.AdminClient.ListLocalLogStartOffsets(wait.Context(c.t), topic))
}

// StableOffsets returns the last stable offsets of a topic by partition.
func (c *Cluster) StableOffsets(topic string) ([]int64, error) {
	return byPartition(c.AdminClient.ListCommittedOffsets(wait.Context(c.t), topic))
}

// EndOffsets returns the high watermarks of a topic by partition.
func (c *Cluster) EndOffsets(topic string) ([]int64, error) {
	return byPartition(c.AdminClient.ListEndOffsets(wait.Context(c.t), topic))
}

func byPartition(listed kadm.ListedOffsets, err error) (offsets []int64, _ error) {
	if err == nil {
		err = listed.Error()
	}
	for _, partitions := range listed {
		for _, p := range slices.Sorted(maps.Keys(partitions)) {
			offsets = append(offsets, partitions[p].Offset)
		}
	}
	return offsets, err
}

// ReadCommitted returns the values of a topic up to its end, which no open transaction may keep it from reaching.
func (c *Cluster) ReadCommitted(topic string) (values []string) {
	c.t.Helper()
	ends, err := c.EndOffsets(topic)
	c.Must(err)
	next, err := c.StartOffsets(topic)
	c.Must(err)
	reader := c.NewClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer reader.Close()
	for ctx := wait.Context(c.t); !slices.Equal(next, ends); {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			c.t.Fatalf("reading %s at %v, up to %v: %v", topic, next, ends, err)
		}
		for r := range fetches.RecordsAll() {
			next[r.Partition] = r.Offset + 1
			if !r.Attrs.IsControl() {
				values = append(values, string(r.Value))
			}
		}
	}
	return values
}

// DeleteRecords deletes the records of partition 0 below an offset.
func (c *Cluster) DeleteRecords(topic string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	deleted, err := c.AdminClient.DeleteRecords(wait.Context(c.t), offsets)
	c.Must(err)
	c.Must(deleted.Error())
}

// AwaitStart waits until partition 0 starts at an offset.
func (c *Cluster) AwaitStart(topic string, want int64) {
	c.t.Helper()
	wait.Until(c.t, "the start of "+topic, func() error {
		if starts, err := c.StartOffsets(topic); err != nil || starts[0] != want {
			return fmt.Errorf("got %v (%w), want %d", starts, err, want)
		}
		return nil
	})
}

// AwaitTiered waits until the first records of partition 0 are only in the remote tier.
func (c *Cluster) AwaitTiered(topic string) {
	c.t.Helper()
	wait.Until(c.t, "the start of "+topic+" to be only remote", func() error {
		if starts, err := c.LocalStartOffsets(topic); err != nil || starts[0] == 0 {
			return fmt.Errorf("the local log starts at %v (%w)", starts, err)
		}
		return nil
	})
}

// AwaitLocalStart waits until exactly the records of partition 0 below an offset have left the leader's disk.
func (c *Cluster) AwaitLocalStart(topic string, want int64) {
	c.t.Helper()
	wait.Until(c.t, "the local start of "+topic, func() error {
		if starts, err := c.LocalStartOffsets(topic); err != nil || len(starts) == 0 || starts[0] != want {
			return fmt.Errorf("got %v (%w), want %d", starts, err, want)
		}
		return nil
	})
}

// AwaitInSync waits until every partition of a topic has a leader, and all its replicas in sync.
func (c *Cluster) AwaitInSync(topic string) {
	c.t.Helper()
	wait.Until(c.t, "all replicas to be in sync", func() error {
		topics, err := c.AdminClient.ListTopics(wait.Context(c.t), topic)
		if err := errors.Join(err, topics.Error()); err != nil {
			return err
		}
		for _, p := range topics[topic].Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("got %+v", p)
			}
		}
		return nil
	})
}
