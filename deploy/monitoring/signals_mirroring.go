package main

func mirroring() []signal {
	runbooks := []string{"runbooks/mirror-stopped.md"}
	return []signal{
		{title: "Mirrored", unit: "Bps", legend: "link",
			query: "sum by (CLUSTER, link) (rate(chancery_mirroring_bytes_total[5m]))"},
		{title: "Mirrors' lag in records", unit: "short", legend: "link",
			query: "sum by (CLUSTER, link) (chancery_mirroring_lag_records)"},
		{title: "Mirrors' lag in time", unit: "s", legend: "link",
			query: "max by (CLUSTER, link) (chancery_mirroring_lag_seconds)",
			alerts: []alert{{
				name: "MirrorBehind", severity: warning, pending: "10m", when: "> 300",
				summary:  "The mirrors of link {link} are more than five minutes behind their source.",
				action:   "`chancery mirrors list` shows whether they catch up. A failover now would lose that much.",
				runbooks: runbooks,
			}}},
		{title: "Stopped mirror partitions", unit: "short", legend: "link reason",
			query: "sum by (CLUSTER, link, reason) (chancery_mirroring_stopped_partitions)",
			alerts: []alert{{
				name: "MirrorStopped", severity: warning, pending: "1m", when: "> 0",
				summary:  "Partitions of link {link} cannot be replicated from their source: {reason}.",
				action:   "`chancery mirrors resync` shows what it takes to go on. Their records are kept until then.",
				runbooks: runbooks,
			}}},
		{title: "Age of mirrored group offsets", unit: "s", legend: "link",
			query: "max by (CLUSTER, link) (chancery_mirroring_group_offsets_age_seconds)",
			alerts: []alert{{
				name: "MirrorOffsetsStale", severity: warning, pending: "10m", when: "> 900",
				summary:  "Group offsets of link {link} are more than 15 minutes older than the source's.",
				action:   "`chancery links describe` names the groups and what they wait for. After a failover they would repeat that much.",
				runbooks: runbooks,
			}}},
		{title: "Tenants without a standby", unit: "short", legend: "link",
			query: "max by (CLUSTER, link) (chancery_mirroring_tenants_without_standby)",
			alerts: []alert{{
				name: "MirrorTenantLeftOut", severity: warning, pending: "5m", when: "> 0",
				summary:  "A tenant that link {link} selects has no standby, or no whole one.",
				action:   "`chancery diagnose` names the tenants and the reasons. A failover would lack them, or some of their records.",
				runbooks: runbooks,
			}}},
		{title: "Sources that answer", unit: "short", legend: "link",
			query: "max by (CLUSTER, link) (chancery_mirroring_source_reachable)",
			alerts: []alert{{
				name: "MirrorSourceUnreachable", severity: warning, pending: "5m", when: "== 0",
				summary:  "The source of link {link} does not answer.",
				action:   "`chancery links describe` has the error. Delete a link whose source is gone for good.",
				runbooks: runbooks,
			}}},
		{title: "Written at a source after its promotion", unit: "short", legend: "link",
			query: "sum by (CLUSTER, link) (chancery_mirroring_source_grew_offsets)",
			alerts: []alert{{
				name: "MirrorSourceGrew", severity: critical, pending: "1m", when: "> 0",
				summary:  "The source of link {link} has taken records since the promotion, which this cluster lacks.",
				action:   "Move the producer that has stayed behind, and copy its records. `chancery mirrors list` names the topics.",
				runbooks: runbooks,
			}}},
	}
}
