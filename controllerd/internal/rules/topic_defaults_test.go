package rules

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func newTieringWorld(t *testing.T) *world {
	w := newWorld(t, map[string]string{
		"remote.log.storage.system.enable": "true", "log.remote.storage.enable": "true",
		"log.local.retention.ms": "600", "log.remote.copy.lag.ms": "200",
	})
	w.up(1)
	return w
}

// tieringOf describes local.retention.ms and remote.storage.enable, each with a star if it is the topic's own.
func (w *world) tieringOf(topic string) string {
	layers := metadata.Layers(w.m.Image(), w.m.node(), metadata.ResourceTopic, topic)
	var values []string
	for _, e := range layers.Describe(configdef.TopicResource, []string{"local.retention.ms", remoteStorageEnable}) {
		value := *e.Value
		if e.Source == configdef.DynamicTopic {
			value += "*"
		}
		values = append(values, value)
	}
	return strings.Join(values, " ")
}

func TestWhichNewTopicsAreTiered(t *testing.T) {
	off := map[string]string{tenant.TieredKey: "false"}
	short := map[string]string{tenant.LocalRetentionMsKey: "300"}
	for name, test := range map[string]struct {
		topic, configs, want string
		tenant               map[string]string
		rule                 topicpolicy.Rule
	}{
		"plain":                      {topic: "a", want: "600 true"},
		"it declines":                {topic: "a", configs: "remote.storage.enable false", want: "600 false*"},
		"a short retention":          {topic: "a", configs: "retention.ms 100", want: "-2 true"},
		"it asks, with a short one":  {topic: "a", configs: "retention.ms 100 remote.storage.enable true", want: "-2 true*"},
		"its own configs conflict":   {topic: "a", configs: "retention.ms 100 local.retention.ms 900", want: "900* false"},
		"a repartition topic":        {topic: "a", configs: "cleanup.policy delete retention.ms -1", want: "600 true"},
		"compacted":                  {topic: "a", configs: "cleanup.policy compact", want: "600 false"},
		"a windowed changelog":       {topic: "a", configs: "cleanup.policy compact,delete retention.ms 100", want: "600 false"},
		"internal":                   {topic: "__share_group_state", want: "600 false"},
		"a tenant's schemas":         {topic: "_schemas", tenant: short, want: "600 false"},
		"the tenant declines":        {topic: "a", tenant: off, want: "600 false"},
		"the tenant's retention":     {topic: "a", tenant: short, want: "300 true"},
		"a policy requires it":       {topic: "a", rule: topicpolicy.Rule{Subject: remoteStorageEnable, Allowed: []string{"true"}}, want: "600 true"},
		"a policy rules it out":      {topic: "a", rule: topicpolicy.Rule{Subject: remoteStorageEnable, Allowed: []string{"false"}}, want: "600 false"},
		"a policy forbids to set it": {topic: "a", rule: topicpolicy.Rule{Subject: remoteStorageEnable, Forbidden: true}, want: "600 true"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTieringWorld(t)
			topic := test.topic
			if test.tenant != nil {
				topic = w.limitedTenant(maps.Clone(test.tenant)).Add(topic)
			}
			if r := test.rule; r.Subject != "" {
				w.outcomeFor("", topicpolicy.Request("", r.Subject, r.Encode()))
			}
			w.mustCreate(newTopic(topic, 1, 1, strings.Fields(test.configs)...))
			if got := w.tieringOf(topic); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestATopicKeepsItsTieringDefaults(t *testing.T) {
	w := newTieringWorld(t)
	topic := w.limitedTenant(map[string]string{tenant.LocalRetentionMsKey: "300"}).Add("a")
	id := w.mustCreate(newTopic(topic, 1, 1)).ID
	set := func(key, value string) kmsg.Request {
		return incremental(kmsg.ConfigResourceTypeTopic, topic, alteration(key, kmsg.IncrementalAlterConfigOpSet, value))
	}
	unset := func(key string) kmsg.Request {
		return incremental(kmsg.ConfigResourceTypeTopic, topic, alteration(key, kmsg.IncrementalAlterConfigOpDelete, ""))
	}
	replaceAll := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}}
	defaultOff := incremental(kmsg.ConfigResourceTypeBroker, "", alteration(tenant.TieredKey, kmsg.IncrementalAlterConfigOpSet, "false"))
	forbid := topicpolicy.Rule{Subject: "local.retention.ms", Forbidden: true}
	for i, step := range []struct {
		req  kmsg.Request
		code errcode.Code
		want string
	}{
		{req: defaultOff, want: "300 true"},
		{req: set("local.retention.ms", "300"), want: "300* true"},
		{req: unset("local.retention.ms"), want: "300 true"},
		{req: topicpolicy.Request("", forbid.Subject, forbid.Encode()), want: "300 true"},
		{req: set("retention.ms", "100"), want: "-2 true"},
		{req: replaceAll, want: "300 true"},
		{req: unset(remoteStorageEnable), want: "300 true"},
		{req: set("remote.log.copy.disable", "true"), want: "-2 true"},
		{req: replaceAll, want: "300 true"},
		{req: set("cleanup.policy", "compact"), code: errcode.InvalidConfig, want: "300 true"},
		{req: set(remoteStorageEnable, "false"), code: errcode.InvalidConfig, want: "300 true"},
		{req: set(remoteStorageEnable, "true"), want: "300 true*"},
		{req: replaceAll, want: "300 true"},
		{req: set("remote.log.delete.on.disable", "true"), want: "300 true"},
		{req: set(remoteStorageEnable, "false"), want: "300 false*"},
		{req: unset(remoteStorageEnable), want: "300 true"},
		{req: set(remoteStorageEnable, "false"), want: "300 false*"},
		{req: set("cleanup.policy", "compact"), want: "300 false*"},
		{req: unset(remoteStorageEnable), want: "300 false"},
	} {
		code := w.outcomeFor("", step.req)
		if got := w.tieringOf(topic); code != step.code || got != step.want {
			t.Fatalf("step %d: got %s and %s, want %s and %s", i, code.Name(), got, step.code.Name(), step.want)
		}
	}
	w.outcomeFor("", &kmsg.DeleteTopicsRequest{TopicNames: []string{topic}})
	if marks := w.m.Image().Config(metadata.ResourceDefaultMarks, id.String()); len(marks) > 0 {
		t.Errorf("a deleted topic has the marks %v, want none", marks)
	}
}

func TestTieringDefaultsMakeNoRequestTooLarge(t *testing.T) {
	var topics []kmsg.CreateTopicsRequestTopic
	for i := range 2 {
		topics = append(topics, newTopic(fmt.Sprint(i), batchlimit.MaxRecords/2-1, 1))
	}
	newTieringWorld(t).mustCreate(topics...)
}

func TestTieringByDefaultNeedsTieredStorage(t *testing.T) {
	w := newWorld(t, nil)
	ofTenant, _ := tenant.Request("acme", tenant.Create, map[string][]string{tenant.TieredKey: {"true"}})
	ofCluster := incremental(kmsg.ConfigResourceTypeBroker, "", alteration(tenant.TieredKey, kmsg.IncrementalAlterConfigOpSet, "true"))
	for _, req := range []kmsg.Request{ofTenant, ofCluster} {
		if code := w.outcomeFor("", req); code != errcode.InvalidConfig {
			t.Errorf("%+v: got %s, want INVALID_CONFIG", req, code.Name())
		}
	}
}

func TestTheShorterRetentionAppliesAfterAChangeOfTheClusters(t *testing.T) {
	w := newTieringWorld(t)
	w.mustCreate(newTopic("a", 1, 1, "retention.ms", "500"))
	for _, step := range []struct{ cluster, want string }{{"400", "400 true"}, {"900", "-2 true"}} {
		code := w.alter(incremental(kmsg.ConfigResourceTypeBroker, "", alteration("log.local.retention.ms", kmsg.IncrementalAlterConfigOpSet, step.cluster)))
		if got := w.tieringOf("a"); code != errcode.None || got != step.want {
			t.Errorf("%+v: got %s and %s", step, code.Name(), got)
		}
	}
}

func TestTheClustersRetentionMayFallBelowItsDefaultLocalOne(t *testing.T) {
	w := newTieringWorld(t)
	w.mustCreate(newTopic("old", 1, 1))
	for _, step := range []struct{ retention, want string }{{"100", "-2 true"}, {"900", "600 true"}} {
		code := w.alter(incremental(kmsg.ConfigResourceTypeBroker, "", alteration("log.retention.ms", kmsg.IncrementalAlterConfigOpSet, step.retention)))
		w.mustCreate(newTopic(step.retention, 1, 1))
		if old, created := w.tieringOf("old"), w.tieringOf(step.retention); code != errcode.None || old != step.want || created != step.want {
			t.Errorf("%+v: got %s, with %s for the old topic and %s for a new one", step, code.Name(), old, created)
		}
	}
}

func TestATenantsDefaultRetention(t *testing.T) {
	w := newTieringWorld(t)
	prefix := w.limitedTenant(map[string]string{tenant.RetentionMsKey: "500"})
	rule := topicpolicy.Rule{Subject: "retention.ms", Max: "1000"}
	w.outcomeFor("", topicpolicy.Request("", rule.Subject, rule.Encode()))
	for name, test := range map[string]struct{ configs, want string }{
		"plain":    {"", "500 -2 true"},
		"own":      {"retention.ms 900", "900 600 true"},
		"untiered": {"remote.storage.enable false", "500 600 false*"},
		"windowed": {"cleanup.policy compact,delete", "500 600 false"},
	} {
		topic := prefix.Add(name)
		w.mustCreate(newTopic(topic, 1, 1, strings.Fields(test.configs)...))
		w.outcomeFor("", incremental(kmsg.ConfigResourceTypeTopic, topic, alteration("max.message.bytes", kmsg.IncrementalAlterConfigOpSet, "9999")))
		if got := w.m.Image().Config(metadata.ResourceTopic, topic)["retention.ms"] + " " + w.tieringOf(topic); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// describedRetention returns a topic's retention.ms, and the value that DescribeConfigs lists behind it.
func (w *world) describedRetention(topic string) (value, next string) {
	e := metadata.Layers(w.m.Image(), w.m.node(), metadata.ResourceTopic, topic).Describe(configdef.TopicResource, []string{"retention.ms"})[0]
	if e.Source == configdef.DynamicTopic {
		next = *e.Synonyms[1].Value
	}
	return *e.Value, next
}

func TestARemovedRetentionWithoutAFormerValue(t *testing.T) {
	for name, test := range map[string]struct {
		tenant, want string
		rule         topicpolicy.Rule
		code         errcode.Code
	}{
		"the tenant's is longer":   {tenant: "9000", want: "9000"},
		"the tenant's is forever":  {tenant: "-1", want: "-1"},
		"the cluster's is longer":  {tenant: "500", want: "5000"},
		"only the tenant's fits":   {tenant: "500", rule: topicpolicy.Rule{Max: "1000"}, want: "500"},
		"only the cluster's fits":  {tenant: "9000", rule: topicpolicy.Rule{Max: "6000"}, want: "5000"},
		"a default is always fine": {tenant: "9000", rule: topicpolicy.Rule{Max: "1000", OrDefault: true}, want: "9000"},
		"neither fits":             {tenant: "9000", rule: topicpolicy.Rule{Max: "1000"}, want: "9000", code: errcode.PolicyViolation},
	} {
		w := newWorld(t, map[string]string{"log.retention.ms": "5000"})
		w.up(1)
		topic := w.limitedTenant(map[string]string{tenant.RetentionMsKey: test.tenant}).Add("a")
		if test.rule.Max != "" {
			test.rule.Subject = "retention.ms"
			w.outcomeFor("", topicpolicy.Request("acme", test.rule.Subject, test.rule.Encode()))
		}
		w.mustCreate(newTopic(topic, 1, 1, "retention.ms", "900"))
		_, announced := w.describedRetention(topic)
		code := w.outcomeFor("", changing(kmsg.ConfigResourceTypeTopic, topic, "-retention.ms"))
		got, _ := w.describedRetention(topic)
		if code != test.code || announced != test.want || (code == errcode.None && got != test.want) {
			t.Errorf("%s: got %s and %s, announced as %s; want %s and %s", name, code.Name(), got, announced, test.code.Name(), test.want)
		}
	}
}

func TestSettingAndRemovingAConfigChangesNothing(t *testing.T) {
	limits := tenantDefaults()
	value := rapid.SampledFrom([]string{"-1", "300", "600", "9000"})
	rapid.Check(t, func(r *rapid.T) {
		w := newTieringWorld(t)
		defaults := func() map[string]string {
			drawn := map[string]string{}
			for _, key := range rapid.SliceOfDistinct(rapid.SampledFrom(limits), rapid.ID).Draw(r, "the tenant's defaults") {
				drawn["log."+key] = value.Draw(r, key)
			}
			return drawn
		}
		topic := w.limitedTenant(defaults()).Add("a")
		w.mustCreate(newTopic(topic, 1, 1))
		resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}
		before := w.m.configsOf(resource)
		for range rapid.IntRange(1, 6).Draw(r, "steps") {
			key := rapid.SampledFrom(limits).Draw(r, "key")
			word := rapid.SampledFrom([]string{key + "=" + value.Draw(r, "value"), "-" + key, "segment.ms=9999999"}).Draw(r, "change")
			w.outcomeFor("", changing(kmsg.ConfigResourceTypeTopic, topic, word))
			records, err := w.m.tenants().Records("acme", tenant.Alter, defaults())
			if err != nil {
				r.Fatal(err)
			}
			w.apply(Decision{Records: records})
		}
		code := w.outcomeFor("", replacing(kmsg.ConfigResourceTypeTopic, topic, ""))
		after := w.m.configsOf(resource)
		if code != errcode.None || len(after.Resource) > 0 || !maps.Equal(after.TopicDefaults, before.TopicDefaults) || !maps.Equal(after.marks, before.marks) {
			r.Fatalf("got %s, and %v behind %v; want %v", code.Name(), after.TopicDefaults, after.Resource, before.TopicDefaults)
		}
	})
}

func TestAFilesRetentionBringsTheDefaultLocalOneBack(t *testing.T) {
	w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
	w.startStorageWith("log.retention.ms=100")
	topic := w.limitedTenant(map[string]string{tenant.TieredKey: "true", tenant.LocalRetentionMsKey: "300"}).Add("a")
	w.mustCreate(newTopic(topic, 1, 1))
	for _, step := range []struct{ line, want string }{{"log.retention.hours=1", "300 true"}, {"log.retention.ms=200", "-2 true"}} {
		w.startStorageWith(step.line)
		if got := w.tieringOf(topic); got != step.want {
			t.Errorf("after %s: got %s, want %s", step.line, got, step.want)
		}
	}
}

func TestTheMarksOfDefaultsMakeNoChangeTooLarge(t *testing.T) {
	w := newTieringWorld(t)
	prefix := w.limitedTenant(map[string]string{"max.topics": "unlimited"})
	req := &kmsg.IncrementalAlterConfigsRequest{}
	for i := range batchlimit.MaxRecords / 4 {
		topic := prefix.Add(fmt.Sprint(i))
		w.apply(Decision{Records: []metarecord.Record{
			&metarecord.TopicRecord{Name: topic, TopicID: uuid.UUID{1, byte(i), byte(i >> 8)}},
			(&metadata.Partition{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}).Record(uuid.UUID{1, byte(i), byte(i >> 8)}, 0),
		}})
		req.Resources = append(req.Resources, changing(kmsg.ConfigResourceTypeTopic, topic, "retention.ms=900 retention.bytes=900 segment.jitter.ms=1").Resources...)
	}
	if code := w.alter(req); code != errcode.None {
		t.Errorf("got %s, want success", code.Name())
	}
}
