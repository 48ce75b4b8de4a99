package tenantlimits

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func configure(kind kmsg.ConfigResourceType, name, key, value string) kmsg.Request {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}}
}

func groupConfig(name string) kmsg.Request {
	return configure(kmsg.ConfigResourceTypeGroupConfig, name, "consumer.session.timeout.ms", "50000")
}

func initProducer(id string) kmsg.Request {
	return &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
}

func commit(group string) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
	}}
}

func joinConsumer(member string) kmsg.Request {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "consumers", MemberID: member, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{"orders"},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

// keepers have the cluster keep one entry for each name, and nothing more when they are repeated.
func keepers() map[string]func(name string) kmsg.Request {
	return map[string]func(string) kmsg.Request{
		"max.acls": func(name string) kmsg.Request {
			return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
			}}}
		},
		"max.users": func(name string) kmsg.Request {
			return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				{Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)},
			}}
		},
		"max.quotas": func(name string) kmsg.Request {
			return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e9}},
			}}}
		},
		"max.metrics.subscriptions": func(name string) kmsg.Request {
			return configure(kmsg.ConfigResourceTypeClientMetrics, name, "interval.ms", "60000")
		},
		"max.producer.ids": func(name string) kmsg.Request {
			return produce("orders", 1, func(b *kmsg.RecordBatch) {
				b.ProducerID = int64(name[0])
				b.ProducerEpoch = 0
				b.FirstSequence = 0
			})
		},
		"max.group.configs": groupConfig, "max.metadata.bytes": groupConfig,
		"max.transactional.ids": initProducer, "max.transactional.id.bytes": initProducer,
		"max.groups": commit, "max.offsets": commit, "max.offset.bytes": commit,
		"max.group.members": joinConsumer, "max.group.bytes": joinConsumer,
	}
}

func TestEachLimitRefusesOnlyGrowth(t *testing.T) {
	c := start(t, map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"group.consumer.session.timeout.ms": "60000",
	}, "")
	c.CreateTopic("orders", 1, 1)
	first := 'A'
	for key, keep := range keepers() {
		kept := string(first)
		next := string(first + 1)
		first += 2
		if u := c.usage(key); u.Limit == 0 || !u.Default {
			t.Errorf("got %+v, want a default", u)
		}
		c.Must(c.ask(keep(kept)))
		c.run(fmt.Sprintf("tenants alter acme %s=1", key))
		req := kmsg.Key(keep(next).Key())
		hasMessage := req != kmsg.InitProducerID && req != kmsg.OffsetCommit
		if err := c.ask(keep(next)); !errors.Is(err, kerr.PolicyViolation) || hasMessage && !strings.Contains(err.Error(), key) {
			t.Errorf("one more at %s: got %v, want POLICY_VIOLATION that names the limit", key, err)
		}
		if err := c.ask(keep(kept)); err != nil {
			t.Errorf("an existing one at %s: %v", key, err)
		}
		if u := c.usage(key); u.Used < 1 || u.Limit != 1 || u.Default {
			t.Errorf("got %+v, want a limit that is reached", u)
		}
		if want := fmt.Sprintf(`chancery_tenant_refusals_total{limit=%q,tenant="acme"} 1`, key); !strings.Contains(c.metrics(), want) {
			t.Errorf("the metrics lack %s", want)
		}
		c.run(fmt.Sprintf("tenants alter acme %s=unlimited", key))
		if err := c.ask(keep(next)); err != nil {
			t.Errorf("one more without %s: %v", key, err)
		}
	}

	before := map[string]int64{}
	for _, key := range []string{
		"max.acls", "max.metadata.bytes", "max.transactional.ids", "max.offsets", "max.offset.bytes", "max.producer.ids",
	} {
		before[key] = c.usage(key).Used
	}
	c.Stop()
	c.Start()
	for key, want := range before {
		c.awaitUsed(key, want, want)
	}
}

func TestDefaultsBoundLargeEntries(t *testing.T) {
	c := start(t, nil, "")
	c.CreateTopic("orders", 1, 1)
	long := strings.Repeat("x", 30_000)
	for key, keep := range map[string]func(string) kmsg.Request{"max.transactional.id.bytes": initProducer, "max.metadata.bytes": groupConfig} {
		var err error
		for i, limit := 0, c.usage(key).Limit; err == nil && int64(i*len(long)) <= limit; i++ {
			err = c.ask(keep(fmt.Sprint(i, long)))
		}
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("beyond the default of %s: got %v, want POLICY_VIOLATION", key, err)
		}
	}
	c.run("tenants alter acme max.metadata.bytes=1MiB")
	if err := c.ask(configure(kmsg.ConfigResourceTypeTopic, "orders", "retention.ms", "60000")); err != nil {
		t.Errorf("an ordinary config above max.metadata.bytes: %v", err)
	}
	out, _ := c.command("diagnose -b " + c.address).CombinedOutput()
	if !strings.Contains(string(out), "max.metadata.bytes") || !strings.Contains(string(out), "acme") {
		t.Errorf("got the diagnosis\n%s\nwant one that names the tenant and max.metadata.bytes", out)
	}
}

func TestPartitionsOfOpenTransactions(t *testing.T) {
	c := start(t, nil, "max.transaction.partitions=1")
	c.CreateTopic("orders", 1, 1)
	c.CreateTopic("payments", 1, 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.TransactionalID("checkout"))
	c.Must(err)
	defer producer.Close()
	c.Must(producer.BeginTransaction())
	c.Must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a second partition: got %v, want POLICY_VIOLATION", err)
	}
	c.Must(producer.EndTransaction(t.Context(), kgo.TryAbort))
	c.awaitUsed("max.transaction.partitions", 0, 0)
}
