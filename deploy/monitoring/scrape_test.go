package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func scrape(t *testing.T, all *testkit.All) string {
	t.Helper()
	resp, err := http.Get("http://" + all.Admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// use produces to a new topic and commits an offset.
func use(t *testing.T, bootstrap string, configs map[string]*string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(bootstrap))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, configs, "t"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	if err := kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
}

// consumeAndFail reads what use has written as a member of a group, and then has one record refused.
func consumeAndFail(t *testing.T, bootstrap string) *kgo.Client {
	t.Helper()
	client := testkit.NewClient(t, kgo.SeedBrokers(bootstrap), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("t"))
	testkit.Must(t, client.PollFetches(t.Context()).Err())
	if client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: time.Now().AddDate(1, 0, 0)}).FirstErr() == nil {
		t.Fatal("a record of next year was accepted, want INVALID_TIMESTAMP")
	}
	return client
}

func TestScrapeIsSmall(t *testing.T) {
	t.Parallel()
	for _, perReplica := range []bool{true, false} {
		all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"metrics.per.replica.enable": fmt.Sprint(perReplica)}})
		use(t, all.Bootstrap, nil)
		text := scrape(t, all)
		if len(text) > 200_000 {
			t.Errorf("a scrape has %d bytes, want at most 200,000", len(text))
		}
		if empty := regexp.MustCompile(`(?m)^.*(le="\+Inf"|gateway_requests_total|coordinator_records_total).* 0$`).FindString(text); empty != "" {
			t.Errorf("got the empty series %s, want none", empty)
		}
		if got := strings.Contains(text, "chancery_storage_log_end_offset"); got != perReplica {
			t.Errorf("series of replicas: got %v, want %v", got, perReplica)
		}
	}
}

// documentedSeries makes up series from docs/reference/metrics.md, which is generated from the code, for metrics that need a hanging
// transaction, a damaged log, several zones or mutual TLS between services.
func documentedSeries(t *testing.T, names ...string) (text string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if row := regexp.MustCompile(name + "` . (?:gauge|counter) . ([^|]*) ").FindSubmatch(page); row != nil {
			text += name + "{" + strings.ReplaceAll(string(row[1]), ", ", "=,") + "=}\n"
		}
	}
	return text
}

// labelPattern matches the label that a query's matcher names, with its value unless that is excluded.
func labelPattern(matcher string) string {
	if name, pattern, ok := strings.Cut(matcher, "=~"); ok {
		return name + "=" + pattern
	}
	if name, _, ok := strings.Cut(matcher, "!="); ok {
		return name + "="
	}
	return regexp.QuoteMeta(matcher)
}

// missing lists the metrics, label values and labels that a query or its legend names and a scrape lacks.
func missing(text, query, legend string) (lacks []string) {
	var matched string
	for _, m := range selector.FindAllStringSubmatch(query, -1) {
		for matcher := range strings.SplitSeq(m[2], ",") {
			line := regexp.MustCompile(`\n` + m[1] + `\b.*` + labelPattern(matcher) + `.*`).FindString(text)
			matched += line
			if line == "" {
				lacks = append(lacks, m[0])
			}
		}
	}
	labels := strings.Fields(legend)
	for _, m := range regexp.MustCompile(`\b(?:by|on) \(([^)]*)\)`).FindAllStringSubmatch(query, -1) {
		labels = append(labels, strings.Split(m[1], ", ")...)
	}
	for _, label := range labels {
		ofTarget := slices.Contains([]string{"namespace", "job", "instance"}, label)
		if !ofTarget && !regexp.MustCompile(`[{,]`+label+`=`).MatchString(matched) {
			lacks = append(lacks, fmt.Sprintf("the label %s of %s", label, query))
		}
	}
	return lacks
}

func TestNamesAndLabelsAreScraped(t *testing.T) {
	t.Parallel()
	logins := testkit.NewLogins(t)
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600))
	properties := map[string]string{
		"recovery.points.enable": "true", "recovery.points.key.file": key,
		"otlp.endpoint": testkit.StartCollector(t).URL, "remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "100",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
	}
	maps.Copy(properties, logins.Properties)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	use(t, logins.Open, map[string]*string{"remote.storage.enable": new("true")})
	consumeAndFail(t, logins.Open)
	others := "up 1\n" + documentedSeries(t, "chancery_storage_late_transaction_age_seconds",
		"chancery_storage_log_cleaner_uncleanable_partitions_count", "chancery_cluster_certificate_expiry_timestamp_seconds",
		"chancery_cluster_certificate_reload_failed", "chancery_link_down", "chancery_storage_follower_slow")
	others += documentedSeries(t, "chancery_tiering_relay_suspended", "chancery_gateway_relay_bytes_total", "chancery_controller_setting_disagreement")
	others += documentedSeries(t, "chancery_cross_zone_bytes_total", "chancery_cross_zone_topic_bytes_total", "chancery_cross_zone_tenant_bytes_total")
	others += documentedSeries(t, "chancery_mirroring_bytes_total", "chancery_mirroring_lag_records", "chancery_mirroring_lag_seconds",
		"chancery_mirroring_stopped_partitions", "chancery_mirroring_source_reachable", "chancery_mirroring_source_grew_offsets",
		"chancery_mirroring_group_offsets_age_seconds", "chancery_mirroring_tenants_without_standby")
	others += documentedSeries(t, "chancery_tiering_faulty_segments", "chancery_tiering_lost_offsets")
	others += documentedSeries(t, "chancery_tiering_compaction_dirty_bytes", "chancery_tiering_compaction_overdue_seconds",
		"chancery_tiering_compaction_errors_total")
	createTenant(t, all)
	wait.Until(t, "all series of the alerts and panels", func() error {
		var lacks []string
		text := scrape(t, all) + others
		for _, s := range allSignals() {
			lacks = append(lacks, missing(text, expand(s.query), s.legend)...)
			for _, a := range s.alerts {
				lacks = append(lacks, missing(text, expand(a.when), "")...)
			}
		}
		if lacks != nil {
			return fmt.Errorf("/metrics lacks:\n%s", strings.Join(lacks, "\n"))
		}
		return nil
	})
}

func createTenant(t *testing.T, all *testkit.All) {
	resp, err := http.Post("http://"+all.Admin+"/tenants/acme/create", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("create a tenant: got %s, want 200", resp.Status)
	}
}
