//go:build promtool

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// series maps "instance metric [labels]" to values in promtool's notation, a minute apart. A single number is a constant.
type series = map[string]string

func healthy() series {
	all := series{
		`c1 controller_voter_count`:                                       "3",
		`c1 controller_registered_instance_count role="gateway"`:          "1",
		`g1 gateway_otlp_failures_total`:                                  "3",
		`g1 listener_certificate_expiry_timestamp_seconds listener="SSL"`: "9000000",
		`k1 coordinator_shards state="serving"`:                           "50",
		`k1 coordinator_shards state="loading"`:                           "0",
		`k1 coordinator_group_lag_seconds group="g",topic="t"`:            "2",
		`t1 tiering_compaction_overdue_seconds topic="t"`:                 "0",
		`t1 tiering_relay_suspended`:                                      "0",
		`t1 objectstore_unavailable`:                                      "0",
		`t1 remote_copy_lag_bytes`:                                        "100",
	}
	for _, histogram := range []string{"g1 gateway_request_seconds_bucket", "g1 gateway_request_queue_seconds_bucket"} {
		for _, le := range []string{"0.01", "1", "+Inf"} {
			all[histogram+` api="Produce",le="`+le+`"`] = "0+100x80"
		}
	}
	for instances, metrics := range map[string]string{
		"c1 c2 c3 s1 s2 s3 g1 k1 t1": "up=1 build_info=1 cluster_certificate_expiry_timestamp_seconds=9000000 cluster_certificate_reload_failed=0",
		"c1":                         "controller_active_controller_count=1",
		"c2 c3":                      "controller_active_controller_count=0",
		"c1 c2 c3": `controller_current_leader=0 controller_offline_partitions_count=0 controller_fenced_broker_count=0
			controller_unclean_leader_elections_total=0 controller_metadata_dir_free_bytes=900 controller_metadata_dir_total_bytes=1000`,
		"s1 s2 s3": `storage_under_min_isr_partitions=0 storage_under_replicated_partitions=0 storage_offline_replicas=0
			storage_isr_shrinks_total=0 storage_produce_partitions_total=0+1000x80 storage_failed_produce_partitions_total=0+1x80
			storage_log_dir_free_bytes=600 storage_log_dir_total_bytes=1000 storage_log_dir_full=0`,
	} {
		for instance := range strings.FieldsSeq(instances) {
			for metric := range strings.FieldsSeq(metrics) {
				name, values, _ := strings.Cut(metric, "=")
				all[instance+" "+name] = values
			}
		}
	}
	return all
}

// gone makes instances fail for good after five minutes.
func gone(instances ...string) series {
	changed := series{}
	for key, values := range healthy() {
		if instance, metric, _ := strings.Cut(key, " "); slices.Contains(instances, instance) {
			first, _, _ := strings.Cut(values, "+")
			changed[key] = first + "x4 stale"
			if metric == "up" {
				changed[key] = "1x4 0x80"
			}
		}
	}
	return changed
}

// rollingRestart takes every process away for two minutes. The controllers and storage nodes take turns, a scrape falls into each
// handover, and the storage nodes need two more minutes to catch up.
func rollingRestart() series {
	changed := series{}
	start := map[string]int{"c2": 2, "c3": 5, "c1": 8, "s1": 2, "s2": 6, "s3": 10, "g1": 3, "k1": 3, "t1": 3}
	for key, values := range healthy() {
		instance, metric, _ := strings.Cut(key, " ")
		gap := "stale _"
		if metric == "up" {
			gap = "0 0"
		}
		changed[key] = fmt.Sprintf("%sx%d %s %[1]sx80", strings.TrimSuffix(values, "x80"), start[instance], gap)
	}
	maps.Copy(changed, series{
		`c1 controller_active_controller_count`:      "1x8 stale _ 0x80",
		`c2 controller_active_controller_count`:      "0x2 stale _ 0x4 1x80",
		`c1 controller_fenced_broker_count`:          "0x2 1 1 0 0 1 1 stale _ 1 1 0x80",
		`c2 controller_fenced_broker_count`:          "0x2 stale _ 0 0 1 1 0 0 1 1 0x80",
		`c1 controller_offline_partitions_count`:     "0x2 4 0x4 stale _ 0x80",
		`s3 storage_under_replicated_partitions`:     "0x2 300x7 stale _ 0x80",
		`s1 storage_under_replicated_partitions`:     "0x2 stale _ 0 0 300x7 0x80",
		`s3 storage_under_min_isr_partitions`:        "0x6 2 0x2 stale _ 0x80",
		`s3 storage_isr_shrinks_total`:               "0x2 300x3 600x3 stale _ 0x80",
		`s2 storage_failed_produce_partitions_total`: "0x5 500 stale _ 0x80",
		`k1 coordinator_shards state="loading"`:      "0x3 stale _ 50 0x80",
	})
	return changed
}

type scenario struct {
	name string
	// fires lists all alerts that must fire within the minutes, which default to 20.
	fires   string
	changed series
	minutes int
}

func scenarios() []scenario {
	const lag, free = `k1 coordinator_group_lag_seconds group="g",topic="t"`, "s1 storage_log_dir_free_bytes"
	return []scenario{
		{"rolling restart", "", rollingRestart(), 60},
		{"everything gone", "Down", gone("c1", "c2", "c3", "s1", "s2", "s3", "g1", "k1", "t1"), 0},
		{"standby gone", "ProcessDown QuorumDegraded", gone("c2"), 0},
		{"voter cut off", "ControllerCutOff VoterSilent", series{
			`c1 controller_voter_silence_seconds voter="2"`: "60", "c2 controller_quorum_contact": "0",
		}, 0},
		{"files differ", "SettingsDiffer", series{
			`c1 controller_setting_disagreement key="k",process="p",value="1",other="o",other_value="2"`: "1",
		}, 0},
		{"clock behind", "ClockWrong", series{"c1 clock_offset_seconds": "-3600"}, 0},
		{"all clocks jump", "TimeInDoubt", series{"c1 clock_in_doubt": "1"}, 0},
		{"restored metadata", "RestoreUnconfirmed", series{"c1 controller_restore_unconfirmed": "1"}, 35},
		{"controllers gone", "NoActiveController", gone("c1", "c2", "c3"), 7},
		{"no election", "NoActiveController", series{"c1 controller_active_controller_count": "1 0x9"}, 2},
		{"no gateway", "ServiceMissing", series{`c1 controller_registered_instance_count role="gateway"`: "1 0x9"}, 3},
		{"broken link", "LinkDown", series{`g1 link_down from="gateway_7",to="node_1"`: "1"}, 3},
		{"no leader", "PartitionsOffline", series{"c1 controller_offline_partitions_count": "0 1x9"}, 2},
		{"standby with old metadata", "", series{"c2 controller_offline_partitions_count": "1"}, 0},
		{"small ISR", "WritesRefused", series{"s2 storage_under_min_isr_partitions": "0 1x9"}, 2},
		{"node away", "NodeFenced UnderReplicated", series{"c1 controller_fenced_broker_count": "1", "s1 storage_under_replicated_partitions": "9"}, 0},
		{"slow node", "NodeSlow", series{`s1 storage_follower_slow follower="3"`: "1", `s2 storage_follower_slow follower="3"`: "1"}, 7},
		{"one leader's word", "", series{`s3 storage_follower_slow follower="1"`: "1", `s2 storage_follower_slow follower="1"`: "0"}, 0},
		{"unclean election", "UncleanElection", series{"c1 controller_unclean_leader_elections_total": "0 0 1x9"}, 2},
		{"truncated by a leader", "RecordsLost", series{`s2 storage_truncations_below_high_watermark_total cause="leader"`: "0x14 1x9"}, 0},
		{"truncated before the first scrape", "DiskLostRecords", series{`s2 storage_truncations_below_high_watermark_total cause="disk"`: "_ _ 1x9"}, 3},
		{"refused appends", "ProduceErrors", series{"s1 storage_failed_produce_partitions_total": "0+60x80"}, 7},
		{"slow produce", "ProduceSlow", series{`g1 gateway_request_seconds_bucket api="Produce",le="0.01"`: "0+95x80"}, 0},
		{"queueing", "GatewaySaturated", series{`g1 gateway_request_queue_seconds_bucket api="Produce",le="0.01"`: "0+95x80"}, 0},
		{"a starved gateway", "GatewayShortOfCPU", series{"g1 cpu_idle_ratio": "0.05", `g1 build_info role="gateway"`: "1"}, 12},
		{"tenant nearly full", "TenantNearLimit", series{
			`s1 tenant_usage tenant="acme",limit="max.local.bytes"`: "45", `s1 tenant_limit tenant="acme",limit="max.local.bytes"`: "100",
			`s2 tenant_usage tenant="acme",limit="max.local.bytes"`: "45", `s2 tenant_limit tenant="acme",limit="max.local.bytes"`: "100",
		}, 7},
		{"tenant at its rate", "", series{
			`g1 tenant_usage tenant="acme",limit="request.rate"`: "100", `g1 tenant_limit tenant="acme",limit="request.rate"`: "100",
		}, 0},
		{"mirror behind", "MirrorBehind", series{`t1 mirroring_lag_seconds link="old",topic="t"`: "0+60x80"}, 0},
		{"offsets stale", "MirrorOffsetsStale", series{`t1 mirroring_group_offsets_age_seconds link="old"`: "0+60x80"}, 30},
		{"mirror stopped", "MirrorStopped", series{`t1 mirroring_stopped_partitions link="old",topic="t",reason="diverged"`: "1"}, 3},
		{"tenant left out", "MirrorTenantLeftOut", series{`t1 mirroring_tenants_without_standby link="old"`: "0 1x9"}, 7},
		{"part of a tenant left out", "", series{`t1 mirroring_skipped link="old",kind="of-tenant"`: "1"}, 0},
		{"source away", "MirrorSourceUnreachable", series{`t1 mirroring_source_reachable link="old"`: "1 0x9"}, 7},
		{"producer left behind", "MirrorSourceGrew", series{`t1 mirroring_source_grew_offsets link="old",topic="t"`: "0 4x9"}, 3},
		{"group stopped", "GroupFallingBehind", series{lag: "0+60x80"}, 27},
		{"group catching up", "", series{lag: "9000-60x80"}, 0},
		{"shards do not load", "GroupsNotServed", series{`k1 coordinator_shards state="loading"`: "3"}, 3},
		{"late transaction", "TransactionHanging", series{`s1 storage_late_transaction_age_seconds topic="t",partition="0",producer_id="7"`: "1300"}, 6},
		{"flapping", "ISRFlapping", series{"s1 storage_isr_shrinks_total": "0+1x80"}, 35},
		{"moves stall again and again", "MovesStalled", series{"c1 balancer_stalled_moves": strings.Repeat("0 0 1 1 1 ", 6) + "0x9"}, 25},
		{"a manual move stalls", "MovesStalled", series{"s2 balancer_stalled_moves": "0x40", "s2 storage_stalled_replicas": "0 1x39"}, 25},
		{"a replica stalled once", "", series{"s2 storage_stalled_replicas": "0 1 1 1 0x80"}, 40},
		{"one move stalled once", "", series{"c1 balancer_stalled_moves": "0 1 1 1 0x80"}, 40},
		{"no rack for a replica", "BalancerBlocked", series{`c1 balancer_obstacles goal="drain",lack="rack"`: "1"}, 0},
		{"a full pool", "PoolWithoutRoom", series{`c1 balancer_pool_obstacles pool="gold"`: "1", `c1 balancer_obstacles goal="pool",lack="space"`: "1"}, 0},
		{"a node restarts", "", series{`c1 balancer_obstacles goal="even",lack="waiting"`: "1"}, 0},
		{"one rack", "RacksUnused", series{"c1 balancer_partitions_short_of_racks": "4"}, 65},
		{"advice ignored", "RepairsWaiting", series{`c1 balancer_planned_moves goal="rebuild"`: "9", "c1 balancer_running_moves": "0"}, 35},
		{"a long rebuild", "", series{`c1 balancer_planned_moves goal="rebuild"`: "9", "c1 balancer_running_moves": "5"}, 35},
		{"disk steady", "", series{free: "300"}, 70},
		{"disk filling", "DiskFilling", series{free: "390-0.2x80"}, 70},
		{"disk low", "DiskLow", series{free: "140"}, 0},
		{"disk full", "DiskAlmostFull DiskFull", series{free: "10", "s1 storage_log_dir_full": "1"}, 3},
		{"disk hangs", "DiskHangs", series{"s1 storage_log_dir_hung": "0 1 0x9"}, 3},
		{"segment repaired", "DiskDamagesRecords", series{`s1 storage_repaired_segments_total damage="records"`: "0 0 1x9"}, 4},
		{"damage everywhere", "DamageWithoutCopy", series{`s1 storage_damaged_ranges state="no_copy"`: "1"}, 3},
		{"controller's disk", "ControllerDiskLow", series{"c3 controller_metadata_dir_free_bytes": "100"}, 0},
		{"disk failed", "LogDirectoryFailed", series{"s3 storage_offline_replicas": "12"}, 2},
		{"uncleanable", "CompactionStuck", series{"s1 storage_log_cleaner_uncleanable_partitions_count": "1"}, 0},
		{"store away", "ObjectStoreUnavailable TieringBehind", series{"t1 objectstore_unavailable": "1", "t1 remote_copy_lag_bytes": "301"}, 35},
		{"store ignores encryption", "ObjectStoreUnencrypted", series{"t1 objectstore_unencrypted": "1"}, 35},
		{"no recovery point", "RecoveryPointOld", series{"t1 recovery_atomic_point_age_seconds": "181", "t1 recovery_point_interval_seconds": "60"}, 0},
		{"damaged mark of a purge", "RestoreBlocked", series{"t1 recovery_restore_blocked": "1"}, 35},
		{"lifecycle rule", "RemoteSegmentsFaulty", series{`t1 tiering_faulty_segments fault="missing"`: "3"}, 35},
		{"expired segment lost", "EarlierRestoreBlocked", series{"t1 recovery_faulty_segments": "3"}, 35},
		{"objects uploaded again", "RemoteSegmentsRepaired", series{"t1 tiering_repaired_objects_total": "0+1x80"}, 35},
		{"segment given up", "RemoteOffsetsLost", series{"t1 tiering_lost_offsets": "10"}, 35},
		{"last disk lost without the store", "LeaderAwaitsRemoteTier", series{"s1 storage_recovering_leaders": "1"}, 35},
		{"no confirmation", "SegmentsUnconfirmed", series{"s1 storage_unconfirmed_replicas": "1"}, 35},
		{"listing refused", "RemoteCheckOverdue", series{"t1 tiering_check_overdue_partitions": "2"}, 35},
		{"silent replica of a table", "RemoteCompactionOverdue", series{`t1 tiering_compaction_overdue_seconds topic="t"`: "60+60x80"}, 35},
		{"refused claim", "DeletionsBlocked", series{`t1 tiering_deletions_blocked objects="segments"`: "1"}, 35},
		{"relay suspended", "RelaySuspended", series{"t1 tiering_relay_suspended": "1"}, 0},
		{"a week left", "CertificateExpiring", series{`g1 listener_certificate_expiry_timestamp_seconds listener="SSL"`: "604800"}, 0},
		{"a day left", "CertificateExpiring CertificateAboutToExpire", series{"g1 cluster_certificate_expiry_timestamp_seconds": "86400"}, 0},
		{"bad renewal", "CertificateReloadFailing", series{`g1 listener_certificate_reload_failed listener="SSL"`: "1"}, 0},
		{"collector away", "TelemetryExportFailing", series{"g1 gateway_otlp_failures_total": "0+2x80"}, 35},
	}
}

func inputs(job string, changed series) (all []object) {
	cluster := healthy()
	maps.Copy(cluster, changed)
	for key, values := range cluster {
		instance, rest, _ := strings.Cut(key, " ")
		metric, labels, _ := strings.Cut(rest, " ")
		if !selector.MatchString(metric) {
			metric = "chancery_" + metric
		}
		if !strings.Contains(values, "x") {
			values += "x80"
		}
		// Older versions of promtool read "0x9" as a hexadecimal number.
		values = strings.TrimSpace(strings.ReplaceAll(" "+values, " 0x", " 0+0x"))
		all = append(all, object{"series": fmt.Sprintf("%s{job=%q,instance=%q,%s}", metric, job, instance, labels), "values": values})
	}
	return all
}

// promtool runs a command on a file with the content as JSON, which is valid YAML.
func promtool(t *testing.T, verb string, content object) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input.yaml")
	text, _ := json.Marshal(content)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", verb, "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool %s rules: %v\n%s", verb, err, out)
	}
}

// Each scenario shares its Prometheus with a healthy cluster and a foreign target that is down. Neither may raise or mask an alert.
func TestRulesFire(t *testing.T) {
	var tests []object
	covered := map[string]bool{}
	for _, s := range scenarios() {
		var want []object
		for name := range strings.FieldsSeq(s.fires) {
			covered[name] = true
			want = append(want, object{"labels": fmt.Sprintf(`{alertname="Chancery%s",job="tested"}`, name), "value": 1})
		}
		foreign := []object{{"series": `up{job="foreign"}`, "values": "0+0x80"}}
		tests = append(tests, object{
			"interval": "1m", "input_series": slices.Concat(inputs("tested", s.changed), inputs("healthy", nil), foreign),
			"promql_expr_test": []object{{
				"expr":      `group by (alertname, job) (max_over_time(ALERTS{alertstate="firing"}[1d])) # ` + s.name,
				"eval_time": fmt.Sprint(cmp.Or(s.minutes, 20), "m"), "exp_samples": want,
			}},
		})
	}
	file, _ := filepath.Abs("../helm/chancery/files/alerts.yaml")
	promtool(t, "test", object{"rule_files": []string{file}, "evaluation_interval": "1m", "tests": tests})
	for _, s := range allSignals() {
		for _, a := range s.alerts {
			if !covered[a.name] {
				t.Errorf("no scenario makes %s fire", a.name)
			}
		}
	}
}

func TestPanelQueriesParse(t *testing.T) {
	var queries []object
	for i, s := range allSignals() {
		queries = append(queries, object{"record": fmt.Sprint("panel", i), "expr": s.panelQuery()})
	}
	promtool(t, "check", object{"groups": []object{{"name": "panels", "rules": queries}}})
}
