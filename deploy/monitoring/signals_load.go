package main

func load() []signal {
	return []signal{
		{title: "CPU to spare", unit: "percentunit", legend: "instance",
			query: "chancery_cpu_idle_ratio"},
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
