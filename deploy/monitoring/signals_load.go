package main

func load() []signal {
	return []signal{
		{title: "CPU to spare", unit: "percentunit", legend: "instance",
			query: "chancery_cpu_idle_ratio"},
		{title: "CPU to spare in gateways", unit: "percentunit", legend: "instance",
			query: idleRatioOf("gateway"),
			alerts: []alert{{
				name: "GatewayShortOfCPU", severity: warning, pending: "10m", when: "< 0.15",
				summary:  "Gateway {instance} has no CPU to spare.",
				action:   "`chancery diagnose` says what the CPU goes to. Add gateways, or raise their CPU request and limit.",
				runbooks: []string{"runbooks/overload.md"},
			}}},
		{title: "Busy disks", unit: "percentunit", legend: "instance log_directory",
			query: "chancery_storage_log_dir_busy_ratio"},
		{title: "Stages of an append, p99", unit: "s", legend: "stage",
			query: "histogram_quantile(0.99, sum by (stage, le) (rate(chancery_gateway_append_stage_seconds_bucket[5m])))"},
		{title: "Batches that wait to be written", unit: "short", legend: "instance",
			query: "chancery_storage_queued_appends"},
		{title: "Topics with the most bytes in", unit: "Bps", legend: "topic",
			query: "topk(10, sum by (topic) (rate(chancery_topic_bytes_in_total[5m])))"},
		{title: "Topics with the most bytes out", unit: "Bps", legend: "topic",
			query: "topk(10, sum by (topic) (rate(chancery_topic_bytes_out_total[5m])))"},
		{title: "Errors in responses", unit: "ops", legend: "api error",
			query: "sum by (api, error) (rate(chancery_gateway_response_errors_total[5m]))"},
		{title: "Rebalances in 5 minutes", unit: "short", legend: "type",
			query: "sum by (type) (increase(chancery_coordinator_rebalances_total[5m]))"},
	}
}
