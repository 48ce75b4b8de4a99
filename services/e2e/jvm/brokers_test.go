//go:build jvm

package jvm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const brokersTopic = "orders"

// TestBrokersAreThoseOfKafka compares what each of three brokers says with Apache Kafka's, for several kinds of client software.
func TestBrokersAreThoseOfKafka(t *testing.T) {
	reference := []kgo.Opt{kgo.SeedBrokers(startKafkaCluster(t, installTools(t), 3))}
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Coordinators: 1, Tenants: true, Properties: map[string]string{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "6",
	}})
	var tenant struct {
		Bootstrap          []string `json:"bootstrap_servers"`
		Username, Password string
	}
	testkit.Must(t, json.Unmarshal(testkit.Onboard(t, p.Bootstrap[0], "acme", "-o", "json"), &tenant))
	accounts := []struct {
		name    string
		options []kgo.Opt
	}{
		{"the operator", []kgo.Opt{kgo.SeedBrokers(p.Bootstrap...)}},
		{"a tenant", []kgo.Opt{kgo.SeedBrokers(tenant.Bootstrap...), kgo.SASL(scram.Auth{User: tenant.Username, Pass: tenant.Password}.AsSha512Mechanism())}},
	}
	fillBrokers(t, reference)
	want := awaitBrokersView(t, reference, "")
	t.Log(want)
	// The operator goes first, because it would see the tenant's groups too.
	for _, account := range accounts {
		fillBrokers(t, account.options)
		for name, software := range softwares() {
			for i := range 3 {
				t.Run(fmt.Sprintf("%s/%s/%d", account.name, name, i), func(t *testing.T) {
					awaitBrokersView(t, slices.Concat(account.options, software, []kgo.Opt{kgo.ClientID(fmt.Sprint("client-", i))}), want)
				})
			}
		}
	}
}

// softwares make a client pass for others, none of which says which node it means.
func softwares() map[string][]kgo.Opt {
	upTo := func(apiVersions, metadata int16) kgo.Opt {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), apiVersions)
		versions.SetMaxKeyVersion(kmsg.Metadata.Int16(), metadata)
		return kgo.MaxVersions(versions)
	}
	return map[string][]kgo.Opt{
		"unnamed":        {upTo(2, 8)},
		"old librdkafka": {upTo(3, 12), kgo.SoftwareNameAndVersion("librdkafka", "2.4.0")},
		"sarama":         {upTo(3, 12), kgo.SoftwareNameAndVersion("sarama", "1.45.2")},
		"Java":           {upTo(4, 13), kgo.SoftwareNameAndVersion("apache-kafka-java", "4.0.0")},
	}
}

// fillBrokers creates a topic with fixed replicas, and six groups and transactional ids.
func fillBrokers(t *testing.T, account []kgo.Opt) {
	ctx, cancel := context.WithTimeout(t.Context(), stateTime)
	defer cancel()
	client := testkit.NewClient(t, account...)
	topic := kmsg.CreateTopicsRequestTopic{Topic: brokersTopic, NumPartitions: -1, ReplicationFactor: -1}
	for i, replicas := range [][]int32{{1, 2}, {2, 3}, {3, 1}, {3, 2}} {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	created, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 60_000}).RequestWith(ctx, client)
	testkit.Must(t, err)
	testkit.Must(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	for i := range 6 {
		producer := testkit.NewClient(t, append(slices.Clone(account), kgo.TransactionalID(fmt.Sprint("writer-", i)))...)
		testkit.Must(t, producer.BeginTransaction())
		testkit.Must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: brokersTopic}).FirstErr())
		testkit.Must(t, producer.EndTransaction(ctx, kgo.TryCommit))
		wait.Within(ctx, t, "a commit", func() (bool, error) {
			err := kadm.NewClient(client).CommitAllOffsets(ctx, fmt.Sprint("group-", i), kadm.OffsetsList{{Topic: brokersTopic, At: 1}}.Offsets())
			return err == nil, err
		})
	}
}

// awaitBrokersView returns a client's view once the cluster has settled, and that is the wanted one, if any.
func awaitBrokersView(t *testing.T, options []kgo.Opt, want string) (got string) {
	ctx, cancel := context.WithTimeout(t.Context(), stateTime)
	defer cancel()
	client := testkit.NewClient(t, options...)
	wait.Within(ctx, t, "the brokers' answers", func() (done bool, err error) {
		got, err = brokersView(ctx, client)
		if err == nil && want != "" && got != want {
			err = fmt.Errorf("got\n%s\nwant\n%s", got, want)
		}
		return err == nil, err
	})
	return got
}

// brokersView has a line for each fact. Which broker coordinates a key differs between clusters, so it only says whether the broker
// that lists a key is the one that FindCoordinator names.
func brokersView(ctx context.Context, client *kgo.Client) (string, error) {
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(brokersTopic)}}}).RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, p := range metadata.Topics[0].Partitions {
		add("partition %d has leader %d, replicas %v and ISR %v", p.Partition, p.Leader, p.Replicas, slices.Sorted(slices.Values(p.ISR)))
	}
	ports := map[int32]bool{}
	for _, b := range metadata.Brokers {
		ports[b.Port] = true
		add("Metadata lists broker %d", b.NodeID)
		if err := addAnswers(ctx, client, b.NodeID, add); err != nil {
			return "", err
		}
	}
	for _, b := range cluster.Brokers {
		add("DescribeCluster lists broker %d, at a port of Metadata: %t", b.NodeID, ports[b.Port])
	}
	add("there are %d ports", len(ports))
	slices.Sort(lines)
	return strings.Join(lines, "\n"), nil
}

func addAnswers(ctx context.Context, client *kgo.Client, id int32, add func(string, ...any)) error {
	broker := client.Broker(int(id))
	admin := kadm.NewClient(client)
	groups, err1 := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, broker)
	transactions, err2 := kmsg.NewPtrListTransactionsRequest().RequestWith(ctx, broker)
	dirs, err3 := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, broker)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	for _, g := range groups.Groups {
		add("%s is listed by its coordinator: %t", g.Group, admin.FindGroupCoordinators(ctx, g.Group)[g.Group].NodeID == id)
	}
	for _, x := range transactions.TransactionStates {
		add("%s is listed by its coordinator: %t", x.TransactionalID, admin.FindTxnCoordinators(ctx, x.TransactionalID)[x.TransactionalID].NodeID == id)
	}
	add("broker %d has %d log directories", id, len(dirs.Dirs))
	for _, dir := range dirs.Dirs {
		for _, topic := range dir.Topics {
			for _, p := range topic.Partitions {
				if topic.Topic == brokersTopic {
					add("broker %d has a replica of partition %d", id, p.Partition)
				}
			}
		}
	}
	return errors.Join(kerr.ErrorForCode(groups.ErrorCode), kerr.ErrorForCode(transactions.ErrorCode), kerr.ErrorForCode(dirs.ErrorCode))
}
