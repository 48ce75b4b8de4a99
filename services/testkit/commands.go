package testkit

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CommandProperties are the settings that ReplayCommands needs.
func CommandProperties() map[string]string {
	return map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"group.initial.rebalance.delay.ms": "0", "group.streams.initial.rebalance.delay.ms": "0", "log.retention.ms": "-1",
		"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200",
		"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2",
	}
}

// ReplayCommands checks the transcripts that hold for a new cluster of one node, be it Chancery or Apache Kafka.
func ReplayCommands(t *testing.T, bootstrap string) *Shell {
	shell := NewShell(t, bootstrap)
	testdata := filepath.Join(Root(t), "services/cli/testdata")
	shell.Env = append(shell.Env, "TESTDATA="+testdata)
	replay := func(name string) { shell.Replay(filepath.Join(testdata, name+".txt")) }
	for _, name := range []string{"apply", "topics", "records", "offsets", "access", "contexts"} {
		replay(name)
	}
	client := func(options ...kgo.Opt) *kgo.Client {
		return NewClient(t, append(options, kgo.SeedBrokers(bootstrap), kgo.ClientID("app"))...)
	}
	if out := shell.Run("chancery topics create ledger -o name"); out != "ledger\n" {
		t.Fatal(out)
	}
	producer := client(kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	for _, value := range []string{"aborted", "committed", "open"} {
		Must(t, producer.BeginTransaction())
		Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "ledger", Value: []byte(value)}).FirstErr())
		if value != "open" {
			Must(t, producer.EndTransaction(t.Context(), value == "committed"))
		}
	}
	replay("transactions")

	client(kgo.ConsumeTopics("ledger"), kgo.ConsumerGroup("live-classic"), kgo.InstanceID("app-1"), kgo.DisableAutoCommit())
	client(kgo.ConsumeTopics("ledger"), kgo.ShareGroup("live-share"))
	consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	consumer.Group = "live-consumer"
	consumer.MemberID = "m1"
	consumer.RebalanceTimeoutMillis = 60_000
	consumer.SubscribedTopicNames = []string{"ledger"}
	consumer.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	streams.Group = "live-streams"
	streams.MemberID = "m1"
	streams.RebalanceTimeoutMillis = 60_000
	streams.ProcessID = new("p1")
	streams.ActiveTasks = []kmsg.TaskIDs{}
	streams.StandbyTasks = []kmsg.TaskIDs{}
	streams.WarmupTasks = []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"ledger"}}},
	}
	for _, join := range []kmsg.Request{consumer, streams} {
		_, err := producer.SeedBrokers()[0].Request(t.Context(), join)
		Must(t, err)
	}
	replay("members")
	replay("copy")
	replay("bulk")
	return shell
}
