package diagnosis

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// awaitLag waits for a group's lag, with its age in hours.
func (c *diagnosed) awaitLag(group, want string) {
	c.t.Helper()
	c.await("^"+want+"$", func() string {
		result, err := report.Lag.Get(c.t.Context(), c.Client, report.LagQuery{Groups: []string{group}})
		if err != nil || len(result.Rows) != 1 || result.Rows[0].Unknown > 0 || result.Rows[0].Estimated {
			return fmt.Sprintf("%+v %v", result, err)
		}
		g := result.Rows[0]
		return fmt.Sprintf("%d records, %.0fh, %d blocked, %d expired", g.Records, g.Seconds/3600, g.Blocked, g.Expired)
	})
}

func (c *diagnosed) lagAt(topic string, offset int64, want string) {
	c.t.Helper()
	c.Commit(topic, topic, offset)
	c.awaitLag(topic, want)
}

// startQueueAt sets where the share group that is named after a topic starts in partition 0.
func (c *diagnosed) startQueueAt(topic string, offset int64) {
	c.t.Helper()
	testkit.StartShareGroupAt(c.t, c.Client, topic, topic, offset)
}

func (c *diagnosed) produceTo(topic string, partition int32, records int) {
	producer := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range records {
		c.Must(producer.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Partition: partition}).FirstErr())
	}
}

// transact writes 0-2 committed (3h old), 4-8 aborted, 10-11 committed (1h old) and 13-16 aborted; the log ends at 18.
func (c *diagnosed) transact(topic string) *kgo.Client {
	producer := c.NewClient(kgo.TransactionalID(topic))
	for i, n := range []int{3, 5, 2, 4} {
		c.Must(producer.BeginTransaction())
		c.produce(producer, topic, n, time.Duration(3-i)*time.Hour)
		c.Must(producer.EndTransaction(c.t.Context(), i%2 == 0))
	}
	return producer
}

func (c *diagnosed) checkTransactionalLags(topic string) {
	c.t.Helper()
	c.lagAt(topic, 1, "4 records, 3h, 0 blocked, 0 expired")
	c.lagAt(topic, 3, "2 records, 1h, 0 blocked, 0 expired")
	c.lagAt(topic, 6, "2 records, 1h, 0 blocked, 0 expired")
	c.lagAt(topic, 12, "0 records, 0h, 0 blocked, 0 expired")
}

func TestLag(t *testing.T) {
	slots.Parallel(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: properties("remote.log.storage.system.enable=true")})
	for name, test := range map[string]func(c *diagnosed, topic string){
		"transactions": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			producer := c.transact(topic)
			c.checkTransactionalLags(topic)
			c.Must(producer.BeginTransaction())
			c.produce(producer, topic, 7, 5*time.Hour)
			c.awaitLag(topic, "0 records, 0h, 7 blocked, 0 expired")
			c.Must(producer.EndTransaction(c.t.Context(), kgo.TryCommit))
			c.awaitLag(topic, "7 records, 5h, 0 blocked, 0 expired")
		},
		"commits-behind-plain-records": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			plain := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
			c.Must(plain.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, 100_000)}).FirstErr())
			producer := c.NewClient(kgo.TransactionalID(topic))
			for range 3 {
				c.Must(producer.BeginTransaction())
				c.produce(producer, topic, 2, 0)
				c.Must(producer.EndTransaction(c.t.Context(), kgo.TryCommit))
			}
			c.lagAt(topic, 0, "7 records, 0h, 0 blocked, 0 expired")
		},
		"retention": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			c.produce(c.Client, topic, 100, 9*time.Hour)
			c.produce(c.Client, topic, 100, 2*time.Hour)
			c.lagAt(topic, 10, "190 records, 9h, 0 blocked, 0 expired")
			c.DeleteRecords(topic, 150)
			c.awaitLag(topic, "50 records, 2h, 0 blocked, 140 expired")
			c.lagAt(topic, 1<<63-1, "0 records, 0h, 0 blocked, 0 expired")
		},
		"compaction": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1, "cleanup.policy=compact", "segment.ms=7200000", "min.cleanable.dirty.ratio=0.01")
			c.produce(c.Client, topic, 50, 5*time.Hour)
			c.produce(c.Client, topic, 50, 4*time.Hour)
			c.lagAt(topic, 0, "100 records, 5h, 0 blocked, 0 expired")
			c.produce(c.Client, topic, 1, 0) // rolls the segment
			c.awaitLag(topic, "2 records, 4h, 0 blocked, 0 expired")
		},
		"tiered": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1, "remote.storage.enable=true", "local.retention.ms=500")
			c.transact(topic)
			c.AwaitLocalStart(topic, 18)
			c.checkTransactionalLags(topic)
		},
		"queue": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			c.produce(c.Client, topic, 10, 2*time.Hour)
			c.startQueueAt(topic, 4)
			c.awaitLag(topic, "6 records, 2h, 0 blocked, 0 expired")
			_, err := c.AdminClient.CreatePartitions(c.t.Context(), 1, topic)
			c.Must(err)
			c.produceTo(topic, 1, 5)
			c.await(`^200 [^[]*"records":11,`, c.page(all.Admin, "/api/v1/groups/queue/lag"))
		},
		"queue-with-transactions": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			producer := c.transact(topic)
			c.Must(producer.BeginTransaction())
			c.produce(producer, topic, 7, 5*time.Hour)
			c.startQueueAt(topic, 12)
			c.awaitLag(topic, "11 records, 0h, 0 blocked, 0 expired")
			c.startQueueAt(topic, 18)
			c.awaitLag(topic, "7 records, 5h, 0 blocked, 0 expired")
			_, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: topic,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.isolation.level", Value: new("read_committed")}},
			}}}).RequestWith(c.t.Context(), c.Client)
			c.Must(err)
			c.awaitLag(topic, "0 records, 0h, 7 blocked, 0 expired")
		},
		"partition-without-a-commit": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 2, 1)
			c.CreateTopic("never-read", 1, 1)
			c.Commit(topic, topic, 0)
			c.produceTo(topic, 1, 5)
			c.produceTo("never-read", 0, 3)
			route := "/api/v1/groups/" + topic + "/lag?topic=" + topic
			c.await(`^200 [^[]*"records":5,.*"partition":1,"committed":-1,`, c.page(all.Admin, route+"&partitions=true"))
			c.await(`^200 [^[]*"records":8,`, c.page(all.Admin, route+"&topic=never-read"))
			c.await(`^200 [^[]*"records":3,`, c.page(all.Admin, "/api/v1/groups/"+topic+"/lag?topic=never-read"))
			c.awaitLag(topic, "0 records, 0h, 0 blocked, 0 expired") // as in Kafka's tools
			c.Commit(topic, "never-read", 100)
			c.await(`^200 [^[]*"records":1,`, c.page(all.Admin, "/api/v1/groups/"+topic+"/lag?topic=never-read"))
		},
		"http": func(c *diagnosed, topic string) {
			c.CreateTopic(topic, 1, 1)
			c.produce(c.Client, topic, 10, time.Hour)
			c.Commit("team/a b", topic, 3)
			c.await(`^200 \{"group":"team/a b",[^[]*"records":7,"seconds":3\d\d\d`, c.page(all.Admin, "/api/v1/groups/team%2Fa%20b/lag?topic=http"))
			c.await(`^404 `, c.page(all.Admin, "/api/v1/groups/team%2Fa%20b/lag?topic=other"))
			c.await(`^404 `, c.page(all.Admin, "/api/v1/groups/nobody/lag"))
			c.await(`group_lag_records\{group="team/a b",topic="http"\} 7\n.*group_lag_seconds\{group="team/a b",topic="http"\} 3`, c.page(all.Admin, "/metrics"))
			c.await(`BytesInPerSecond:[1-9]`, reported(c, report.Throughput, report.ThroughputQuery{Topics: []string{topic}}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			test(connect(t, all.Bootstrap), name)
		})
	}
}

func TestReportsAcrossProcessesThatFail(t *testing.T) {
	slots.Parallel(t)
	c := startProcesses(t, testkit.PlaygroundOptions{Gateways: 2, Coordinators: 2}, "group.lag.metrics.max.series=1")
	for i, address := range c.bootstrap {
		client := c.NewClient(kgo.SeedBrokers(address), kgo.ClientID("probe"), kgo.SoftwareNameAndVersion("shop", "1.2"))
		for range 1 + 5*i {
			_, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest())
			c.Must(err)
		}
	}
	probes := report.ClientsQuery{ClientID: "probe"}
	c.await(`SoftwareName:shop SoftwareVersion:1.2\} Connections:2 .*Missing:\[\]`, reported(c, report.Clients, probes))
	c.await(`Omitted:1 .*Missing:\[\]`, reported(c, report.Connections, report.ClientsQuery{ClientID: "probe", Query: report.Query{Limit: 1}}))

	c.CreateTopic("orders", 1, 1)
	c.produce(c.Client, "orders", 10, time.Hour)
	for i, group := range []string{"a", "b", "c", "d"} {
		c.Commit(group, "orders", int64(10-i))
	}
	c.await(`Group:d .*Group:a .*Missing:\[\]`, reported(c, report.Lag, report.LagQuery{Topics: []string{"orders"}}))

	c.Stop("coordinator-1") // the relay
	c.await(`Connections:2 .*Missing:\[\]`, reported(c, report.Clients, probes))
	c.await(`group_lag_omitted_series 3\n.*group_lag_records\{group="[bcd]"`, c.metrics("coordinator-2"))

	c.Kill("controller-1") // so that the others stay registered
	c.Kill("gateway-2")
	c.await(`Connections:1 .*Missing:\[gateway \S+/\d+ is unreachable\]`, func() string {
		result, err := report.Clients.Get(t.Context(), c.Client.SeedBrokers()[0], probes)
		return fmt.Sprintf("%+v %v", result, err)
	})
	c.Kill("storage-1")
	c.await(`^503 `, c.page(c.Process("gateway-1").Addresses["admin"], "/api/v1/groups/d/lag"))
	c.Kill("gateway-1")
	c.Kill("coordinator-2")
}
