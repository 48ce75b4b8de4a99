package replicas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// home is the node on which all partitions begin, the internal ones too. Nothing happens to it.
const home int32 = 1

// site is a cluster of real processes, which begins with one storage node.
type site struct {
	*testkit.Cluster
	*testkit.Playground
	t        *testing.T
	producer *kgo.Client
}

func startSite(t *testing.T, o testkit.PlaygroundOptions, more map[string]string) *site {
	o.Storage = 1
	o.Gateways = 1
	o.Controllers = 1
	o.Coordinators = 1
	o.NoNodePorts = true
	o.Properties = testkit.IgnoringDiskUsage(map[string]string{
		"console.listeners": "", "auto.create.topics.enable": "false", "shutdown.delay.ms": "0", "min.insync.replicas": "1",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"log.retention.check.interval.ms": "500", "log.cleaner.backoff.ms": "500",
		"log.cleaner.min.cleanable.ratio": "0.01", "log.cleaner.threads": "4", "log.cleaner.dedupe.buffer.size": "8388608",
		// Only the test changes leaders and replicas, however busy the machine is.
		"balancer.mode": "advise", "auto.leader.rebalance.enable": "false", "broker.session.timeout.ms": "60000",
		"broker.heartbeat.interval.ms": "500",
	})
	maps.Copy(o.Properties, more)
	s := &site{t: t, Playground: testkit.StartPlayground(t, o)}
	if testkit.LoginFor(s.Bootstrap) != nil {
		t.Skip("the link of this test does not log in")
	}
	s.Cluster = testkit.Connect(t, s.Bootstrap, kgo.MetadataMinAge(50*time.Millisecond), kgo.DisableClientMetrics())
	s.producer = s.NewClient(kgo.TransactionalID("writer"), kgo.TransactionTimeout(wait.DefaultLimit),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(512))
	return s
}

func nodeName(id int32) string { return fmt.Sprint("storage-", id) }

// awaitPartitions waits until some partitions pass a test, and names all that do not.
func (s *site) awaitPartitions(what string, set kadm.TopicsSet, passes func(kmsg.MetadataResponseTopicPartition) bool) {
	s.t.Helper()
	wait.Until(s.t, what, func() error {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(wait.Context(s.t), s.Client)
		s.Must(err)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if set.Lookup(*t.Topic, p.Partition) && !passes(p) {
					err = errors.Join(err, fmt.Errorf("%s:%d has the leader %d, the replicas %v and the ISR %v", *t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR))
				}
			}
		}
		return err
	})
}

func (s *site) awaitReplicas(set kadm.TopicsSet, replicas ...int32) {
	s.t.Helper()
	s.awaitPartitions(fmt.Sprint("the in-sync replicas ", replicas), set, func(p kmsg.MetadataResponseTopicPartition) bool {
		lacks := func(id int32) bool { return !slices.Contains(p.ISR, id) }
		return len(p.Replicas) == len(replicas) && !slices.ContainsFunc(replicas, lacks)
	})
}

// assign reassigns partitions, and returns when the first replica leads them.
func (s *site) assign(set kadm.TopicsSet, replicas ...int32) {
	s.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	set.Each(func(topic string, number int32) { req.Assign(topic, number, replicas) })
	assigned, err := s.AdminClient.AlterPartitionAssignments(wait.Context(s.t), req)
	s.Must(errors.Join(err, assigned.Error()))
	s.awaitReplicas(set, replicas...)
	_, err = s.AdminClient.ElectLeaders(wait.Context(s.t), kadm.ElectPreferredReplica, set)
	s.Must(err)
	s.awaitPartitions(fmt.Sprint("the leader ", replicas[0]), set, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == replicas[0] })
}

// stopNode returns when some partitions have only their home in the ISR.
func (s *site) stopNode(node int32, set kadm.TopicsSet) {
	s.Stop(nodeName(node))
	s.awaitPartitions("a stopped node to leave the ISR", set, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) == 1 })
}
