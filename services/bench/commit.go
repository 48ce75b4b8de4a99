package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsetsPartitions is Kafka's default of offsets.topic.num.partitions, by which groups are placed.
const offsetsPartitions = 50

// commitLoad commits offsets as clients do that assign partitions themselves. Each connection is a
// group, with several requests in flight. All groups are in the first partition of __consumer_offsets.
type commitLoad struct {
	topic                 string
	connections, inFlight int
	// offsets is how many partitions a request has; 0 means one.
	offsets int32
}

func (l commitLoad) partitions() int32 { return max(l.offsets, topicPartitions) }

func (l commitLoad) run(ctx context.Context, to target, t *tally) error {
	if err := ensurePartitions(ctx, to, l.topic, l.partitions(), nil); err != nil {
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
	var routes []route
	for _, group := range groups {
		routes = append(routes, route{address: hostPort(coordinators[group].Host, int(coordinators[group].Port))})
	}
	return to.onEach(ctx, routes, func(ctx context.Context, c *conn, i int) error {
		return l.commit(ctx, c, l.request(groups[i], int32(i)), t)
	})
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

func (l commitLoad) request(group string, first int32) []byte {
	var partitions []kmsg.OffsetCommitRequestTopicPartition
	for n := range cmp.Or(l.offsets, 1) {
		partitions = append(partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: (first + n) % l.partitions(), Offset: 1, LeaderEpoch: -1})
	}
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

// commit compares answers with the first one that succeeds, which costs less than decoding them.
func (l commitLoad) commit(ctx context.Context, c *conn, request []byte, t *tally) error {
	var expected []byte
	err := await(ctx, "the coordinator to load", func(context.Context) error {
		f, err := c.roundTrip(request)
		expected = bytes.Clone(f)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(commitError(f))
	})
	if err != nil {
		return err
	}
	return pipeline{frames: [][]byte{request}, inFlight: l.inFlight, gathered: true}.run(ctx, c, t, func(f []byte) error {
		if !bytes.Equal(f[correlationBytes:], expected[correlationBytes:]) {
			t.check(commitError(f))
		}
		return nil
	})
}

// commitError is the error code of the answer's first partition.
func commitError(f []byte) int16 {
	resp := kmsg.OffsetCommitResponse{Version: commitVersion}
	if err := resp.ReadFrom(f[flexibleResponseHeader:]); err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return -1
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}
