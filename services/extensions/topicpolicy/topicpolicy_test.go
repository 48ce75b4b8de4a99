package topicpolicy

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// topic reads "key=value key=value". The nodes keep records for two days and sync each record.
func topic(configs string) Topic {
	own := map[string]string{}
	for pair := range strings.FieldsSeq(configs) {
		key, value, _ := strings.Cut(pair, "=")
		own[key] = value
	}
	node := configdef.NewNode(map[string]string{"log.retention.hours": "48", "log.flush.interval.messages": "1"})
	return Topic{Name: "orders", Partitions: 3, Replicas: 2, Configs: node.Layers(own)}
}

func TestCheck(t *testing.T) {
	const isNew = "new"
	day := Rule{Subject: "retention.ms", Max: "86400000"}
	deleteOnly := Rule{Subject: "cleanup.policy", Allowed: []string{"delete"}}
	between := Rule{Subject: "retention.ms", Min: "10", Max: "20"}
	forbidden := Rule{Subject: "segment.ms", Forbidden: true}
	for _, c := range []struct {
		rule          Rule
		before, after string
		want          bool
	}{
		{day, isNew, "retention.ms=86400000", true},
		{day, isNew, "retention.ms=86400001", false},
		{day, isNew, "retention.ms=-1", false},
		{day, isNew, "", false},
		{day, "retention.ms=5", "", false},
		{day, "retention.ms=-1", "retention.ms=-1 segment.ms=5", true},
		{day, "retention.ms=-1", "", true},
		{day, "", "retention.ms=-1", false},
		{between, "retention.ms=1", "retention.ms=2", true},
		{between, "retention.ms=2", "retention.ms=1", false},
		{between, "retention.ms=1", "retention.ms=21", false},
		{Rule{Subject: "retention.ms", Min: "5"}, isNew, "retention.ms=-1", true},
		{Rule{Subject: "retention.ms", Min: "forever"}, isNew, "", false},
		{Rule{Subject: "retention.ms", Allowed: []string{"-1", "7"}}, isNew, "retention.ms=-1", true},
		{Rule{Subject: "retention.bytes", Max: "5"}, isNew, "retention.bytes=-7", false},
		{Rule{Subject: "local.retention.ms", Max: "5"}, isNew, "retention.ms=5", true},
		{Rule{Subject: "local.retention.ms", Max: "5"}, "retention.ms=5", "retention.ms=-1", false},
		{Rule{Subject: "remote.copy.lag.bytes", Max: "5"}, isNew, "retention.bytes=5", true},
		{Rule{Subject: "compression.gzip.level", Max: "5"}, isNew, "", true},
		{Rule{Subject: "segment.bytes", Min: "2000000"}, isNew, "internal.segment.bytes=99", false},
		{Rule{Subject: "min.cleanable.dirty.ratio", Min: "0.25"}, isNew, "min.cleanable.dirty.ratio=0.2", false},
		{Rule{Subject: "flush.messages", Min: "100", OrDefault: true}, isNew, "", true},
		{Rule{Subject: "flush.messages", Min: "100", OrDefault: true}, isNew, "flush.messages=2", false},
		{Rule{Subject: "preallocate", Allowed: []string{"FALSE"}}, isNew, "preallocate=False", true},
		{Rule{Subject: "preallocate", Allowed: []string{"false"}}, "", "preallocate=TRUE", false},
		{deleteOnly, isNew, "cleanup.policy=compact,delete", false},
		{deleteOnly, "", "cleanup.policy=", false},
		{deleteOnly, "cleanup.policy=compact", "cleanup.policy=compact,delete", true},
		{forbidden, isNew, "segment.ms=604800000", true},
		{forbidden, isNew, "segment.ms=604800001", false},
		{forbidden, "segment.ms=604800000", "segment.ms=5", false},
		{Rule{Subject: "leader.replication.throttled.replicas", Forbidden: true}, isNew, "leader.replication.throttled.replicas=", true},
		{Rule{Subject: "leader.replication.throttled.replicas", Forbidden: true}, isNew, "leader.replication.throttled.replicas=*", false},
		{forbidden, "segment.ms=5", "segment.ms=5 flush.ms=1", true},
		{forbidden, "segment.ms=5", "segment.ms=6", false},
		{forbidden, "segment.ms=5", "", true},
		{Rule{Subject: Name, Pattern: "order|x"}, isNew, "", false},
		{Rule{Subject: Name, Pattern: "[a-z]+"}, isNew, "", true},
		{Rule{Subject: Name, Pattern: "x"}, "", "flush.ms=1", true},
		{Rule{Subject: Replicas, Min: "3"}, isNew, "", false},
		{Rule{Subject: Partitions, Allowed: []string{"1", "3"}}, isNew, "", true},
	} {
		rule, err := Decode(c.rule.Encode())
		if err != nil {
			t.Fatal(err)
		}
		var before *Topic
		if c.before != isNew {
			before = new(topic(c.before))
		}
		if err := rule.Check(before, topic(c.after)); (err == nil) != c.want || err != nil && errcode.Of(err) != errcode.PolicyViolation {
			t.Errorf("%s from %q to %q: got %v, want allowed: %t", c.rule.Encode(), c.before, c.after, err, c.want)
		}
	}
}

// A shorter retention of the whole log must neither hide a topic's local retention, nor count as a change of it.
func TestLocalRetentionIsJudgedAsItIsSet(t *testing.T) {
	node := configdef.NewNode(map[string]string{"log.local.retention.ms": "100"})
	forbidden := Rule{Subject: "local.retention.ms", Forbidden: true}
	for _, c := range []struct {
		rule    Rule
		configs map[string]string
		want    bool
	}{
		{forbidden, map[string]string{"retention.ms": "10"}, true},
		{Rule{Subject: "local.retention.ms", Min: "50"}, map[string]string{"retention.ms": "10"}, true},
		{Rule{Subject: "local.retention.ms", Allowed: []string{"100"}}, map[string]string{"retention.ms": "10"}, true},
		// Once it was set, a later change of retention.ms alone would bring it into force.
		{forbidden, map[string]string{"retention.ms": "100", "local.retention.ms": "9000"}, false},
	} {
		rule, err := Decode(c.rule.Encode())
		if err != nil {
			t.Fatal(err)
		}
		if err := rule.Check(nil, Topic{Name: "orders", Configs: node.Layers(c.configs)}); (err == nil) != c.want {
			t.Errorf("%s with %v: got %v, want allowed: %t", c.rule.Encode(), c.configs, err, c.want)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for _, r := range []Rule{
		{Subject: "retention"}, {Subject: "retention.ms"}, {Subject: Name}, {Subject: Name, Pattern: "a)|(b"},
		{Subject: Name, Pattern: "a", Min: "1"},
		{Subject: Replicas, Forbidden: true}, {Subject: Replicas, Max: "-1"}, {Subject: Replicas, Min: "3", Max: "2"},
		{Subject: Replicas, Pattern: "3"},
		{Subject: "retention.ms", Max: "30d"}, {Subject: "retention.ms", Min: "-1", Max: "5"}, {Subject: "retention.ms", Allowed: []string{""}},
		{Subject: "preallocate", Min: "1"}, {Subject: "cleanup.policy", Allowed: []string{"erase"}}, {Subject: "flush.ms", Forbidden: true, Min: "1"},
		{Subject: "min.cleanable.dirty.ratio", Min: "NaN"}, {Subject: Replicas, Min: "1", Message: strings.Repeat("x", maxTextBytes+1)},
	} {
		if _, err := Compile(r); err == nil {
			t.Errorf("%.100s: got no error, want one", r.Encode())
		}
	}
}

func TestRulesOfNewTenants(t *testing.T) {
	for configs, want := range map[string]bool{
		"": true,
		"cleanup.policy=delete segment.bytes=52428800 retention.ms=-1 segment.index.bytes=52428800 segment.ms=600000": true, // Repartitioning.
		"cleanup.policy=compact,delete retention.ms=172800000 min.compaction.lag.ms=86400000":                         true, // Changelogs.
		"segment.ms=1": false, "segment.index.bytes=4": false, "preallocate=true": false, "flush.ms=0": false,
		"file.delete.delay.ms=604800000": false, "internal.segment.bytes=100": false, "leader.replication.throttled.replicas=*": false,
	} {
		got := true
		for _, r := range ForNewTenants() {
			rule, err := Compile(r)
			if err != nil {
				t.Fatal(err)
			}
			got = got && rule.Check(nil, topic(configs)) == nil
		}
		if got != want {
			t.Errorf("%q: got allowed: %t, want %t", configs, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, r := range append(ForNewTenants(), Rule{Subject: Name, Pattern: "a+"}) {
		f.Add(r.Encode())
	}
	f.Fuzz(func(t *testing.T, text string) {
		if rule, err := Decode(text); err == nil {
			if err := rule.Check(new(topic("flush.ms=1")), topic("flush.ms=1")); err != nil {
				t.Errorf("got %v for a topic that has not changed, want no error", err)
			}
		}
	})
}
