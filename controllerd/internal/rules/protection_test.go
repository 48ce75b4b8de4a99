package rules

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const protection = string(configdef.DeletionProtectionEnable)

// changing returns a request from words such as key=value, key+=entry, and -key for a removal.
func changing(kind kmsg.ConfigResourceType, name, words string) *kmsg.IncrementalAlterConfigsRequest {
	req := incremental(kind, name)
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		op := kmsg.IncrementalAlterConfigOpSet
		switch {
		case strings.HasPrefix(key, "-"):
			op = kmsg.IncrementalAlterConfigOpDelete
		case strings.HasSuffix(key, "+"):
			op = kmsg.IncrementalAlterConfigOpAppend
		}
		req.Resources[0].Configs = append(req.Resources[0].Configs, alteration(strings.Trim(key, "+-"), op, value))
	}
	return req
}

// replacing returns an AlterConfigs request from words such as key=value.
func replacing(kind kmsg.ConfigResourceType, name, words string) *kmsg.AlterConfigsRequest {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}}
}

// startStorageWith registers a new process of node 1, whose file has a line.
func (w *world) startStorageWith(line string) {
	w.t.Helper()
	if w.m.image.Broker(1) == nil {
		w.apply(Decision{Records: append(w.m.DecideSettings().Records, clustersettings.Founded())})
	} else {
		w.silence(1)
	}
	w.up(1)
	key, _, _ := strings.Cut(line, "=")
	incarnation := w.m.image.Broker(1).IncarnationID
	d, err := w.m.DeclareSettings(&controllerv1.DeclareSettingsRequest{
		Kind: controllerv1.ServiceKind(metadata.Storage), Id: 1, IncarnationId: incarnation[:],
		File: []byte(`{"setup": {"version": "1.1.0"}, "lines": {"` + configdef.SettingName(key) + `": "` + line + `"}}`),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(d)
}

func TestAProtectedTopicLosesNothingByARequest(t *testing.T) {
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	together := changing(broker, "", "log.retention.ms=1")
	together.Resources = append(together.Resources, changing(topic, "t", "-retention.ms").Resources...)
	for name, test := range map[string]struct {
		configs string
		req     kmsg.Request
		refused bool
	}{
		"a shorter time":                {"retention.ms 9000", changing(topic, "t", "retention.ms=7"), true},
		"a time in place of forever":    {"retention.ms -1", changing(topic, "t", "retention.ms=99999999999"), true},
		"a time below the default":      {"", changing(topic, "t", "retention.ms=7"), true},
		"a first size":                  {"", changing(topic, "t", "retention.bytes=99999999999"), true},
		"a removal for a short default": {"retention.ms 9000", changing(topic, "t", "-retention.ms"), true},
		"compaction":                    {"", changing(topic, "t", "cleanup.policy+=compact"), true},
		"deletion":                      {"cleanup.policy compact", changing(topic, "t", "-cleanup.policy"), true},
		"earlier compaction":            {"cleanup.policy compact min.compaction.lag.ms 9", changing(topic, "t", "min.compaction.lag.ms=8"), true},
		"a removal of everything":       {"retention.ms 9000", changing(topic, "t", "-retention.ms -"+protection), true},
		"an omitted protection":         {"", replacing(topic, "t", "max.message.bytes=2000000"), true},
		"an omitted retention":          {"retention.ms 9000", replacing(topic, "t", protection+"=true"), true},
		"the cluster's time":            {"", changing(broker, "", "log.retention.ms=7"), true},
		"the cluster's size":            {"retention.ms -1", changing(broker, "", "log.retention.bytes=7"), true},
		"the cluster's policy":          {"", changing(broker, "", "log.cleanup.policy=compact"), true},
		"the cluster's time is removed": {"", changing(broker, "", "-log.retention.ms"), true},
		"the cluster's time is omitted": {"", replacing(broker, "", "min.insync.replicas=1"), true},
		"a node's time":                 {"", changing(broker, "1", "log.retention.ms=7"), true},
		"two harmless halves":           {"retention.ms 5000", together, true},

		"a longer time":                       {"", changing(topic, "t", "retention.ms=9000"), false},
		"the same time":                       {"", changing(topic, "t", "retention.ms=5000"), false},
		"forever":                             {"retention.bytes 5", changing(topic, "t", "retention.ms=-1 retention.bytes=-1"), false},
		"a removal for a long default":        {"retention.ms 7", changing(topic, "t", "-retention.ms"), false},
		"a policy less":                       {"cleanup.policy compact,delete", changing(topic, "t", "cleanup.policy=compact"), false},
		"local retention":                     {"remote.storage.enable true", changing(topic, "t", "local.retention.ms=1 local.retention.bytes=1"), false},
		"lifted at once":                      {"", changing(topic, "t", "retention.ms=7 "+protection+"=FALSE"), false},
		"lifted by a replacement":             {"", replacing(topic, "t", "retention.ms=7 "+protection+"=false"), false},
		"lifted by its removal":               {"", changing(topic, "t", "-"+protection), false},
		"a complete replacement":              {"retention.ms 9000", replacing(topic, "t", "retention.ms=9000 segment.ms=9000 "+protection+"=true"), false},
		"a default that it overrides":         {"retention.ms 9000", changing(broker, "", "log.retention.ms=7"), false},
		"a default that its policy ignores":   {"cleanup.policy compact", changing(broker, "", "log.retention.ms=7"), false},
		"a policy that its tiering rules out": {"remote.storage.enable true", changing(broker, "", "log.cleanup.policy=compact,delete"), false},
		"the cluster's local retention":       {"remote.storage.enable true", changing(broker, "", "log.local.retention.ms=7"), false},
	} {
		for _, isProtected := range []string{"true", "false"} {
			w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true", "log.retention.ms": "1000"})
			w.up(1)
			w.alter(changing(broker, "", "log.retention.ms=5000"))
			w.mustCreate(newTopic("t", 1, 1, append(strings.Fields(test.configs), protection, isProtected)...))
			want := errcode.None
			if test.refused && isProtected == "true" {
				want = errcode.PolicyViolation
			}
			if got := w.outcomeFor("", test.req); got != want {
				t.Errorf("%s, with the protection %s: got %s, want %s", name, isProtected, got.Name(), want.Name())
			}
		}
	}
}

func TestAProtectedTopicLosesNothingOnANodeWithDefaultsOfItsOwn(t *testing.T) {
	for _, test := range []struct {
		configs, ofNode, change string
		want                    errcode.Code
	}{
		{"", "log.retention.ms=9000", "retention.ms=7000", errcode.PolicyViolation},
		{"retention.ms 3000", "log.retention.ms=7", "-retention.ms", errcode.PolicyViolation},
		{"retention.bytes -1", "log.retention.bytes=7", "-retention.bytes", errcode.PolicyViolation},
		{"cleanup.policy delete", "log.cleanup.policy=compact", "-cleanup.policy", errcode.PolicyViolation},
		{"", "log.retention.ms=9000", "retention.ms=9000", errcode.None},
	} {
		w := newWorld(t, map[string]string{"log.retention.ms": "5000"})
		w.up(1)
		w.alter(changing(kmsg.ConfigResourceTypeBroker, "1", test.ofNode))
		w.mustCreate(newTopic("t", 1, 1, append(strings.Fields(test.configs), protection, "true")...))
		if got := w.outcomeFor("", changing(kmsg.ConfigResourceTypeTopic, "t", test.change)); got != test.want {
			t.Errorf("%+v: got %s", test, got.Name())
		}
	}
}

func TestAProtectedMirrorFollowsItsSource(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1, protection, "true", "retention.ms", "9000"), following("t", 1, protection, "true", "retention.ms", "7"))
	if got := w.m.topicConfig("t").RetentionMs; got != 7 {
		t.Errorf("got retention.ms=%d, want the source's 7", got)
	}
}

func TestAProtectedTopicKeepsWhatAFileTakesAway(t *testing.T) {
	for _, test := range []struct{ before, after, key, want string }{
		{"log.retention.hours=2", "log.retention.hours=1", "retention.ms", "7200000"},
		{"log.retention.ms=-1", "log.retention.ms=5", "retention.ms", "-1"},
		{"log.retention.bytes=-1", "log.retention.bytes=5", "retention.bytes", "-1"},
		{"log.cleanup.policy=delete", "log.cleanup.policy=compact", "cleanup.policy", "delete"},
		{"log.retention.hours=1", "log.retention.hours=2", "", ""},
	} {
		w := newWorld(t, nil)
		w.startStorageWith(test.before)
		w.mustCreate(newTopic("kept", 1, 1, protection, "true"), newTopic("plain", 1, 1))
		w.startStorageWith(test.after)
		want := map[string]string{protection: "true"}
		if test.key != "" {
			want[test.key] = test.want
		}
		kept := w.m.image.Config(metadata.ResourceTopic, "kept")
		if plain := w.m.image.Config(metadata.ResourceTopic, "plain"); !maps.Equal(kept, want) || len(plain) > 0 {
			t.Errorf("%+v: got %v, and %v without protection; want %v, and nothing", test, kept, plain, want)
		}
	}
}
