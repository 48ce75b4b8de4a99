package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func topics(r *request) (*page, error) {
	hot := loadReport(r, report.HotPartitions, report.TopicsQuery{})
	shared := r.loadShared()
	all, err := r.admin.Topics(r.Context())
	r.loading.Wait()
	if err != nil && all == nil {
		return nil, err
	}
	type row = kafkaadmin.Topic
	if r.FormValue("internal") == "" {
		all = slices.DeleteFunc(all, func(t row) bool { return t.Internal })
	}
	rows := matching(r, all, func(t row) string { return t.Name })
	rates := map[string]report.Rates{}
	for _, p := range hot.Value.Rows {
		sum := rates[p.Topic]
		sum.Add(p.Rates)
		rates[p.Topic] = sum
	}
	byName := byShownName(r, func(t row) string { return t.Name })
	slices.SortStableFunc(rows, byName)
	weights, weighErr := r.weigh(rows)
	byWeight := by(func(t row) int64 { return weights[t.Name] })
	t := paginate(r, rows, orders[row]{
		"name":       byName,
		"partitions": by(func(t row) int { return t.PartitionCount }),
		"records":    byWeight,
		"size":       byWeight,
		"in":         by(func(t row) float64 { return rates[t.Name].BytesInPerSecond }),
		"out":        by(func(t row) float64 { return rates[t.Name].BytesOutPerSecond }),
	})
	missing := append(r.admin.Measure(r.Context(), t.Rows), kafkaadmin.OfflineNote(t.Rows)...)
	var most float64
	for _, topic := range t.Rows {
		most = max(most, number(topic.StoredBytes()))
	}
	return &page{Template: "topics", Title: "Topics", Data: fields{
		"Table": t, "Count": len(all), "Largest": most, "Rates": rates, "Hot": hot, "HotIncomplete": lacks(hot), "Missing": missing,
		"Err": cmp.Or(err, weighErr, shared.Err), "Shared": shared.Value,
	}}, nil
}

// loadShared finds the topics that other tenants share with the user's. The reports of traffic leave those out.
func (r *request) loadShared() *panel[map[string]bool] {
	if r.tenant == "" {
		return new(panel[map[string]bool])
	}
	return load(r, func(admin *kafkaadmin.Admin) (map[string]bool, error) {
		names, err := admin.SharedTopics(r.Context())
		return lists.Index(names, func(name string) (string, bool) { return name, true }), err
	})
}

// weigh returns the sizes or the record counts of all topics, if the list is sorted by one of those. Otherwise only the topics of one
// page are measured, because measuring all takes too long.
func (r *request) weigh(topics []kafkaadmin.Topic) (weights map[string]int64, err error) {
	weights = map[string]int64{}
	switch strings.TrimPrefix(r.FormValue("sort"), "-") {
	case "size":
		var dirs []kafkaadmin.LogDir
		dirs, err = r.admin.LogDirs(r.Context())
		sizes := map[kafkaadmin.TopicPartition]int64{}
		for _, replica := range kafkaadmin.ReplicasOf(dirs) {
			sizes[replica.TopicPartition] = max(sizes[replica.TopicPartition], replica.SizeBytes)
		}
		for tp, size := range sizes {
			weights[tp.Topic] += size
		}
		remote, _ := r.admin.RemoteParts(r.Context(), topics) // The rows say which sizes are unknown.
		for tp, part := range remote {
			weights[tp.Topic] += int64(max(0, number(part.Bytes)))
		}
	case "records":
		partitions := lists.Flat(topics, func(t kafkaadmin.Topic) []kafkaadmin.Partition { return t.Partitions })
		var bounds kafkaadmin.Bounds
		bounds, err = r.admin.Bounds(r.Context(), partitions, kafkaadmin.ReadUncommitted)
		for tp, end := range bounds.End {
			weights[tp.Topic] += end - bounds.Start[tp]
		}
	}
	return weights, err
}

// ofTopic looks up the topic in the path, and passes the handler a page that has what the topic's heading needs.
func ofTopic(template string, handle func(*request, *kafkaadmin.Topic, *page) (*page, error)) func(*request) (*page, error) {
	return func(r *request) (*page, error) {
		found, err := r.admin.Topics(r.Context(), r.PathValue("topic"))
		if err != nil {
			return nil, err
		}
		t := &found[0]
		return handle(r, t, &page{Template: template, Title: r.shown(t.Name), Data: fields{"Topic": t, "May": r.topicRights(t.Name)}})
	}
}

func topicOverview(r *request, t *kafkaadmin.Topic, p *page) (*page, error) {
	q := report.TopicsQuery{Topics: []string{t.Name}}
	p.Data["Throughput"] = loadReport(r, report.Throughput, report.ThroughputQuery{Topics: q.Topics})
	p.Data["Diagnosis"] = r.loadDiagnosis(sideTimeout, diagnose.Options{Topics: q.Topics})
	lag := loadReport(r, report.Lag, report.LagQuery{Topics: q.Topics, NotBegun: true, Query: report.Query{Limit: 2 * topRows}})
	p.Data["Blockers"] = r.loadBlockers(t.Name)
	hot := loadReport(r, report.HotPartitions, q)
	shared := r.loadShared()
	p.Data["Retention"] = load(r, func(admin *kafkaadmin.Admin) ([]string, error) {
		configs, err := admin.Configs(r.Context(), kafkaadmin.Resource{Kind: kafkaadmin.TopicResource, Name: q.Topics[0]})
		if err != nil {
			return nil, err
		}
		return retention(configs), nil
	})
	measured := []kafkaadmin.Topic{*t}
	p.Data["Missing"] = append(r.admin.Measure(r.Context(), measured), kafkaadmin.OfflineNote(measured)...)
	*t = measured[0]
	r.loading.Wait()
	p.Data["Lag"] = lag
	p.Data["LagIncomplete"] = lacks(lag)
	p.Data["UnknownLag"] = unknownLagOf(lag.Value.Rows)
	p.Data["IsShared"] = shared.Value[t.Name]
	p.Data["HotIncomplete"] = lacks(hot) || shared.Value[t.Name]
	p.Data["SharedErr"] = shared.Err
	type row struct {
		kafkaadmin.Partition
		BytesInPerSecond, Records float64
	}
	rates := lists.Index(hot.Value.Rows, func(l report.PartitionLoad) (int32, float64) { return l.Partition, l.BytesInPerSecond })
	rows := lists.Map(t.Partitions, func(p kafkaadmin.Partition) row {
		return row{p, rates[p.Partition], number(p.EndOffset) - max(0, number(p.StartOffset))}
	})
	p.Data["Table"] = paginate(r, rows, orders[row]{
		"in":      by(func(p row) float64 { return p.BytesInPerSecond }),
		"size":    by(func(p row) float64 { return number(p.SizeBytes) + max(0, number(p.RemoteBytes)) }),
		"records": by(func(p row) float64 { return p.Records }),
	})
	return p, nil
}

// retentionLimit returns retention.ms or retention.bytes, and whether records are deleted by it.
func retentionLimit(values map[string]string, key string) (int64, bool) {
	n, err := strconv.ParseInt(values[key], 10, 64)
	return n, err == nil && n >= 0 && n < math.MaxInt64 && strings.Contains(values["cleanup.policy"], "delete")
}

// retention says how long a topic keeps records: a headline, and then qualifiers.
func retention(configs []kafkaadmin.Config) []string {
	values := kafkaadmin.ValuesInForce(configs)
	words := []string{"No time limit"}
	if ms, ok := retentionLimit(values, "retention.ms"); ok {
		words[0] = formatSeconds(float64(ms) / 1000)
	}
	if size, ok := retentionLimit(values, "retention.bytes"); ok {
		words = append(words, "up to "+formatBytes(size)+" per partition")
	}
	if strings.Contains(values["cleanup.policy"], "compact") {
		words = append(words, "compacted")
	}
	if configdef.RemoteStorageEnable.In(values) {
		words = append(words, "tiered")
	}
	return words
}
