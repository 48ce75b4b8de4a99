package tenantlimits

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/tenant"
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
func keepers() map[tenant.Limit]func(name string) kmsg.Request {
	return map[tenant.Limit]func(string) kmsg.Request{
		tenant.ACLs: func(name string) kmsg.Request {
			return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
			}}}
		},
		tenant.Users: func(name string) kmsg.Request {
			return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				{Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32)},
			}}
		},
		tenant.Quotas: func(name string) kmsg.Request {
			return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &name}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e9}},
			}}}
		},
		tenant.MetricsSubscriptions: func(name string) kmsg.Request {
			return configure(kmsg.ConfigResourceTypeClientMetrics, name, "interval.ms", "60000")
		},
		tenant.ProducerIDs: func(name string) kmsg.Request {
			return produce("orders", 1, func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch, b.FirstSequence = int64(name[0]), 0, 0 })
		},
		tenant.GroupConfigs: groupConfig, tenant.MetadataBytes: groupConfig,
		tenant.TransactionalIDs: initProducer, tenant.TransactionalIDBytes: initProducer,
		tenant.Groups: commit, tenant.Offsets: commit, tenant.OffsetBytes: commit,
		tenant.GroupMembers: joinConsumer, tenant.GroupBytes: joinConsumer,
	}
}

func TestEachLimitRefusesOnlyGrowth(t *testing.T) {
	c := start(t, map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"group.consumer.session.timeout.ms": "60000",
	}, "")
	c.topic("orders")
	first := 'A'
	for l, keep := range keepers() {
		key, kept, next := l.Key(), string(first), string(first+1)
		first += 2
		if u := c.usage(key); u.Limit != l.Definition().Default || u.Limit == 0 || !u.Default {
			t.Errorf("got %+v, want a default", u)
		}
		c.ok(c.ask(keep(kept)))
		c.run(fmt.Sprintf("tenants alter acme %s=1", key))
		hasMessage := l.Definition().CountedBy != tenant.Coordinators
		if err := c.ask(keep(next)); !errors.Is(err, kerr.PolicyViolation) || hasMessage && !strings.Contains(err.Error(), key) {
			t.Errorf("one more at %s: got %v, want POLICY_VIOLATION that names the limit", key, err)
		}
		if err := c.ask(keep(kept)); err != nil {
			t.Errorf("an existing one at %s: %v", key, err)
		}
		if u := c.usage(key); u.Used < 1 || !u.IsNearLimit() || u.Default {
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
	for _, l := range []tenant.Limit{
		tenant.ACLs, tenant.MetadataBytes, tenant.TransactionalIDs, tenant.Offsets, tenant.OffsetBytes, tenant.ProducerIDs,
	} {
		before[l.Key()] = c.usage(l.Key()).Used
	}
	c.Stop()
	c.Start()
	for key, want := range before {
		c.awaitUsed(key, want, want)
	}
}

func TestDefaultsBoundLargeEntries(t *testing.T) {
	c := start(t, nil, "")
	c.topic("orders")
	long := strings.Repeat("x", 30_000)
	for l, keep := range map[tenant.Limit]func(string) kmsg.Request{tenant.TransactionalIDBytes: initProducer, tenant.MetadataBytes: groupConfig} {
		var err error
		for i := 0; err == nil && int64(i*len(long)) <= l.Definition().Default; i++ {
			err = c.ask(keep(fmt.Sprint(i, long)))
		}
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("beyond the default of %s: got %v, want POLICY_VIOLATION", l.Key(), err)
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
	c.topic("orders")
	c.topic("payments")
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.address), kgo.TransactionalID("checkout"))
	c.ok(err)
	defer producer.Close()
	c.ok(producer.BeginTransaction())
	c.ok(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a second partition: got %v, want POLICY_VIOLATION", err)
	}
	c.ok(producer.EndTransaction(t.Context(), kgo.TryAbort))
	c.awaitUsed("max.transaction.partitions", 0, 0)
}
