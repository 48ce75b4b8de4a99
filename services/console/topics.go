package console

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func topics(r *request) (*page, error) {
	hot := loadReport(r, report.HotPartitions, report.Query{})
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
		"Err": cmp.Or(err, weighErr),
	}}, nil
}

// weigh returns the sizes or record counts of all topics, if the order depends on them. Measuring both takes too long for that.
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
		remote, _ := r.admin.RemoteSizes(r.Context(), topics) // The rows say which sizes are unknown.
		for tp, size := range remote {
			weights[tp.Topic] += int64(max(0, number(size)))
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
	q := report.Query{Topics: []string{t.Name}}
	p.Data["Throughput"] = loadReport(r, report.Throughput, q)
	p.Data["Diagnosis"] = r.loadDiagnosis(sideTimeout, diagnose.Options{Topics: q.Topics})
	lag := loadReport(r, report.Lag, report.Query{Topics: q.Topics, Limit: 2 * topRows})
	p.Data["Blockers"] = r.loadBlockers(t.Name)
	hot := loadReport(r, report.HotPartitions, q)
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
	p.Data["HotIncomplete"] = lacks(hot)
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
	values := kafkaadmin.Values(configs)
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

// topicRules returns the rules for the user's new topics; none if the user may not see them, since a refusal explains itself.
func (r *request) topicRules() []report.TopicRule {
	rules, _ := report.TopicRules.Get(r.Context(), r.kafka, report.Query{})
	return slices.DeleteFunc(rules.Rows, func(rule report.TopicRule) bool { return rule.Tenant != "" && r.tenant == "" })
}

// checkHasUnit refuses a bare number in a field of retention. Its label names no unit, and whoever types 7 does not want to lose
// the records after 7 ms. Negative numbers are Kafka's marks, such as -1 for forever.
func (r *request) checkHasUnit(label, key string) error {
	text := strings.TrimSpace(r.PostFormValue(key))
	n, err := strconv.ParseFloat(text, 64)
	isBare := err == nil && n >= 0
	if !isBare {
		return nil
	}
	unit := units.Of(key)
	return badInput("%s needs a unit, because %.40q alone would mean %s. Type a value such as %s.", label, text, unit, unit.Examples())
}

func createTopic(r *request) (*page, error) {
	form := &page{Template: "new-topic", Title: "New topic", Data: fields{"Rules": r.topicRules(), "Defaults": r.topicDefaults()}}
	return r.submit(form, func() (*page, error) {
		partitions, partitionsErr := integer("Partitions", r.FormValue("partitions"), 1, math.MaxInt32)
		replicas, replicasErr := integer("Replicas", r.FormValue("replicas"), 1, math.MaxInt16)
		configs, err := r.postedSettings("retention.ms", "retention.bytes", "cleanup.policy", "remote.storage.enable", "local.retention.ms")
		unitsErr := errors.Join(
			r.checkHasUnit("Retention time", "retention.ms"),
			r.checkHasUnit("Retention size", "retention.bytes"),
			r.checkHasUnit("Time on local disks", "local.retention.ms"),
		)
		if err := errors.Join(partitionsErr, replicasErr, unitsErr, err); err != nil {
			return nil, err
		}
		spec := kafkaadmin.TopicSpec{Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: map[string]string{}}
		name, err := r.postedName(tenantname.Topic, "name")
		if err != nil {
			return nil, err
		}
		var alterations []kafkaadmin.Alteration
		for _, c := range configs {
			spec.Configs[c.Key] = strings.TrimSpace(string(c.Value))
			alterations = append(alterations, kafkaadmin.Alteration{
				Resource:     kafkaadmin.Resource{Kind: kafkaadmin.TopicResource, Name: name},
				ConfigChange: kafkaadmin.ConfigChange{Name: c.Key, Value: spec.Configs[c.Key]},
			})
		}
		_, err = r.admin.CreateTopics(r.Context(), spec, name)
		warnings := r.remarks(alterations...)
		return r.done(err, topicPath(name), "Created topic %s.%s", r.shown(name), warnings)
	})
}

func growTopic(r *request, t *kafkaadmin.Topic, form *page) (*page, error) {
	return r.submit(form, func() (*page, error) {
		total, err := integer("The new total", cmp.Or(r.FormValue("total"), "0"), int64(t.PartitionCount)+1, math.MaxInt32)
		if err == nil {
			err = r.admin.GrowTopic(r.Context(), t.Name, int32(total), false)
		}
		return r.done(err, topicPath(t.Name), "Topic %s now has %d partitions.", r.shown(t.Name), total)
	})
}

// destroyTopic confirms a change that takes all records of a topic.
func (r *request) destroyTopic(verb, name, consequence string, change func() (*page, error)) (*page, error) {
	if err := kafkaadmin.CheckOrdinary(name); err != nil {
		return nil, badInput("Nothing was changed: %v. Only the command line can do that, with --internal.", err)
	}
	cost := func() kafkaadmin.Cost { return r.admin.Cost(r.Context(), kafkaadmin.Deletions(name)...) }
	return r.confirmCost(confirmation{verb, name, consequence, name, topicPath(name)}, cost, change)
}

func emptyTopic(r *request) (*page, error) {
	name := r.PathValue("topic")
	const consequence = "This permanently deletes all records. The topic, its settings and the offsets of groups remain."
	return r.destroyTopic("Empty topic", name, consequence, func() (*page, error) {
		plan, err := r.admin.PlanTrim(r.Context(), kafkaadmin.BeforeEnd(0), kafkaadmin.Selection{Topic: name})
		if err == nil {
			err = r.admin.Trim(r.Context(), plan)
		}
		return r.done(err, topicPath(name), "Deleted all records of %s.", r.shown(name))
	})
}

func deleteTopic(r *request) (*page, error) {
	name := r.PathValue("topic")
	const consequence = "This permanently deletes the topic, its records in every tier, and the offsets that groups have for it."
	return r.destroyTopic("Delete topic", name, consequence, func() (*page, error) {
		_, err := r.admin.DeleteTopics(r.Context(), name)
		return r.done(err, "/topics", "Deleted topic %s.", r.shown(name))
	})
}
