# Generated from deploy/monitoring by make docs.
groups:
  - name: chancery-availability
    rules:
      - alert: ChanceryDown
        expr: "(sum by (namespace, job) (up) and on (namespace, job) last_over_time(chancery_build_info[1d])) == 0"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No process of the cluster can be scraped."
          description: "Check whether the processes run, and whether Prometheus can reach their admin ports."
          runbook: "docs/production/operations.md#health"
      - alert: ChanceryProcessDown
        expr: "((1 - up) and on (namespace, job) chancery_build_info) == 1"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: "Read the end of its log, which says why it exited, and start it again."
          runbook: "docs/production/operations.md#health"
      - alert: ChanceryPartitionsOffline
        expr: "(max by (namespace, job) (chancery_controller_offline_partitions_count and chancery_controller_active_controller_count == 1)) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Partitions have no leader, and can be neither read nor written."
          description: "`chancery diagnose` names the partitions and the nodes that they wait for. Bring one of those back."
          runbook: "docs/runbooks/node-gone.md"
      - alert: ChanceryWritesRefused
        expr: "(sum by (namespace, job) (chancery_storage_under_min_isr_partitions)) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Partitions have too few in-sync replicas, and refuse writes with acks=all."
          description: "`chancery diagnose` names the missing replicas and the reason."
          runbook: "docs/runbooks/lagging-replica.md"
      - alert: ChanceryNoActiveController
        expr: "(sum by (namespace, job) (chancery_controller_active_controller_count) or 0 * group by (namespace, job) (chancery_build_info)) != 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "There is not exactly one active controller, so failed leaders are not replaced."
          description: "`/readyz` of each controller says what it waits for. Bring back a majority of the voters."
          runbook: "docs/runbooks/lost-quorum.md"
      - alert: ChanceryQuorumDegraded
        expr: "(max by (namespace, job) (chancery_controller_voter_count) - count by (namespace, job) (chancery_controller_current_leader >= 0)) > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A controller is missing from the quorum."
          description: "`chancery nodes quorum` shows which. Restart or replace it before another one fails."
          runbook: "docs/runbooks/controller-disk-lost.md"
      - alert: ChanceryVoterSilent
        expr: "(max by (namespace, job, voter) (chancery_controller_voter_silence_seconds)) > 10"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The active controller does not hear from voter {{ $labels.voter }}, which is down or cut off."
          description: "If it runs, its `/readyz` says whom it cannot reach. Repair the link before another controller fails."
          runbook: "docs/runbooks/controller-disk-lost.md"
      - alert: ChanceryControllerCutOff
        expr: "(chancery_controller_quorum_contact) == 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The controller {{ $labels.instance }} runs, but is not up to date with the quorum or the external etcd."
          description: "Its `/readyz` says whom it cannot reach. If it reaches everybody, check its disk."
          runbook: "docs/runbooks/controller-disk-lost.md"
      - alert: ChanceryServiceMissing
        expr: "(max by (namespace, job, role) (chancery_controller_registered_instance_count)) == 0"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No {{ $labels.role }} is registered: clients need a gateway, groups and transactions a coordinator, and links a mirroring instance."
          description: "Start an instance. If one runs, its `/readyz` says what it waits for."
          runbook: "docs/production/operations.md#health"
      - alert: ChanceryLinkDown
        expr: "(max by (namespace, job, from, to) (chancery_link_down)) > 0"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.from }} cannot reach {{ $labels.to }}."
          description: "`chancery nodes reachability` shows all network failures. Check the network between the two."
          runbook: "docs/runbooks/broken-link.md"
      - alert: ChanceryNodeFenced
        expr: "(max by (namespace, job) (chancery_controller_fenced_broker_count and chancery_controller_active_controller_count == 1)) > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A storage node is fenced."
          description: "`chancery nodes list` shows which. Start it, or move its replicas away and unregister it."
          runbook: "docs/runbooks/node-gone.md"
      - alert: ChanceryUncleanElection
        expr: "(sum by (namespace, job) (increase(chancery_controller_unclean_leader_elections_total[10m]))) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "A replica outside the ISR became leader, so acknowledged records may be lost."
          description: "`chancery diagnose` names the partitions that lost committed records. The active controller's log lists the elections."
          runbook: "docs/runbooks/lost-records.md"
  - name: chancery-clients
    rules:
      - alert: ChanceryProduceErrors
        expr: "(sum by (namespace, job) (rate(chancery_storage_failed_produce_partitions_total[2m])) / sum by (namespace, job) (rate(chancery_storage_produce_partitions_total[2m]))) > 0.01"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Storage nodes refuse more than 1% of the appends."
          description: "Run `chancery diagnose`. If the cluster is healthy, look for a producer whose batches are invalid or too large."
          runbook: "docs/runbooks/lagging-replica.md"
      - alert: ChanceryProduceSlow
        expr: "(histogram_quantile(0.99, sum by (namespace, job, le) (rate(chancery_gateway_request_seconds_bucket{api=\"Produce\"}[5m])))) > 0.25"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "More than 1% of the produce requests take longer than 250 ms."
          description: "A trace shows the stage that takes the time. `chancery nodes slow-replicas` and `chancery topics hot` name the usual causes."
          runbook: "docs/runbooks/hot-partition.md"
      - alert: ChanceryGatewaySaturated
        expr: "(histogram_quantile(0.99, sum by (namespace, job, instance, le) (rate(chancery_gateway_request_queue_seconds_bucket{api=\"Produce\"}[5m])))) > 0.05"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Produce requests queue at gateway {{ $labels.instance }}."
          description: "Add gateways if `chancery gateways list` shows this one short of CPU. `chancery clients list` shows the heaviest clients."
          runbook: "docs/production/deploy.md#scale-gateways"
      - alert: ChanceryTenantNearLimit
        expr: "(sum by (namespace, job, tenant, limit) (chancery_tenant_usage{limit=~\"max.*\"}) / max by (namespace, job, tenant, limit) (chancery_tenant_limit) > 0.5) >= 0.8"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Tenant {{ $labels.tenant }} uses 80% or more of its {{ $labels.limit }}."
          description: "`chancery tenants usage` shows its limits. Have it delete what it does not need, or raise the limit."
          runbook: "docs/runbooks/tenant-limit.md"
  - name: chancery-load
    rules:
      - alert: ChanceryGatewayShortOfCPU
        expr: "(chancery_cpu_idle_ratio and on (namespace, job, instance) chancery_build_info{role=~\"(all|gateway)\"}) < 0.15"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Gateway {{ $labels.instance }} has no CPU to spare."
          description: "`chancery diagnose` says what the CPU goes to. Add gateways, or raise their CPU request and limit."
          runbook: "docs/runbooks/overload.md"
  - name: chancery-groups-and-transactions
    rules:
      - alert: ChanceryGroupFallingBehind
        expr: "(max by (namespace, job, group, topic) (chancery_coordinator_group_lag_seconds)) > 900 > max by (namespace, job, group, topic) (chancery_coordinator_group_lag_seconds offset 5m)"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} is more than 15 minutes behind on {{ $labels.topic }}, and not catching up."
          description: "`chancery diagnose --group GROUP` says why. Delete the group if it is no longer used."
          runbook: "docs/runbooks/stuck-group.md"
      - alert: ChanceryGroupsNotServed
        expr: "(sum by (namespace, job, instance) (chancery_coordinator_shards{state=\"loading\"})) > 0"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Coordinator {{ $labels.instance }} has not loaded its shards, so their groups and transactions stand still."
          description: "`chancery diagnose` shows whether partitions of the internal topics are offline or short of replicas."
          runbook: "docs/runbooks/stuck-group.md"
      - alert: ChanceryTransactionHanging
        expr: "(max by (namespace, job, topic, partition, producer_id) (chancery_storage_late_transaction_age_seconds)) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A transaction of producer {{ $labels.producer_id }} blocks read_committed consumers of {{ $labels.topic }}-{{ $labels.partition }}."
          description: "Confirm it with `chancery transactions find-hanging`, and abort it."
          runbook: "docs/runbooks/hanging-transaction.md"
  - name: chancery-replication
    rules:
      - alert: ChanceryUnderReplicated
        expr: "(sum by (namespace, job) (chancery_storage_under_replicated_partitions)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Replicas are out of sync."
          description: "`chancery diagnose` names them, and says whether they are catching up."
          runbook: "docs/runbooks/lagging-replica.md"
      - alert: ChanceryNodeSlow
        expr: "(avg by (namespace, job, follower) (chancery_storage_follower_slow)) > 0.5"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Writes wait for node {{ $labels.follower }}, which is much slower than the others."
          description: "`chancery diagnose` shows how long. Stop or drain the node; more nodes will not help."
          runbook: "docs/runbooks/slow-node.md"
      - alert: ChanceryISRFlapping
        expr: "(sum by (namespace, job, instance) (increase(chancery_storage_isr_shrinks_total[10m]))) > 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Followers keep dropping out of the partitions that {{ $labels.instance }} leads."
          description: "`chancery nodes slow-replicas` names the follower. Check its disk and network."
          runbook: "docs/runbooks/lagging-replica.md"
      - alert: ChanceryRecordsLost
        expr: "(sum by (namespace, job, instance) ((chancery_storage_truncations_below_high_watermark_total{cause=\"leader\"} unless chancery_storage_truncations_below_high_watermark_total{cause=\"leader\"} offset 10m) or increase(chancery_storage_truncations_below_high_watermark_total{cause=\"leader\"}[10m]))) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has dropped committed records, because a new leader lacks them."
          description: "`chancery diagnose` names the partitions and offsets. Tell the owners of the topics."
          runbook: "docs/runbooks/lost-records.md"
      - alert: ChanceryDiskLostRecords
        expr: "(sum by (namespace, job, instance) ((chancery_storage_truncations_below_high_watermark_total{cause=\"disk\"} unless chancery_storage_truncations_below_high_watermark_total{cause=\"disk\"} offset 10m) or increase(chancery_storage_truncations_below_high_watermark_total{cause=\"disk\"}[10m]))) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Committed records were missing from the disk of {{ $labels.instance }} when it started."
          description: "`chancery diagnose` names the partitions and offsets. Check that other replicas had them."
          runbook: "docs/runbooks/lost-records.md"
  - name: chancery-balancing
    rules:
      - alert: ChanceryMovesStalled
        expr: "(max by (namespace, job) (max_over_time(chancery_balancer_stalled_moves[10m]) > 0 or max_over_time(chancery_storage_stalled_replicas[10m]))) > 0"
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: "Moves, or other replicas outside the ISR, keep making no progress."
          description: "`chancery diagnose` names them. Check the disks and links of their nodes."
          runbook: "docs/runbooks/stuck-move.md"
      - alert: ChanceryBalancerBlocked
        expr: "(max by (namespace, job, goal, lack) (chancery_balancer_obstacles{goal!=\"pool\",lack=~\"(node|rack|space|outage)\"})) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The balancer cannot reach its goal {{ $labels.goal }}; the obstacle is: {{ $labels.lack }}."
          description: "`chancery balancer status` names the missing node, rack or space."
          runbook: "docs/runbooks/stuck-move.md"
      - alert: ChanceryPoolWithoutRoom
        expr: "(max by (namespace, job, pool) (chancery_balancer_pool_obstacles)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Pool {{ $labels.pool }} lacks a node or space for its replicas, and they go to no other pool."
          description: "`chancery balancer status` says what is missing. Add a node to the pool, or give a tenant another `storage.pool`."
          runbook: "docs/runbooks/stuck-move.md"
      - alert: ChanceryRacksUnused
        expr: "(max by (namespace, job) (chancery_balancer_partitions_short_of_racks)) > 0"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Partitions are on fewer racks than they could be."
          description: "`chancery balancer plan` shows the moves that would spread them, or what stands in the way."
          runbook: "docs/runbooks/stuck-move.md"
      - alert: ChanceryRepairsWaiting
        expr: "(sum by (namespace, job) (chancery_balancer_planned_moves{goal=~\"(rebuild|drain|pool|replicas|racks|disk)\"}) unless on (namespace, job) chancery_balancer_running_moves > 0) > 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The balancer has planned repairs, but is paused or only advises."
          description: "Look at `chancery balancer plan`. Then resume the balancer, raise its mode, or run `chancery nodes balance --execute`."
          runbook: "docs/runbooks/stuck-move.md"
  - name: chancery-disks
    rules:
      - alert: ChanceryDiskLow
        expr: "(chancery_storage_log_dir_free_bytes / chancery_storage_log_dir_total_bytes) < 0.15"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.log_directory }} on {{ $labels.instance }} has less than 15% free."
          description: "Grow the disk, shorten retention, or move replicas away."
          runbook: "docs/runbooks/disk-full.md"
      - alert: ChanceryDiskFilling
        expr: "(chancery_storage_log_dir_free_bytes / chancery_storage_log_dir_total_bytes) < 0.4 and predict_linear(chancery_storage_log_dir_free_bytes[6h], 3 * 86400) < 0"
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.log_directory }} on {{ $labels.instance }} will be full within three days."
          description: "`chancery topics hot` shows what grows. Check that its retention fits the disk."
          runbook: "docs/runbooks/disk-full.md"
      - alert: ChanceryDiskAlmostFull
        expr: "(chancery_storage_log_dir_free_bytes / chancery_storage_log_dir_total_bytes) < 0.07"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.log_directory }} on {{ $labels.instance }} has less than 7% free."
          description: "Free space now: writes stop at `log.dir.min.free.bytes`."
          runbook: "docs/runbooks/disk-full.md"
      - alert: ChanceryDiskFull
        expr: "(chancery_storage_log_dir_full) == 1"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.log_directory }} on {{ $labels.instance }} is full, and its partitions refuse writes."
          description: "Free space. Writes resume without a restart."
          runbook: "docs/runbooks/disk-full.md"
      - alert: ChanceryDiskHangs
        expr: "(max_over_time(chancery_storage_log_dir_hung[5m])) == 1"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.log_directory }} on {{ $labels.instance }} does not answer, or did not in the last 5 minutes."
          description: "`chancery diagnose` says whether other replicas have taken over. Check the device and the kernel's log."
          runbook: "docs/runbooks/disk-hangs.md"
      - alert: ChanceryDamageWithoutCopy
        expr: "(chancery_storage_damaged_ranges{state=\"no_copy\"}) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Records in {{ $labels.log_directory }} on {{ $labels.instance }} are damaged, and no intact copy was found."
          description: "`chancery diagnose` names the offsets. Bring back a replica that has them, or discard them."
          runbook: "docs/runbooks/damaged-records.md"
      - alert: ChanceryDiskDamagesRecords
        expr: "(sum by (namespace, job, instance, log_directory) (increase(chancery_storage_repaired_segments_total{damage=\"records\"}[1h]) or chancery_storage_damaged_ranges{state=\"repairing\"})) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "A segment in {{ $labels.log_directory }} on {{ $labels.instance }} was found damaged."
          description: "`chancery diagnose` says whether the repair is over. Check the disk, and replace it if that happens again."
          runbook: "docs/runbooks/damaged-records.md"
      - alert: ChanceryControllerDiskLow
        expr: "(chancery_controller_metadata_dir_free_bytes / chancery_controller_metadata_dir_total_bytes) < 0.15"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The metadata directory of {{ $labels.instance }} has less than 15% free."
          description: "Grow the disk, or remove what else is on it."
          runbook: "docs/runbooks/disk-full.md"
      - alert: ChanceryLogDirectoryFailed
        expr: "(chancery_storage_offline_replicas) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A log directory of {{ $labels.instance }} has failed."
          description: "`chancery nodes log-dirs` shows which. Replace the disk and restart the node."
          runbook: "docs/production/operations.md#several-disks"
      - alert: ChanceryCompactionStuck
        expr: "(sum by (namespace, job, instance) (chancery_storage_log_cleaner_uncleanable_partitions_count)) > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Compacted logs on {{ $labels.instance }} cannot be cleaned, and keep growing."
          description: "The node's log names the partition and the error."
          runbook: "docs/production/operations.md#compaction"
  - name: chancery-tiered-storage
    rules:
      - alert: ChanceryTieringBehind
        expr: "(sum by (namespace, job) (remote_copy_lag_bytes)) > 0.5 * min by (namespace, job) (sum by (namespace, job, instance) (chancery_storage_log_dir_free_bytes))"
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "Segments that wait for the object store exceed half of the free space of the fullest node."
          description: "`chancery diagnose` says why they are not copied. Until they are, they cannot leave the disks."
          runbook: "docs/runbooks/store-away.md"
      - alert: ChanceryObjectStoreUnavailable
        expr: "(max by (namespace, job) (chancery_objectstore_unavailable)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The object store is unreachable, refuses the credentials or lacks the bucket."
          description: "The log of a tiering instance has the store's error."
          runbook: "docs/runbooks/store-away.md"
      - alert: ChanceryObjectStoreUnencrypted
        expr: "(max by (namespace, job) (chancery_objectstore_unencrypted)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The object store ignores rsm.config.sse, so no records are uploaded."
          description: "Remove that line, or make the store encrypt."
          runbook: "docs/runbooks/store-away.md"
      - alert: ChanceryRecoveryPointOld
        expr: "(min by (namespace, job) (chancery_recovery_atomic_point_age_seconds)) > 3 * max by (namespace, job) (chancery_recovery_point_interval_seconds)"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "No atomic recovery point has been written for three intervals, so a restore would lose more than it should."
          description: "`chancery recovery status` says why."
          runbook: "docs/runbooks/recovery-point-old.md"
      - alert: ChanceryRestoreBlocked
        expr: "(max by (namespace, job) (chancery_recovery_restore_blocked)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "An object that a restore of the newest recovery point needs is missing, damaged or unreadable."
          description: "`chancery diagnose` names it."
          runbook: "docs/runbooks/restore-blocked.md"
      - alert: ChanceryDeletionsBlocked
        expr: "(max by (namespace, job, objects) (chancery_tiering_deletions_blocked)) > 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Expired or purged records cannot be deleted from the object store."
          description: "`chancery diagnose` says why."
          runbook: "docs/runbooks/deletions-blocked.md"
      - alert: ChanceryRelaySuspended
        expr: "(max by (namespace, job) (chancery_tiering_relay_suspended)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Records of relayed topics cross zones directly, and are billed, because the object store fails or is slow."
          description: "The log of a tiering instance has the error. No record is at risk."
          runbook: "docs/production/relay.md#when-something-fails"
  - name: chancery-check-of-the-object-store
    rules:
      - alert: ChanceryRemoteSegmentsFaulty
        expr: "(sum by (namespace, job) (chancery_tiering_faulty_segments)) > 0"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "Remote segments are missing, damaged, archived or unreadable, and have not been repaired."
          description: "`chancery diagnose` names the topics, offsets and times, and the likely cause. Look at the bucket's lifecycle rules first."
          runbook: "docs/runbooks/remote-lost.md"
      - alert: ChanceryEarlierRestoreBlocked
        expr: "(sum by (namespace, job) (chancery_recovery_faulty_segments)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A remote segment that only earlier recovery points need is missing, damaged or unreadable."
          description: "`chancery diagnose` names it."
          runbook: "docs/runbooks/restore-blocked.md"
      - alert: ChanceryRemoteSegmentsRepaired
        expr: "(sum by (namespace, job) (increase(chancery_tiering_repaired_objects_total[1h]))) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The object store has lost or damaged objects, which the cluster has written again."
          description: "Find the lifecycle rule or the program that did it, before it reaches records that have left the disks."
          runbook: "docs/runbooks/remote-lost.md"
      - alert: ChanceryRemoteOffsetsLost
        expr: "(sum by (namespace, job) (chancery_tiering_lost_offsets)) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Consumers skip offsets that no remote segment has."
          description: "`chancery diagnose` names the partitions."
          runbook: "docs/runbooks/remote-lost.md"
      - alert: ChanceryLeaderAwaitsRemoteTier
        expr: "(sum by (namespace, job) (chancery_storage_recovering_leaders)) > 0"
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A partition serves nothing, because its new leader cannot go on behind its remote segments."
          description: "`chancery diagnose` names it, and the failure of tiering or of the object store."
          runbook: "docs/runbooks/lost-records.md"
      - alert: ChancerySegmentsUnconfirmed
        expr: "(sum by (namespace, job) (chancery_storage_unconfirmed_replicas)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Replicas keep segments past local retention, because the object store does not confirm them."
          description: "`chancery diagnose` has the reason, and estimates when a disk is full."
          runbook: "docs/runbooks/store-away.md"
      - alert: ChanceryRemoteCheckOverdue
        expr: "(sum by (namespace, job) (chancery_tiering_check_overdue_partitions)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The check of the object store is overdue, so a loss would go unnoticed."
          description: "`chancery diagnose` says when it last ended, and what it could not check."
          runbook: "docs/runbooks/remote-lost.md"
      - alert: ChanceryRemoteCompactionOverdue
        expr: "(max by (namespace, job) (chancery_tiering_compaction_overdue_seconds)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The object store keeps replaced or deleted records for longer than max.compaction.lag.ms promises."
          description: "`chancery diagnose` names the partitions, and what their compaction waits for."
          runbook: "docs/runbooks/deletions-blocked.md"
  - name: chancery-mirroring
    rules:
      - alert: ChanceryMirrorBehind
        expr: "(max by (namespace, job, link) (chancery_mirroring_lag_seconds)) > 300"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The mirrors of link {{ $labels.link }} are more than five minutes behind their source."
          description: "`chancery mirrors list` shows whether they catch up. A failover now would lose that much."
          runbook: "docs/runbooks/mirror-stopped.md"
      - alert: ChanceryMirrorStopped
        expr: "(sum by (namespace, job, link, reason) (chancery_mirroring_stopped_partitions)) > 0"
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Partitions of link {{ $labels.link }} cannot be replicated from their source: {{ $labels.reason }}."
          description: "`chancery mirrors resync` shows what it takes to go on. Their records are kept until then."
          runbook: "docs/runbooks/mirror-stopped.md"
      - alert: ChanceryMirrorOffsetsStale
        expr: "(max by (namespace, job, link) (chancery_mirroring_group_offsets_age_seconds)) > 900"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Group offsets of link {{ $labels.link }} are more than 15 minutes older than the source's."
          description: "`chancery links describe` names the groups and what they wait for. After a failover they would repeat that much."
          runbook: "docs/runbooks/mirror-stopped.md"
      - alert: ChanceryMirrorTenantLeftOut
        expr: "(max by (namespace, job, link) (chancery_mirroring_tenants_without_standby)) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A tenant that link {{ $labels.link }} selects has no standby, or no whole one."
          description: "`chancery diagnose` names the tenants and the reasons. A failover would lack them, or some of their records."
          runbook: "docs/runbooks/mirror-stopped.md"
      - alert: ChanceryMirrorSourceUnreachable
        expr: "(max by (namespace, job, link) (chancery_mirroring_source_reachable)) == 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The source of link {{ $labels.link }} does not answer."
          description: "`chancery links describe` has the error. Delete a link whose source is gone for good."
          runbook: "docs/runbooks/mirror-stopped.md"
      - alert: ChanceryMirrorSourceGrew
        expr: "(sum by (namespace, job, link) (chancery_mirroring_source_grew_offsets)) > 0"
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The source of link {{ $labels.link }} has taken records since the promotion, which this cluster lacks."
          description: "Move the producer that has stayed behind, and copy its records. `chancery mirrors list` names the topics."
          runbook: "docs/runbooks/mirror-stopped.md"
  - name: chancery-processes
    rules:
      - alert: ChancerySettingsDiffer
        expr: "(max by (namespace, job, key, process, value, other, other_value) (chancery_controller_setting_disagreement)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "For {{ $labels.key }}, {{ $labels.process }} has '{{ $labels.value }}', but {{ $labels.other }} has '{{ $labels.other_value }}'."
          description: "`chancery diagnose` says which files to change."
          runbook: "docs/runbooks/settings-differ.md"
      - alert: ChanceryClockWrong
        expr: "(max by (namespace, job, instance) (abs(chancery_clock_offset_seconds))) > 60"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanize }} seconds away from the cluster's time."
          description: "Correct that machine's clock; `chancery diagnose` shows both times."
          runbook: "docs/runbooks/clocks-differ.md"
      - alert: ChanceryTimeInDoubt
        expr: "(sum by (namespace, job) (chancery_clock_in_doubt)) > 0"
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The cluster's time has jumped ahead or is unconfirmed, so nothing is deleted by age."
          description: "Check the clocks now: after a jump, deletions resume within an hour."
          runbook: "docs/runbooks/clocks-differ.md"
      - alert: ChanceryRestoreUnconfirmed
        expr: "(max by (namespace, job) (chancery_controller_restore_unconfirmed)) > 0"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The metadata was restored from a backup, and no record expires until you confirm that."
          description: "Check the topics' retention with `chancery recovery confirm`, before the disks fill."
          runbook: "docs/runbooks/metadata-backup.md"
      - alert: ChanceryCertificateExpiring
        expr: "(min by (namespace, job, instance) (chancery_listener_certificate_expiry_timestamp_seconds or chancery_cluster_certificate_expiry_timestamp_seconds) - time()) < 14 * 86400"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days."
          description: "Replace its file. No restart is needed."
          runbook: "docs/runbooks/certificates.md"
      - alert: ChanceryCertificateAboutToExpire
        expr: "(min by (namespace, job, instance) (chancery_listener_certificate_expiry_timestamp_seconds or chancery_cluster_certificate_expiry_timestamp_seconds) - time()) < 2 * 86400"
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two days."
          description: "Replace its file now. After that, new connections fail."
          runbook: "docs/runbooks/certificates.md"
      - alert: ChanceryCertificateReloadFailing
        expr: "(max by (namespace, job, instance) (chancery_listener_certificate_reload_failed == 1 or chancery_cluster_certificate_reload_failed)) > 0"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps its previous certificates because the new ones do not load."
          description: "Its `/readyz` names the file and the reason. Fix the file before the process restarts, because it would not start."
          runbook: "docs/runbooks/certificates.md"
      - alert: ChanceryTelemetryExportFailing
        expr: "(sum by (namespace, job, instance) (rate(chancery_gateway_otlp_failures_total[10m]))) > 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Gateway {{ $labels.instance }} cannot deliver traces or client metrics."
          description: "Its log has the collector's error. Clients are not affected."
          runbook: "docs/production/monitoring.md#the-collector"
