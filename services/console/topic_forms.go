package console

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// topicRules returns the rules for the user's new topics; none if the user may not see them, since a refusal explains itself.
func (r *request) topicRules() []report.TopicRule {
	rules, _ := report.TopicRules.Get(r.Context(), r.kafka, report.TenantQuery{})
	return slices.DeleteFunc(rules.Rows, func(rule report.TopicRule) bool { return rule.Tenant != "" && r.tenant == "" })
}

func createTopic(r *request) (*page, error) {
	form := &page{Template: "new-topic", Title: "New topic", Data: fields{"Rules": r.topicRules(), "Defaults": r.topicDefaults()}}
	return r.submit(form, func() (*page, error) {
		partitions, partitionsErr := integer("Partitions", r.FormValue("partitions"), 1, math.MaxInt32)
		replicas, replicasErr := integer("Replicas", r.FormValue("replicas"), 1, math.MaxInt16)
		configs, err := r.postedSettings("retention.ms", "retention.bytes", "cleanup.policy", "remote.storage.enable", "local.retention.ms")
		if err := errors.Join(partitionsErr, replicasErr, err); err != nil {
			return nil, err
		}
		spec := kafkaadmin.TopicSpec{Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: map[string]string{}}
		name, err := r.postedName(tenantname.Topic, "name")
		if err != nil {
			return nil, err
		}
		var alterations []kafkaadmin.Alteration
		for _, c := range configs {
			spec.Configs[c.Key] = string(c.Value)
			alterations = append(alterations, kafkaadmin.Alteration{
				Resource:     kafkaadmin.Resource{Kind: kafkaadmin.TopicResource, Name: name},
				ConfigChange: kafkaadmin.ConfigChange{Name: c.Key, Value: spec.Configs[c.Key]},
			})
		}
		if _, err := r.admin.CreateTopics(r.Context(), spec, name); err != nil {
			return nil, err
		}
		return r.done(nil, topicPath(name), "Created topic %s.%s", r.shown(name), r.remarks(alterations...))
	})
}

func growTopic(r *request, t *kafkaadmin.Topic, form *page) (*page, error) {
	if err := r.pin("topic "+r.shown(t.Name), t.ID); err != nil {
		return nil, err
	}
	return r.submit(form, func() (*page, error) {
		total, err := integer("The new total", cmp.Or(r.FormValue("total"), "0"), int64(t.PartitionCount)+1, math.MaxInt32)
		if err == nil {
			err = r.admin.GrowTopic(r.Context(), t.Name, int32(total), false)
		}
		return r.done(err, topicPath(t.Name), "Topic %s now has %d partitions.", r.shown(t.Name), total)
	})
}

// destroyTopic confirms a change that takes all records of a topic.
func (r *request) destroyTopic(kind kafkaadmin.TopicChange, verb, name, consequence string, change func() (*page, error)) (*page, error) {
	if err := kafkaadmin.CheckOrdinary(name); err != nil {
		return nil, badInput("Nothing was changed: %v. Only the command line can do that, with --internal.", err)
	}
	found, err := r.admin.Topics(r.Context(), name)
	if len(found) == 0 {
		return nil, err
	}
	if err := r.pin("topic "+r.shown(name), found[0].ID); err != nil {
		return nil, err
	}
	if err := r.precheck(func() error { _, err := r.admin.Admitted(r.Context(), kind, name); return err }); err != nil {
		return nil, err
	}
	cost := func() kafkaadmin.Cost { return r.admin.Cost(r.Context(), kafkaadmin.Deletions(name)...) }
	p, err := r.confirmCost(confirmation{verb, name, consequence, name, topicPath(name)}, cost, change)
	if err == nil && p.Template == "confirm" {
		p.Data["Recovery"] = r.wayBack(found[0])
	}
	return p, err
}

// wayBack says what the recovery points keep of a topic.
func (r *request) wayBack(t kafkaadmin.Topic) string {
	ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
	defer cancel()
	result, err := r.restorable(ctx, report.TopicsQuery{Topics: []string{t.Name}})
	kept, found := lists.Find(result.Rows, func(row report.RestorableTopic) bool { return row.TopicID == t.ID && !row.To.IsZero() })
	switch {
	case found:
		return "Until its recovery points expire, the topic can be restored as it was at " + pointTime(kept.To) + " UTC. Later records cannot."
	case errcode.Of(err) == errcode.PolicyViolation:
		return "The cluster keeps no recovery points, so nothing can be restored."
	case err != nil || len(result.Missing) > 0:
		return "Whether a recovery point has this topic is unknown."
	}
	return "No recovery point has this topic yet, so nothing can be restored."
}

func emptyTopic(r *request) (*page, error) {
	name := r.PathValue("topic")
	const consequence = "This deletes all records. The topic, its settings and the offsets of groups remain."
	return r.destroyTopic(kafkaadmin.Trimming, "Empty topic", name, consequence, func() (*page, error) {
		plan, err := r.admin.PlanTrim(r.Context(), kafkaadmin.BeforeEnd(0), kafkaadmin.Selection{Topic: name})
		if err == nil {
			err = r.admin.Trim(r.Context(), plan)
		}
		return r.done(err, topicPath(name), "Deleted all records of %s.", r.shown(name))
	})
}

func deleteTopic(r *request) (*page, error) {
	name := r.PathValue("topic")
	const consequence = "This deletes the topic, its records in every tier, and the offsets that groups have for it."
	return r.destroyTopic(kafkaadmin.Deleting, "Delete topic", name, consequence, func() (*page, error) {
		_, err := r.admin.DeleteTopics(r.Context(), name)
		return r.done(err, "/topics", "Deleted topic %s.", r.shown(name))
	})
}
