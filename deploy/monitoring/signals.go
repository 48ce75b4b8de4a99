package main

// sections is the table from which the dashboard's panels and the alerting rules are generated. A critical alert must stay silent through a
// rolling restart, and every alert needs a case in rules_test.go.
func sections() []section {
	return []section{
		{"Availability", availability()},
		{"Clients", clients()},
		{"Load", load()},
		{"Groups and transactions", groups()},
		{"Replication", replication()},
		{"Balancing", balancing()},
		{"Disks", disks()},
		{"Tiered storage", tiering()},
		{"Check of the object store", objects()},
		{"Zones", zones()},
		{"Mirroring", mirroring()},
		{"Processes", processes()},
	}
}

func availability() []signal {
	return []signal{
		{title: "Processes that answer", unit: "short",
			query: "sum by (CLUSTER) (up) and on (CLUSTER) last_over_time(chancery_build_info[1d])",
			alerts: []alert{{
				name: "Down", severity: critical, pending: "2m", when: "== 0",
				summary:  "No process of the cluster can be scraped.",
				action:   "Check whether the processes run, and whether Prometheus can reach their admin ports.",
				runbooks: []string{"production/operations.md#health", "runbooks/restore-cluster.md"},
			}}},
		{title: "Processes that do not answer", unit: "short", legend: "instance",
			query: "(1 - up) and on (CLUSTER) chancery_build_info",
			alerts: []alert{{
				name: "ProcessDown", severity: warning, pending: "10m", when: "== 1",
				summary:  "{instance} cannot be scraped.",
				action:   "Read the end of its log, which says why it exited, and start it again.",
				runbooks: []string{"production/operations.md#health", "runbooks/node-gone.md"},
			}}},
		{title: "Offline partitions", unit: "short",
			query: "max by (CLUSTER) (chancery_controller_offline_partitions_count and chancery_controller_active_controller_count == 1)",
			alerts: []alert{{
				name: "PartitionsOffline", severity: critical, pending: "1m", when: "> 0",
				summary:  "Partitions have no leader, and can be neither read nor written.",
				action:   "`chancery diagnose` names the partitions and the nodes that they wait for. Bring one of those back.",
				runbooks: []string{"runbooks/node-gone.md"},
			}}},
		{title: "Partitions below min.insync.replicas", unit: "short",
			query: "sum by (CLUSTER) (chancery_storage_under_min_isr_partitions)",
			alerts: []alert{{
				name: "WritesRefused", severity: critical, pending: "1m", when: "> 0",
				summary:  "Partitions have too few in-sync replicas, and refuse writes with acks=all.",
				action:   "`chancery diagnose` names the missing replicas and the reason.",
				runbooks: []string{"runbooks/lagging-replica.md", "runbooks/node-gone.md"},
			}}},
		{title: "Active controllers", unit: "short",
			query: "sum by (CLUSTER) (chancery_controller_active_controller_count) or 0 * group by (CLUSTER) (chancery_build_info)",
			alerts: []alert{{
				name: "NoActiveController", severity: critical, pending: "1m", when: "!= 1",
				summary:  "There is not exactly one active controller, so failed leaders are not replaced.",
				action:   "`/readyz` of each controller says what it waits for. Bring back a majority of the voters.",
				runbooks: []string{"runbooks/lost-quorum.md", "runbooks/metadata-backup.md"},
			}}},
		{title: "Missing voters", unit: "short",
			query: "max by (CLUSTER) (chancery_controller_voter_count) - count by (CLUSTER) (chancery_controller_current_leader >= 0)",
			alerts: []alert{{
				name: "QuorumDegraded", severity: warning, pending: "10m", when: "> 0",
				summary:  "A controller is missing from the quorum.",
				action:   "`chancery nodes quorum` shows which. Restart or replace it before another one fails.",
				runbooks: []string{"runbooks/controller-disk-lost.md"},
			}}},
		{title: "Silence of voters", unit: "s", legend: "voter",
			query: "max by (CLUSTER, voter) (chancery_controller_voter_silence_seconds)",
			alerts: []alert{{
				name: "VoterSilent", severity: warning, pending: "10m", when: "> 10",
				summary:  "The active controller does not hear from voter {voter}, which is down or cut off.",
				action:   "If it runs, its `/readyz` says whom it cannot reach. Repair the link before another controller fails.",
				runbooks: []string{"runbooks/controller-disk-lost.md"},
			}}},
		{title: "Contact with the quorum", unit: "short", legend: "instance",
			query: "chancery_controller_quorum_contact",
			alerts: []alert{{
				name: "ControllerCutOff", severity: warning, pending: "10m", when: "== 0",
				summary:  "The controller {instance} runs, but is not up to date with the quorum or the external etcd.",
				action:   "Its `/readyz` says whom it cannot reach. If it reaches everybody, check its disk.",
				runbooks: []string{"runbooks/controller-disk-lost.md"},
			}}},
		{title: "Registered instances", unit: "short", legend: "role",
			query: "max by (CLUSTER, role) (chancery_controller_registered_instance_count)",
			alerts: []alert{{
				name: "ServiceMissing", severity: critical, pending: "2m", when: "== 0",
				summary:  "No {role} is registered: clients need a gateway, groups and transactions a coordinator, and links a mirroring instance.",
				action:   "Start an instance. If one runs, its `/readyz` says what it waits for.",
				runbooks: []string{"production/operations.md#health"},
			}}},
		{title: "Network failures", unit: "short", legend: "from to",
			query: "max by (CLUSTER, from, to) (chancery_link_down)",
			alerts: []alert{{
				name: "LinkDown", severity: warning, pending: "2m", when: "> 0",
				summary:  "{from} cannot reach {to}.",
				action:   "`chancery nodes reachability` shows all network failures. Check the network between the two.",
				runbooks: []string{"runbooks/broken-link.md"},
			}}},
		{title: "Fenced storage nodes", unit: "short",
			query: "max by (CLUSTER) (chancery_controller_fenced_broker_count and chancery_controller_active_controller_count == 1)",
			alerts: []alert{{
				name: "NodeFenced", severity: warning, pending: "10m", when: "> 0",
				summary:  "A storage node is fenced.",
				action:   "`chancery nodes list` shows which. Start it, or move its replicas away and unregister it.",
				runbooks: []string{"runbooks/node-gone.md"},
			}}},
		{title: "Unclean elections in 10 minutes", unit: "short",
			query: "sum by (CLUSTER) (increase(chancery_controller_unclean_leader_elections_total[10m]))",
			alerts: []alert{{
				name: "UncleanElection", severity: critical, pending: "0m", when: "> 0",
				summary:  "A replica outside the ISR became leader, so acknowledged records may be lost.",
				action:   "`chancery diagnose` names the partitions that lost committed records. The active controller's log lists the elections.",
				runbooks: []string{"runbooks/lost-records.md", "runbooks/node-gone.md"},
			}}},
	}
}

func clients() []signal {
	return []signal{
		{title: "Produced", unit: "Bps", legend: "instance",
			query: "sum by (instance) (rate(chancery_storage_bytes_in_total[5m]))"},
		{title: "Consumed", unit: "Bps", legend: "instance",
			query: "sum by (instance) (rate(chancery_storage_bytes_out_total[5m]) or " +
				`label_replace(rate(chancery_gateway_cold_read_bytes_total[5m]), "from", "tiering", "", ""))`},
		{title: "Requests", unit: "reqps", legend: "api",
			query: "sum by (api) (rate(chancery_gateway_requests_total[5m]))"},
		{title: "Refused appends", unit: "percentunit",
			query: "sum by (CLUSTER) (rate(chancery_storage_failed_produce_partitions_total[2m])) / " +
				"sum by (CLUSTER) (rate(chancery_storage_produce_partitions_total[2m]))",
			alerts: []alert{{
				name: "ProduceErrors", severity: critical, pending: "5m", when: "> 0.01",
				summary:  "Storage nodes refuse more than 1% of the appends.",
				action:   "Run `chancery diagnose`. If the cluster is healthy, look for a producer whose batches are invalid or too large.",
				runbooks: []string{"runbooks/lagging-replica.md", "runbooks/disk-full.md"},
			}}},
		{title: "Produce latency, p99", unit: "s",
			query: `histogram_quantile(0.99, sum by (CLUSTER, le) (rate(chancery_gateway_request_seconds_bucket{api="Produce"}[5m])))`,
			alerts: []alert{{
				name: "ProduceSlow", severity: warning, pending: "15m", when: "> 0.25",
				summary:  "More than 1% of the produce requests take longer than 250 ms.",
				action:   "A trace shows the stage that takes the time. `chancery nodes slow-replicas` and `chancery topics hot` name the usual causes.",
				runbooks: []string{"runbooks/hot-partition.md", "runbooks/lagging-replica.md", "runbooks/overload.md"},
			}}},
		{title: "Produce queue time, p99", unit: "s", legend: "instance",
			query: `histogram_quantile(0.99, sum by (CLUSTER, instance, le) (rate(chancery_gateway_request_queue_seconds_bucket{api="Produce"}[5m])))`,
			alerts: []alert{{
				name: "GatewaySaturated", severity: warning, pending: "10m", when: "> 0.05",
				summary:  "Produce requests queue at gateway {instance}.",
				action:   "Add gateways if `chancery gateways list` shows this one short of CPU. `chancery clients list` shows the heaviest clients.",
				runbooks: []string{"production/deploy.md#scale-gateways"},
			}}},
		{title: "Connections", unit: "short", legend: "instance",
			query: "sum by (instance) (chancery_gateway_connections)"},
		{title: "Throttled connections", unit: "short", legend: "instance",
			query: "sum by (instance) (chancery_gateway_throttled_connections)"},
		{title: "Use of tenants' limits", unit: "percentunit", legend: "tenant limit",
			query: `sum by (CLUSTER, tenant, limit) (chancery_tenant_usage{limit=~"max.*"}) / max by (CLUSTER, tenant, limit) (chancery_tenant_limit) > 0.5`,
			alerts: []alert{{
				name: "TenantNearLimit", severity: warning, pending: "5m", when: ">= 0.8",
				summary:  "Tenant {tenant} uses 80% or more of its {limit}.",
				action:   "`chancery tenants usage` shows its limits. Have it delete what it does not need, or raise the limit.",
				runbooks: []string{"runbooks/tenant-limit.md"},
			}}},
		{title: "Heaviest clients", unit: "Bps", legend: "principal client_id",
			query: "topk(10, sum by (principal, client_id) (chancery_gateway_top_client_bytes_per_second))"},
	}
}

func groups() []signal {
	return []signal{
		{title: "Lag in time", unit: "s", legend: "group topic",
			query: "max by (CLUSTER, group, topic) (chancery_coordinator_group_lag_seconds)",
			alerts: []alert{{
				name: "GroupFallingBehind", severity: warning, pending: "10m", when: "> 900" +
					" > max by (CLUSTER, group, topic) (chancery_coordinator_group_lag_seconds offset 5m)",
				summary:  "Group {group} is more than 15 minutes behind on {topic}, and not catching up.",
				action:   "`chancery diagnose --group GROUP` says why. Delete the group if it is no longer used.",
				runbooks: []string{"runbooks/stuck-group.md"},
			}}},
		{title: "Lag in records", unit: "short", legend: "group topic",
			query: "topk(20, max by (group, topic) (chancery_coordinator_group_lag_records))"},
		{title: "Loading coordinator shards", unit: "short", legend: "instance",
			query: `sum by (CLUSTER, instance) (chancery_coordinator_shards{state="loading"})`,
			alerts: []alert{{
				name: "GroupsNotServed", severity: critical, pending: "2m", when: "> 0",
				summary:  "Coordinator {instance} has not loaded its shards, so their groups and transactions stand still.",
				action:   "`chancery diagnose` shows whether partitions of the internal topics are offline or short of replicas.",
				runbooks: []string{"runbooks/stuck-group.md"},
			}}},
		{title: "Open transactions past their time limit", unit: "s", legend: "topic partition producer_id",
			query: "max by (CLUSTER, topic, partition, producer_id) (chancery_storage_late_transaction_age_seconds)",
			alerts: []alert{{
				name: "TransactionHanging", severity: warning, pending: "5m", when: "> 0",
				summary:  "A transaction of producer {producer_id} blocks read_committed consumers of {topic}-{partition}.",
				action:   "Confirm it with `chancery transactions find-hanging`, and abort it.",
				runbooks: []string{"runbooks/hanging-transaction.md"},
			}}},
	}
}

func replication() []signal {
	return []signal{
		{title: "Under-replicated partitions", unit: "short",
			query: "sum by (CLUSTER) (chancery_storage_under_replicated_partitions)",
			alerts: []alert{{
				name: "UnderReplicated", severity: warning, pending: "15m", when: "> 0",
				summary:  "Replicas are out of sync.",
				action:   "`chancery diagnose` names them, and says whether they are catching up.",
				runbooks: []string{"runbooks/lagging-replica.md"},
			}}},
		{title: "Share of its leaders that find a node slow", unit: "percentunit", legend: "follower",
			query: "avg by (CLUSTER, follower) (chancery_storage_follower_slow)",
			alerts: []alert{{
				name: "NodeSlow", severity: warning, pending: "5m", when: "> 0.5",
				summary:  "Writes wait for node {follower}, which is much slower than the others.",
				action:   "`chancery diagnose` shows how long. Stop or drain the node; more nodes will not help.",
				runbooks: []string{"runbooks/slow-node.md"},
			}}},
		{title: "ISR shrinks in 10 minutes", unit: "short", legend: "instance",
			query: "sum by (CLUSTER, instance) (increase(chancery_storage_isr_shrinks_total[10m]))",
			alerts: []alert{{
				name: "ISRFlapping", severity: warning, pending: "30m", when: "> 0",
				summary:  "Followers keep dropping out of the partitions that {instance} leads.",
				action:   "`chancery nodes slow-replicas` names the follower. Check its disk and network.",
				runbooks: []string{"runbooks/lagging-replica.md"},
			}}},
		{title: "Replicas truncated by a leader in 10 minutes", unit: "short", legend: "instance",
			query: truncations("leader"),
			alerts: []alert{{
				name: "RecordsLost", severity: critical, pending: "0m", when: "> 0",
				summary:  "{instance} has dropped committed records, because a new leader lacks them.",
				action:   "`chancery diagnose` names the partitions and offsets. Tell the owners of the topics.",
				runbooks: []string{"runbooks/lost-records.md"},
			}}},
		{title: "Replicas truncated by a disk in 10 minutes", unit: "short", legend: "instance",
			query: truncations("disk"),
			alerts: []alert{{
				name: "DiskLostRecords", severity: warning, pending: "0m", when: "> 0",
				summary:  "Committed records were missing from the disk of {instance} when it started.",
				action:   "`chancery diagnose` names the partitions and offsets. Check that other replicas had them.",
				runbooks: []string{"runbooks/lost-records.md"},
			}}},
		{title: "Leaders", unit: "short", legend: "instance",
			query: "chancery_storage_leaders"},
	}
}

// truncations returns the query for the truncations of the last 10 minutes. Most truncations happen when a node starts, before its first
// scrape, and increase() misses a counter that is born above 0. So a series that did not exist 10 minutes ago counts with its whole value.
func truncations(cause string) string {
	counter := `chancery_storage_truncations_below_high_watermark_total{cause="` + cause + `"}`
	return "sum by (CLUSTER, instance) ((" + counter + " unless " + counter + " offset 10m) or increase(" + counter + "[10m]))"
}

func disks() []signal {
	return []signal{
		{title: "Free space", unit: "percentunit", legend: "instance log_directory",
			query: "chancery_storage_log_dir_free_bytes / chancery_storage_log_dir_total_bytes",
			alerts: []alert{{
				name: "DiskLow", severity: warning, pending: "10m", when: "< 0.15",
				summary:  "{log_directory} on {instance} has less than 15% free.",
				action:   "Grow the disk, shorten retention, or move replicas away.",
				runbooks: []string{"runbooks/disk-full.md"},
			}, {
				name: "DiskFilling", severity: warning, pending: "1h", when: "< 0.4" +
					" and predict_linear(chancery_storage_log_dir_free_bytes[6h], 3 * 86400) < 0",
				summary:  "{log_directory} on {instance} will be full within three days.",
				action:   "`chancery topics hot` shows what grows. Check that its retention fits the disk.",
				runbooks: []string{"runbooks/disk-full.md"},
			}, {
				name: "DiskAlmostFull", severity: critical, pending: "2m", when: "< 0.07",
				summary:  "{log_directory} on {instance} has less than 7% free.",
				action:   "Free space now: writes stop at `log.dir.min.free.bytes`.",
				runbooks: []string{"runbooks/disk-full.md"},
			}}},
		{title: "Full log directories", unit: "short", legend: "instance log_directory",
			query: "chancery_storage_log_dir_full",
			alerts: []alert{{
				name: "DiskFull", severity: critical, pending: "1m", when: "== 1",
				summary:  "{log_directory} on {instance} is full, and its partitions refuse writes.",
				action:   "Free space. Writes resume without a restart.",
				runbooks: []string{"runbooks/disk-full.md"},
			}}},
		{title: "Log directories that hang", unit: "short", legend: "instance log_directory",
			query: "max_over_time(chancery_storage_log_dir_hung[5m])",
			alerts: []alert{{
				name: "DiskHangs", severity: critical, pending: "0m", when: "== 1",
				summary:  "{log_directory} on {instance} does not answer, or did not in the last 5 minutes.",
				action:   "`chancery diagnose` says whether other replicas have taken over. Check the device and the kernel's log.",
				runbooks: []string{"runbooks/disk-hangs.md"},
			}}},
		{title: "Damaged ranges without a copy", unit: "short", legend: "instance log_directory",
			query: `chancery_storage_damaged_ranges{state="no_copy"}`,
			alerts: []alert{{
				name: "DamageWithoutCopy", severity: critical, pending: "1m", when: "> 0",
				summary:  "Records in {log_directory} on {instance} are damaged, and no intact copy was found.",
				action:   "`chancery diagnose` names the offsets. Bring back a replica that has them, or discard them.",
				runbooks: []string{"runbooks/damaged-records.md"},
			}}},
		{title: "Segments repaired in an hour, or being repaired", unit: "short", legend: "instance log_directory",
			query: `sum by (CLUSTER, instance, log_directory) (increase(chancery_storage_repaired_segments_total{damage="records"}[1h])` +
				` or chancery_storage_damaged_ranges{state="repairing"})`,
			alerts: []alert{{
				name: "DiskDamagesRecords", severity: warning, pending: "0m", when: "> 0",
				summary:  "A segment in {log_directory} on {instance} was found damaged.",
				action:   "`chancery diagnose` says whether the repair is over. Check the disk, and replace it if that happens again.",
				runbooks: []string{"runbooks/damaged-records.md"},
			}}},
		{title: "Free space of controllers", unit: "percentunit", legend: "instance",
			query: "chancery_controller_metadata_dir_free_bytes / chancery_controller_metadata_dir_total_bytes",
			alerts: []alert{{
				name: "ControllerDiskLow", severity: warning, pending: "10m", when: "< 0.15",
				summary:  "The metadata directory of {instance} has less than 15% free.",
				action:   "Grow the disk, or remove what else is on it.",
				runbooks: []string{"runbooks/disk-full.md"},
			}}},
		{title: "Offline replicas", unit: "short", legend: "instance",
			query: "chancery_storage_offline_replicas",
			alerts: []alert{{
				name: "LogDirectoryFailed", severity: critical, pending: "1m", when: "> 0",
				summary:  "A log directory of {instance} has failed.",
				action:   "`chancery nodes log-dirs` shows which. Replace the disk and restart the node.",
				runbooks: []string{"production/operations.md#several-disks"},
			}}},
		{title: "Logs that cannot be compacted", unit: "short", legend: "instance",
			query: "sum by (CLUSTER, instance) (chancery_storage_log_cleaner_uncleanable_partitions_count)",
			alerts: []alert{{
				name: "CompactionStuck", severity: warning, pending: "10m", when: "> 0",
				summary:  "Compacted logs on {instance} cannot be cleaned, and keep growing.",
				action:   "The node's log names the partition and the error.",
				runbooks: []string{"production/operations.md#compaction"},
			}}},
	}
}

func tiering() []signal {
	return []signal{
		{title: "Not yet copied", unit: "bytes",
			query: "sum by (CLUSTER) (remote_copy_lag_bytes)",
			alerts: []alert{{
				name: "TieringBehind", severity: critical, pending: "30m", when: "> 0.5 * " +
					"min by (CLUSTER) (sum by (CLUSTER, instance) (chancery_storage_log_dir_free_bytes))",
				summary:  "Segments that wait for the object store exceed half of the free space of the fullest node.",
				action:   "`chancery diagnose` says why they are not copied. Until they are, they cannot leave the disks.",
				runbooks: []string{"runbooks/store-away.md"},
			}}},
		{title: "Object store unavailable", unit: "short",
			query: "max by (CLUSTER) (chancery_objectstore_unavailable)",
			alerts: []alert{{
				name: "ObjectStoreUnavailable", severity: warning, pending: "15m", when: "> 0",
				summary:  "The object store is unreachable, refuses the credentials or lacks the bucket.",
				action:   "The log of a tiering instance has the store's error.",
				runbooks: []string{"runbooks/store-away.md"},
			}}},
		{title: "Object store ignores encryption", unit: "short",
			query: "max by (CLUSTER) (chancery_objectstore_unencrypted)",
			alerts: []alert{{
				name: "ObjectStoreUnencrypted", severity: warning, pending: "15m", when: "> 0",
				summary:  "The object store ignores rsm.config.sse, so no records are uploaded.",
				action:   "Remove that line, or make the store encrypt.",
				runbooks: []string{"runbooks/store-away.md"},
			}}},
		{title: "Age of the newest atomic recovery point", unit: "s",
			query: "min by (CLUSTER) (chancery_recovery_atomic_point_age_seconds)",
			alerts: []alert{{
				name: "RecoveryPointOld", severity: warning, pending: "5m", when: "> 3 * max by (CLUSTER) (chancery_recovery_point_interval_seconds)",
				summary:  "No atomic recovery point has been written for three intervals, so a restore would lose more than it should.",
				action:   "`chancery recovery status` says why.",
				runbooks: []string{"runbooks/recovery-point-old.md"},
			}}},
		{title: "Restore blocked", unit: "short",
			query: "max by (CLUSTER) (chancery_recovery_restore_blocked)",
			alerts: []alert{{
				name: "RestoreBlocked", severity: warning, pending: "15m", when: "> 0",
				summary:  "An object that a restore of the newest recovery point needs is missing, damaged or unreadable.",
				action:   "`chancery diagnose` names it.",
				runbooks: []string{"runbooks/restore-blocked.md"},
			}}},
		{title: "Deletions blocked", unit: "short",
			query: "max by (CLUSTER, objects) (chancery_tiering_deletions_blocked)",
			alerts: []alert{{
				name: "DeletionsBlocked", severity: warning, pending: "30m", when: "> 0",
				summary:  "Expired or purged records cannot be deleted from the object store.",
				action:   "`chancery diagnose` says why.",
				runbooks: []string{"runbooks/deletions-blocked.md"},
			}}},
		{title: "Relay suspended", unit: "short",
			query: "max by (CLUSTER) (chancery_tiering_relay_suspended)",
			alerts: []alert{{
				name: "RelaySuspended", severity: warning, pending: "15m", when: "> 0",
				summary:  "Records of relayed topics cross zones directly, and are billed, because the object store fails or is slow.",
				action:   "The log of a tiering instance has the error. No record is at risk.",
				runbooks: []string{"production/relay.md#when-something-fails"},
			}}},
		{title: "Produced to relayed topics", unit: "Bps", legend: "outcome",
			query: "sum by (outcome) (rate(chancery_gateway_relay_bytes_total[5m]))"},
		{title: "Read from the remote tier", unit: "Bps", legend: "instance",
			query: "sum by (instance) (rate(chancery_gateway_cold_read_bytes_total[5m]))"},
	}
}

func zones() []signal {
	return []signal{
		{title: "Between zones, by purpose", unit: "Bps", legend: "purpose",
			query: "sum by (CLUSTER, purpose) (rate(chancery_cross_zone_bytes_total[5m]))"},
		{title: "Between zones, by zone", unit: "Bps", legend: "zone",
			query: "sum by (CLUSTER, zone) (rate(chancery_cross_zone_bytes_total[5m]))"},
		{title: "Between zones, the ten heaviest topics", unit: "Bps", legend: "topic",
			query: "topk(10, sum by (CLUSTER, topic) (rate(chancery_cross_zone_topic_bytes_total[5m])))"},
		{title: "Between zones, the ten heaviest tenants", unit: "Bps", legend: "tenant",
			query: "topk(10, sum by (CLUSTER, tenant) (rate(chancery_cross_zone_tenant_bytes_total[5m])))"},
	}
}

func processes() []signal {
	return []signal{
		{title: "CPU cores", unit: "short", legend: "instance",
			query: "rate(process_cpu_seconds_total[5m])"},
		{title: "Resident memory", unit: "bytes", legend: "instance",
			query: "process_resident_memory_bytes"},
		{title: "Versions", unit: "short", legend: "role version",
			query: "count by (role, version) (chancery_build_info)"},
		{title: "Settings that differ", unit: "short", legend: "key process value other other_value",
			query: "max by (CLUSTER, key, process, value, other, other_value) (chancery_controller_setting_disagreement)",
			alerts: []alert{{
				name: "SettingsDiffer", severity: warning, pending: "15m", when: "> 0",
				summary:  "For {key}, {process} has '{value}', but {other} has '{other_value}'.",
				action:   "`chancery diagnose` says which files to change.",
				runbooks: []string{"runbooks/settings-differ.md"},
			}}},
		{title: "Clocks that are off", unit: "s", legend: "instance",
			query: "max by (CLUSTER, instance) (abs(chancery_clock_offset_seconds))",
			alerts: []alert{{
				name: "ClockWrong", severity: warning, pending: "2m", when: "> 60",
				summary:  "The clock of {instance} is N seconds away from the cluster's time.",
				action:   "Correct that machine's clock; `chancery diagnose` shows both times.",
				runbooks: []string{"runbooks/clocks-differ.md"},
			}}},
		{title: "Processes that delete nothing by age", unit: "short",
			query: "sum by (CLUSTER) (chancery_clock_in_doubt)",
			alerts: []alert{{
				name: "TimeInDoubt", severity: warning, pending: "2m", when: "> 0",
				summary:  "The cluster's time has jumped ahead or is unconfirmed, so nothing is deleted by age.",
				action:   "Check the clocks now: after a jump, deletions resume within an hour.",
				runbooks: []string{"runbooks/clocks-differ.md"},
			}}},
		{title: "Unconfirmed restore of the metadata", unit: "short",
			query: "max by (CLUSTER) (chancery_controller_restore_unconfirmed)",
			alerts: []alert{{
				name: "RestoreUnconfirmed", severity: warning, pending: "15m", when: "> 0",
				summary:  "The metadata was restored from a backup, and no record expires until you confirm that.",
				action:   "Check the topics' retention with `chancery recovery confirm`, before the disks fill.",
				runbooks: []string{"runbooks/metadata-backup.md"},
			}}},
		{title: "Until a certificate expires", unit: "s", legend: "instance",
			query: "min by (CLUSTER, instance) (chancery_listener_certificate_expiry_timestamp_seconds" +
				" or chancery_cluster_certificate_expiry_timestamp_seconds) - time()",
			alerts: []alert{{
				name: "CertificateExpiring", severity: warning, pending: "10m", when: "< 14 * 86400",
				summary:  "A certificate of {instance} expires within 14 days.",
				action:   "Replace its file. No restart is needed.",
				runbooks: []string{"runbooks/certificates.md", "production/authentication.md#replacing-certificates"},
			}, {
				name: "CertificateAboutToExpire", severity: critical, pending: "10m", when: "< 2 * 86400",
				summary:  "A certificate of {instance} expires within two days.",
				action:   "Replace its file now. After that, new connections fail.",
				runbooks: []string{"runbooks/certificates.md", "production/authentication.md#replacing-certificates"},
			}}},
		{title: "Certificates that do not load", legend: "instance",
			query: "max by (CLUSTER, instance) (chancery_listener_certificate_reload_failed == 1 or chancery_cluster_certificate_reload_failed)",
			alerts: []alert{{
				name: "CertificateReloadFailing", severity: warning, pending: "10m", when: "> 0",
				summary:  "{instance} keeps its previous certificates because the new ones do not load.",
				action:   "Its `/readyz` names the file and the reason. Fix the file before the process restarts, because it would not start.",
				runbooks: []string{"runbooks/certificates.md", "production/authentication.md#replacing-certificates"},
			}}},
		{title: "Failed exports of telemetry", unit: "reqps", legend: "instance",
			query: "sum by (CLUSTER, instance) (rate(chancery_gateway_otlp_failures_total[10m]))",
			alerts: []alert{{
				name: "TelemetryExportFailing", severity: warning, pending: "30m", when: "> 0",
				summary:  "Gateway {instance} cannot deliver traces or client metrics.",
				action:   "Its log has the collector's error. Clients are not affected.",
				runbooks: []string{"production/monitoring.md#the-collector"},
			}}},
	}
}
