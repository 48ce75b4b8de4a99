package testkit

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	// QuickMetadata lets clients ask soon where to go after a fault; by default they wait for seconds.
	QuickMetadata = 100 * time.Millisecond
	// RecoveryTime is how long a cluster may take until work goes on after a fault. The fencing of a silent member alone
	// takes nine seconds.
	RecoveryTime = 60 * time.Second
)

// QuickFencing lets a cluster notice a lost member sooner than after Kafka's nine seconds, so that tests take less time.
func QuickFencing() map[string]string {
	return map[string]string{"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"}
}

// ControllerIDs is what the playground adds to a controller's number to make its id.
const ControllerIDs = 1000

// RoundsOfFaults is how many times a fault test strikes.
func RoundsOfFaults(t *testing.T) int {
	if testing.Short() {
		return 1
	}
	return NumberFromEnv(t, "CHANCERY_E2E_ROUNDS", 2)
}

// NumberFromEnv reads a count from the environment.
func NumberFromEnv(t *testing.T, name string, otherwise int) int {
	t.Helper()
	s := os.Getenv(name)
	if s == "" {
		return otherwise
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 {
		t.Fatalf("%s=%q: want a number above 0", name, s)
	}
	return n
}

// AwaitInSync waits until every partition of a topic has all its replicas in sync.
func AwaitInSync(t *testing.T, adm *kadm.Client, topic string) {
	t.Helper()
	AwaitPartitions(t, adm, topic, "all replicas in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == len(p.Replicas) && p.Leader >= 0 })
}

// AwaitNoLeader waits until a node leads nothing of a topic.
func AwaitNoLeader(t *testing.T, adm *kadm.Client, topic string, node int32) {
	t.Helper()
	AwaitPartitions(t, adm, topic, fmt.Sprintf("node %d to lead nothing", node), func(p kadm.PartitionDetail) bool { return p.Leader >= 0 && p.Leader != node })
}

// AwaitPartitions waits until every partition of a topic meets a condition.
func AwaitPartitions(t testing.TB, adm *kadm.Client, topic, what string, met func(kadm.PartitionDetail) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), RecoveryTime)
	defer cancel()
	wait.Within(ctx, t, what, func() (bool, error) {
		topics, err := adm.ListTopics(ctx, topic)
		if err != nil {
			return false, err
		}
		for _, p := range topics[topic].Partitions {
			if !met(p) {
				return false, fmt.Errorf("partition %d has the leader %d and in sync %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas)
			}
		}
		return len(topics[topic].Partitions) > 0, topics[topic].Err
	})
}

// ActiveController asks the quorum who leads it.
func ActiveController(ctx context.Context, t testing.TB, bootstrap []string) int32 {
	t.Helper()
	cl := ClientOf(t, bootstrap)
	leader := int32(-1)
	wait.Within(ctx, t, "an active controller", func() (bool, error) {
		req := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic = "__cluster_metadata"
		topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return false, err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return false, fmt.Errorf("quorum described with %d topics and the error %d", len(resp.Topics), resp.ErrorCode)
		}
		leader = resp.Topics[0].Partitions[0].LeaderID
		return leader >= 0, nil
	})
	return leader
}

// RecoveryContext ends after RecoveryTime, or with the test.
func RecoveryContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), RecoveryTime)
	t.Cleanup(cancel)
	return ctx
}

// NextTick paces a loop, and returns false once ctx is done.
func NextTick(ctx context.Context, interval time.Duration) bool {
	select {
	case <-time.After(interval):
		return true
	case <-ctx.Done():
		return false
	}
}
