package main

import (
	"fmt"
	"strings"
)

// kafkaMetric is one of Apache Kafka's metrics, and how to get it from Chancery's.
type kafkaMetric struct {
	// bean is the domain, type and name of Kafka's MBean.
	bean string
	// query is PromQL. For a timer it is the selector of a histogram's buckets.
	query string
	note  string
}

// record returns the name that the JMX exporter gives the metric under the rules of Strimzi's example.
func (m kafkaMetric) record() string {
	return strings.ToLower(strings.NewReplacer(".", "_", " ", "_", "PerSec", "_total", "Percent", "_percent").Replace(m.bean))
}

func (m kafkaMetric) isTimer() bool { return strings.HasSuffix(m.bean, "TimeMs") }

// renamed gives a label its name in Kafka.
func renamed(query, from, to string) string {
	return fmt.Sprintf(`sum without (%s) (label_replace(%s, %q, "$1", %[1]q, "(.*)"))`, from, query, to)
}

func idleRatioOf(role string) string {
	return `chancery_cpu_idle_ratio and on (CLUSTER, instance) chancery_build_info{role=~"(all|` + role + `)"}`
}

func kafkaMetrics() []kafkaMetric {
	const (
		topics     = "kafka.server BrokerTopicMetrics "
		replicas   = "kafka.server ReplicaManager "
		requests   = "kafka.network RequestMetrics "
		controller = "kafka.controller KafkaController "
		noTopic    = "It has no label `topic`."
	)
	return []kafkaMetric{
		{topics + "BytesInPerSec", "chancery_topic_bytes_in_total", "There is no series without a topic; sum over the topics."},
		{topics + "BytesOutPerSec", "sum without (from) (chancery_topic_bytes_out_total)", "Gateways report the part that comes from the object store."},
		{topics + "MessagesInPerSec", "chancery_topic_messages_in_total", ""},
		{topics + "TotalProduceRequestsPerSec", "chancery_storage_produce_partitions_total", noTopic},
		{topics + "FailedProduceRequestsPerSec", "chancery_storage_failed_produce_partitions_total", noTopic},
		{topics + "TotalFetchRequestsPerSec", "sum without (from) (chancery_storage_fetch_requests_total)", noTopic + " It counts fetches, not their partitions."},
		{topics + "FailedFetchRequestsPerSec", "chancery_storage_failed_fetch_partitions_total", noTopic},
		{topics + "ReplicationBytesInPerSec", "chancery_storage_replication_bytes_in_total", ""},
		{topics + "ReplicationBytesOutPerSec", "chancery_storage_replication_bytes_out_total", ""},

		{requests + "RequestsPerSec", renamed("chancery_gateway_requests_total", "api", "request"), "Consumers' fetches are `Fetch`, not `FetchConsumer`."},
		{requests + "ErrorsPerSec", renamed("chancery_gateway_response_errors_total", "api", "request"), "`NONE` is not counted."},
		{requests + "TotalTimeMs", "chancery_gateway_request_seconds_bucket", "For followers' fetches, see `chancery_storage_follower_fetch_seconds`."},
		{requests + "RequestQueueTimeMs", "chancery_gateway_request_queue_seconds_bucket", ""},
		{requests + "LocalTimeMs", "chancery_gateway_request_service_seconds_bucket", "This is the gateway's work, without the leader's write."},
		{requests + "RemoteTimeMs", "chancery_gateway_request_wait_seconds_bucket", "`chancery_gateway_append_stage_seconds` splits it for Produce."},
		{requests + "ResponseSendTimeMs", "chancery_gateway_request_send_seconds_bucket", "It includes ResponseQueueTimeMs."},
		{"kafka.network SocketServer NetworkProcessorAvgIdlePercent", idleRatioOf("gateway"), "This is the gateways' CPU. If it is low, add gateways."},
		{"kafka.server KafkaRequestHandlerPool RequestHandlerAvgIdlePercent", idleRatioOf("storaged"),
			"This is the storage nodes' CPU. For their disks, see `chancery_storage_log_dir_busy_ratio`."},
		{"kafka.network RequestChannel RequestQueueSize", "chancery_storage_queued_appends", "It counts the batches that wait to be written."},
		{"kafka.server DelayedOperationPurgatory PurgatorySize", purgatory("Produce") + " or " + purgatory("Fetch"), "Most fetches wait in their gateway instead."},

		{replicas + "LeaderCount", "chancery_storage_leaders", ""},
		{replicas + "PartitionCount", "chancery_storage_partitions", ""},
		{replicas + "UnderReplicatedPartitions", "chancery_storage_under_replicated_partitions", ""},
		{replicas + "UnderMinIsrPartitionCount", "chancery_storage_under_min_isr_partitions", ""},
		{replicas + "AtMinIsrPartitionCount", "chancery_storage_at_min_isr_partitions", ""},
		{replicas + "OfflineReplicaCount", "chancery_storage_offline_replicas", ""},
		{replicas + "IsrShrinksPerSec", "chancery_storage_isr_shrinks_total", ""},
		{replicas + "IsrExpandsPerSec", "chancery_storage_isr_expands_total", ""},
		{"kafka.cluster Partition UnderMinIsr", "chancery_storage_under_min_isr_partitions", "It is the sum over a node's partitions."},
		{"kafka.cluster Partition AtMinIsr", "chancery_storage_at_min_isr_partitions", "It is the sum over a node's partitions."},
		{"kafka.log Log Size", "chancery_storage_log_size_bytes", ""},

		{controller + "ActiveControllerCount", "chancery_controller_active_controller_count", ""},
		{controller + "ActiveBrokerCount", "chancery_controller_active_broker_count", ""},
		{controller + "FencedBrokerCount", "chancery_controller_fenced_broker_count", ""},
		{controller + "OfflinePartitionsCount", "chancery_controller_offline_partitions_count", ""},
		{controller + "GlobalTopicCount", "chancery_controller_global_topic_count", ""},
		{controller + "GlobalPartitionCount", "chancery_controller_global_partition_count", ""},
		{controller + "PreferredReplicaImbalanceCount", "chancery_controller_preferred_replica_imbalance_count", ""},
		{"kafka.controller ControllerStats UncleanLeaderElectionsPerSec", "chancery_controller_unclean_leader_elections_total", ""},
	}
}

func purgatory(operation string) string {
	return fmt.Sprintf(`sum without (operation) (label_replace(chancery_storage_purgatory_size{operation=%q}, "delayedOperation", %q, "", ""))`,
		strings.ToLower(operation), operation)
}

// recordingRules returns a Prometheus rule file.
func recordingRules() string {
	const rule = "      - record: %s\n        expr: %q\n"
	var b strings.Builder
	b.WriteString("# Generated from deploy/monitoring by make docs.\ngroups:\n  - name: chancery-kafka-names\n    rules:\n")
	for _, m := range kafkaMetrics() {
		if !m.isTimer() {
			fmt.Fprintf(&b, rule, m.record(), expand(m.query))
			continue
		}
		for _, quantile := range []string{"0.50", "0.95", "0.99"} {
			// The comparison drops the NaN of an API without recent requests.
			query := fmt.Sprintf("1000 * histogram_quantile(%s, rate(%s[5m])) >= 0", quantile, m.query)
			fmt.Fprintf(&b, rule, m.record(), renamed(query, "api", "request"))
			fmt.Fprintf(&b, "        labels:\n          quantile: %q\n", quantile)
		}
	}
	return b.String()
}

const kafkaPageHead = `# Kafka's metrics in Chancery

<!-- generated from deploy/monitoring by make docs -->

This table leads from Apache Kafka's MBeans to [Chancery's metrics](metrics.md). The optional
[recording rules](../production/monitoring.md#kafkas-names) store each one under the name that the JMX exporter gives it with the rules of
Strimzi's example. Times have the quantiles 0.50, 0.95 and 0.99 over five minutes, estimated from histograms. The JVM's metrics have no counterpart.

| Kafka's MBean | Chancery's metric | recorded as | difference |
|---|---|---|---|
`

const kafkaPageTail = "\nThese have no recording rule:\n\n| what | Chancery's metric |\n|---|---|\n" +
	"| rebalances of groups | `chancery_coordinator_rebalances_total` |\n" +
	"| lag of groups | `chancery_coordinator_group_lag_records` |\n" +
	"| open connections | `chancery_gateway_connections` |\n" +
	"| throttle time | `chancery_gateway_quota_throttled_seconds_total` |\n" +
	"| responses that wait to be sent | `chancery_gateway_response_memory_bytes` |\n"

// kafkaPage returns the table from Kafka's names to Chancery's.
func kafkaPage() string {
	var b strings.Builder
	b.WriteString(kafkaPageHead)
	for _, m := range kafkaMetrics() {
		bean := strings.Fields(m.bean)
		ours := strings.TrimSuffix(selector.FindStringSubmatch(m.query)[1], "_bucket")
		fmt.Fprintf(&b, "| %s:type=%s, name=%s | `%s` | `%s` | %s |\n", bean[0], bean[1], bean[2], ours, m.record(), m.note)
	}
	return b.String() + kafkaPageTail
}
