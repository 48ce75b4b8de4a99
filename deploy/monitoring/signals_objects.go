package main

// objects are the signals of tiering's continuous check and its compaction, and of the replicas that wait for objects.
func objects() []signal {
	runbooks := []string{"runbooks/remote-lost.md"}
	return []signal{
		{title: "Faulty remote segments", unit: "short",
			query: "sum by (CLUSTER) (chancery_tiering_faulty_segments)",
			alerts: []alert{{
				name: "RemoteSegmentsFaulty", severity: critical, pending: "10m", when: "> 0", runbooks: runbooks,
				summary: "Remote segments are missing, damaged, archived or unreadable, and have not been repaired.",
				action:  "`chancery diagnose` names the topics, offsets and times, and the likely cause. Look at the bucket's lifecycle rules first.",
			}}},
		{title: "Faulty segments of recovery points", unit: "short",
			query: "sum by (CLUSTER) (chancery_recovery_faulty_segments)",
			alerts: []alert{{
				name: "EarlierRestoreBlocked", severity: warning, pending: "15m", when: "> 0", runbooks: []string{"runbooks/restore-blocked.md"},
				summary: "A remote segment that only earlier recovery points need is missing, damaged or unreadable.",
				action:  "`chancery diagnose` names it.",
			}}},
		{title: "Objects repaired in an hour", unit: "short",
			query: "sum by (CLUSTER) (increase(chancery_tiering_repaired_objects_total[1h]))",
			alerts: []alert{{
				name: "RemoteSegmentsRepaired", severity: warning, pending: "5m", when: "> 0", runbooks: runbooks,
				summary: "The object store has lost or damaged objects, which the cluster has written again.",
				action:  "Find the lifecycle rule or the program that did it, before it reaches records that have left the disks.",
			}}},
		{title: "Lost remote offsets", unit: "short",
			query: "sum by (CLUSTER) (chancery_tiering_lost_offsets)",
			alerts: []alert{{
				name: "RemoteOffsetsLost", severity: warning, pending: "5m", when: "> 0", runbooks: runbooks,
				summary: "Consumers skip offsets that no remote segment has.",
				action:  "`chancery diagnose` names the partitions.",
			}}},
		{title: "Leaders that wait for the remote tier", unit: "short",
			query: "sum by (CLUSTER) (chancery_storage_recovering_leaders)",
			alerts: []alert{{
				name: "LeaderAwaitsRemoteTier", severity: critical, pending: "2m", when: "> 0", runbooks: []string{"runbooks/lost-records.md"},
				summary: "A partition serves nothing, because its new leader cannot go on behind its remote segments.",
				action:  "`chancery diagnose` names it, and the failure of tiering or of the object store.",
			}}},
		{title: "Replicas with unconfirmed segments", unit: "short",
			query: "sum by (CLUSTER) (chancery_storage_unconfirmed_replicas)",
			alerts: []alert{{
				name: "SegmentsUnconfirmed", severity: warning, pending: "15m", when: "> 0", runbooks: []string{"runbooks/store-away.md"},
				summary: "Replicas keep segments past local retention, because the object store does not confirm them.",
				action:  "`chancery diagnose` has the reason, and estimates when a disk is full.",
			}}},
		{title: "Partitions with an overdue check", unit: "short",
			query: "sum by (CLUSTER) (chancery_tiering_check_overdue_partitions)",
			alerts: []alert{{
				name: "RemoteCheckOverdue", severity: warning, pending: "15m", when: "> 0", runbooks: runbooks,
				summary: "The check of the object store is overdue, so a loss would go unnoticed.",
				action:  "`chancery diagnose` says when it last ended, and what it could not check.",
			}}},
		{title: "Remote bytes to compact", unit: "bytes",
			query: "sum by (CLUSTER) (chancery_tiering_compaction_dirty_bytes)"},
		{title: "Overdue compaction in the store", unit: "s",
			query: "max by (CLUSTER) (chancery_tiering_compaction_overdue_seconds)",
			alerts: []alert{{
				name: "RemoteCompactionOverdue", severity: warning, pending: "15m", when: "> 0", runbooks: []string{"runbooks/deletions-blocked.md"},
				summary: "The object store keeps replaced or deleted records for longer than max.compaction.lag.ms promises.",
				action:  "`chancery diagnose` names the partitions, and what their compaction waits for.",
			}}},
		{title: "Failed rounds of compaction in an hour", unit: "short",
			query: "sum by (CLUSTER) (increase(chancery_tiering_compaction_errors_total[1h]))"},
	}
}
