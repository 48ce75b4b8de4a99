package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// offsetsPartitions is Kafka's default of offsets.topic.num.partitions, by which groups are placed.
const offsetsPartitions = 50

// commitLoad commits one offset with each request, as clients do that assign partitions themselves. Each connection is a
// group, with several requests in flight. All groups are in the first partition of __consumer_offsets.
type commitLoad struct {
	topic                 string
	connections, inFlight int
}

func (l commitLoad) run(ctx context.Context, to target, t *tally) error {
	if err := ensureTopic(ctx, to, l.topic, nil); err != nil {
		return err
	}
	groups := make([]string, l.connections)
	for i := range groups {
		groups[i] = groupOfFirstShard(i)
	}
	coordinators, err := findCoordinators(ctx, to, groups)
	if err != nil {
		return ended(ctx, err)
	}
	g, ctx := errgroup.WithContext(ctx)
	for i, group := range groups {
		c, err := to.dial(ctx, hostPort(coordinators[group].Host, int(coordinators[group].Port)))
		if err != nil {
			return ended(ctx, err)
		}
		request := l.request(group, int32(i%topicPartitions))
		answer, err := firstAnswer(c, request)
		if err != nil {
			return ended(ctx, err)
		}
		sent := make(chan time.Time, l.inFlight)
		g.Go(func() error { return ended(ctx, l.send(ctx, c, request, sent)) })
		g.Go(func() error { return ended(ctx, l.receive(c, answer, sent, t)) })
	}
	return g.Wait()
}

// findCoordinators also has the cluster make its internal topic.
func findCoordinators(ctx context.Context, to target, groups []string) (found kadm.FindCoordinatorResponses, err error) {
	err = await(ctx, "the groups' coordinators", func(ctx context.Context) error {
		found = to.admin().FindGroupCoordinators(ctx, groups...)
		return found.Error()
	})
	return found, err
}

const commitVersion = 8

func (l commitLoad) request(group string, partition int32) []byte {
	partitions := []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 1, LeaderEpoch: -1}}
	topics := []kmsg.OffsetCommitRequestTopic{{Topic: l.topic, Partitions: partitions}}
	return frame(&kmsg.OffsetCommitRequest{Version: commitVersion, Group: group, Generation: -1, Topics: topics}, 0)
}

// groupOfFirstShard finds the name of an i-th group that lives there.
func groupOfFirstShard(i int) string {
	for n := 0; ; n++ {
		name := fmt.Sprintf("bench-%d-%d", i, n)
		// Kafka takes the hash of Java's strings without its sign.
		var h uint32
		for _, c := range []byte(name) {
			h = 31*h + uint32(c)
		}
		if int(h&0x7fffffff)%offsetsPartitions == 0 {
			return name
		}
	}
}

// firstAnswer repeats a request until it succeeds, since the coordinator may still have to load, and gives the answer.
func firstAnswer(c *conn, request []byte) ([]byte, error) {
	for {
		f, err := c.roundTrip(request)
		if err != nil {
			return nil, err
		}
		if commitError(f) == 0 {
			return bytes.Clone(f), nil
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// commitError is the error code of the answer's only partition.
func commitError(f []byte) int16 {
	resp := kmsg.OffsetCommitResponse{Version: commitVersion}
	if err := resp.ReadFrom(f[flexibleResponseHeader:]); err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return -1
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

// correlationAt is where the correlation id is in a request's frame.
const correlationAt = 8

// send writes as many requests at once as there is room for.
func (l commitLoad) send(ctx context.Context, c *conn, request []byte, sent chan<- time.Time) error {
	var run []byte
	for correlation := uint32(1); ; correlation++ {
		select {
		case sent <- time.Now():
		case <-ctx.Done():
			return nil
		}
		run = append(run, request...)
		binary.BigEndian.PutUint32(run[len(run)-len(request)+correlationAt:], correlation)
		if len(sent) < cap(sent) {
			continue
		}
		if _, err := c.Write(run); err != nil {
			return err
		}
		run = run[:0]
	}
}

// receive compares answers with the first one, which costs less than decoding them.
func (l commitLoad) receive(c *conn, expected []byte, sent <-chan time.Time, t *tally) error {
	for correlation := uint32(1); ; correlation++ {
		f, err := c.readFrame()
		if err != nil {
			return err
		}
		if len(f) < correlationBytes || binary.BigEndian.Uint32(f) != correlation {
			return fmt.Errorf("answer %x where that to request %d was due", f, correlation)
		}
		if !bytes.Equal(f[correlationBytes:], expected[correlationBytes:]) {
			t.failed(commitError(f))
		}
		t.request(time.Since(<-sent))
	}
}
