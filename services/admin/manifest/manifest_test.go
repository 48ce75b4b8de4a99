package manifest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/acl"
)

func parse(texts ...string) (*Manifest, error) {
	var files []File
	for i, text := range texts {
		files = append(files, File{Name: fmt.Sprintf("%c.yaml", 'a'+i), Data: []byte(text)})
	}
	return Parse(files)
}

func TestMistakesNameTheirLineNoRace(t *testing.T) {
	bomb := "x-0: &a0 [" + strings.Repeat("x,", 200) + "]\nacls:\n- {principal: *a0, topic: *a0, host: *a0, operations: read}"
	for text, want := range map[string]string{ //nolint:gosec // The passwords are made up.
		"topic:\n  a:":          `a.yaml:1: the file: unknown key "topic", did you mean topics?`,
		"topics:\n\ta:":         "a.yaml:2: this is not valid YAML: found character that cannot start any token; indent with spaces",
		"```yaml\ntopics:\n```": "remove the ``` lines",
		"topics:\n  a:\n    partitions:\u00a01\n    replicas: 1": "the line before has a no-break space",
		"topics:\n- a":                                                "a.yaml:2: topics: expected lines of the form KEY: VALUE",
		"topics:\n  a:\n  a:":                                         `a.yaml:3: topics: "a" is given twice, first in line 2`,
		"topics: {a: }\n---\ntopics: {a: }":                           `a.yaml:3: topic "a" is declared twice, first at a.yaml:1`,
		"topics:\n  a:\n    retention.ms: 1":                          "a.yaml:3: topic \"a\": retention.ms belongs below the key configs",
		"topics:\n  a:\n    replicationFactor: 1":                     "did you mean replicas?",
		"topics:\n  a:\n    partitions:3":                             "a.yaml:3: topic \"a\": expected lines of the form KEY: VALUE, with a space",
		"topics: {a: {partitions: 0}}":                                "expected a whole number from 1",
		"topics: {a: {configs: {partitions: 3}}}":                     "belongs beside the key configs",
		"topics: {a: {configs: {retention.ms: 7 moons}}}":             "such as 500ms",
		"topics: {a: {configs: {retention.ms: }}}":                    "has no value",
		"topics: {a: {configs: {preallocate: yes}}}":                  "true or false",
		"topics: {__consumer_offsets: }":                              "is internal",
		"topics: {“a”: }":                                             "typographic quote",
		"manages:\n  topics: *":                                       "a name that starts with * needs quotes",
		"users: {a: {password: LEAK}}":                                "must not be in the file",
		"users: {a: {password: {LEAK: }}}":                            "must not be in the file",
		"users: {a: {mechanisms: PLAIN}}":                             "expected one of SCRAM-SHA-256",
		"cluster: {listener.name.a.ssl.key.password: LEAK}":           "must not be in the file",
		"nodes: {one: {}}":                                            "a node's id",
		"tenants: {a: {max.topic: 1}}":                                "did you mean max.topics?",
		"tenants: {a: {max.topics: many}}":                            `a.yaml:1: tenant "a": "max.topics=many"`,
		"quotas:\n- {producer_byte_rate: 1}":                          "a.yaml:2: a quota needs a user",
		"quotas:\n- {user: a, request_percentage: NaN}":               "expected a number above 0",
		"acls:\n- {principal: a, topic: t}":                           "a.yaml:2: an ACL needs a principal",
		"acls:\n- {principal: a, topic: t, operations: reed}":         "expected one of all, read",
		"acls:\n- {principal: a, group: g, role: producer}":           "the role needs nothing on group",
		"acls:\n- {principal: '', topic: t, operations: read}":        "principal is empty",
		"acls:\n- {principal: a, cluster: no, operations: all}":       "expected cluster: true",
		"policies: {replicas: {min: 0}}":                              `a.yaml:1: policy "replicas": invalid rule`,
		"policies: {/replicas: {min: 1}}":                             "tenant's name before the / is empty",
		"policies: {flush.ms: {forbid: yes}}":                         "expected one of true, false",
		"links: {l: {source: 'a:1'}}":                                 "topics is missing",
		"links: {l: {source: 'a:1', tenants: a, tenant: b}}":          "has both tenant",
		"links: {l: {topics: a}}":                                     "source is missing",
		"links: {l: {source: 'u:LEAK@a:1', topics: a}}":               "not HOST:PORT",
		"links: {l: {source: 'a:1', topics: a, credentials: x=LEAK}}": "credentials names a file",
		"links: {l: {source: 'a:1', topics: '*'}}":                    "write .* for any text",
		"links: {l: {source: 'a:1', topics: a, from: -7d}}":           "would differ each time",
		"links: {l: {source: 'a:1', topics: a, configs: {rate: 1}}}":  "belongs beside the key configs",
		"topics: &t\n  <<: *t":                                        "merges are nested",
		bomb:                                                          "expand to more than",
		"acls: [" + strings.Repeat("a,", 2_000_000) + "]":             "too many values",
		strings.Repeat(" ", MaxBytes+1):                               "larger than 16 MiB",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "LEAK") {
			t.Errorf("%.200q: got %v, want an error with %q and no secret", text, err, want)
		}
	}
}

func TestBooleansHaveAnyCase(t *testing.T) {
	const text = "tenants:\n  acme:\n    schema.registry.producers.register: %s\nacls:\n  - {principal: User:a, cluster: %s, operations: [describe]}\n"
	var formatted []string
	for _, words := range [][]any{{"false", "true"}, {"FALSE", "True"}} {
		m, err := parse(fmt.Sprintf(text, words...))
		if err != nil {
			t.Fatal(err)
		}
		formatted = append(formatted, string(format(m.written)))
	}
	if formatted[0] != formatted[1] {
		t.Errorf("got %s, want %s", formatted[1], formatted[0])
	}
}

func TestACLsNeverGrantMoreMeanwhile(t *testing.T) {
	rules := "acls: [{principal: %[1]s, topic: t, operations: read}, {principal: %[1]s, topic: t, operations: write, permission: deny}]"
	declared, _ := parse(fmt.Sprintf(rules, "new"))
	live, _ := parse(fmt.Sprintf(rules, "old"))
	changes, err := diff(declared.declared, live.declared, Options{Prune: true})
	var got []string
	for _, batch := range batches(changes) {
		got = append(got, fmt.Sprint(len(batch), " ", batch[0].Action, " ", batch[0].resource.acl.Permission))
	}
	if want := "1 create DENY, 1 create ALLOW, 1 delete ALLOW, 1 delete DENY"; strings.Join(got, ", ") != want || err != nil {
		t.Errorf("got %q, %v; want %s", got, err, want)
	}
}

// Names are whatever clients have chosen.
func TestExportAppliesWithoutChange(t *testing.T) {
	name := rapid.OneOf(rapid.StringN(1, 12, -1), rapid.SampledFrom([]string{"*", "null", "~", "<<", "1e3", "a:", "a: b", "x-y", "<default>", "a\u00a0b", "\u2028", "#", "-"}))
	rapid.Check(t, func(t *rapid.T) {
		live := resources{}
		live.add(Group, name.Draw(t, "group")).settings["unknown.config"] = value{text: name.Draw(t, "value")}
		live.add(Cluster, "").settings["ssl.key.password"] = value{secret: &Secret{}}
		live.add(User, "u"+name.Draw(t, "user")).settings[scramSHA512] = value{text: "8192"}
		entity := kafkaadmin.QuotaEntity{"client-id": new(name.Draw(t, "client")), "user": nil}
		quota := live.add(Quota, entity.String())
		quota.entity = entity
		quota.settings["request_percentage"] = value{text: formatQuota(rapid.Float64Range(1e-9, 1e18).Draw(t, "limit"))}
		for _, r := range aclResources {
			a := kafkaadmin.ACL{
				Principal: "User:" + name.Draw(t, "principal"), Host: name.Draw(t, "host"), ResourceType: r.kind, ResourceName: name.Draw(t, "name"),
				Permission: kmsg.ACLPermissionType(rapid.IntRange(2, 3).Draw(t, "permission")), Operation: kmsg.ACLOperation(rapid.IntRange(2, 14).Draw(t, "operation")),
				Pattern: kmsg.ACLResourcePatternType(rapid.IntRange(3, 4).Draw(t, "pattern")),
			}
			if r.kind == kmsg.ACLResourceTypeCluster {
				a.ResourceName = acl.ClusterName
			}
			live.add(ACL, aclName(a)).acl = a
		}
		link := kafkaadmin.NewLink("l")
		link.Source = []string{"[::1]:1", "a:2"}
		link.Configs = map[string]string{"retention.ms": "60000"}
		link.StartMs = rapid.Int64Range(-2, 1<<42).Draw(t, "start")
		link.BytesPerSec = rapid.Int64Range(0, 1<<40).Draw(t, "rate")
		expressions := rapid.SliceOfN(rapid.SampledFrom([]string{".*", "a{1,2}", "null", "a|b"}), 0, 2)
		link.Topics.Include = expressions.Draw(t, "topics")
		link.Groups.Include = expressions.Draw(t, "groups")
		live.addLink(link)
		for _, rule := range append(topicpolicy.ForNewTenants(), topicpolicy.Rule{Subject: "retention.ms", Max: "-1", Message: name.Draw(t, "message")},
			topicpolicy.Rule{Subject: "cleanup.policy", Allowed: []string{""}}, topicpolicy.Rule{Subject: "name", Pattern: "[a-z]{1,9}"}) {
			live.add(Policy, "acme/"+rule.Subject).settings[ruleKey] = value{text: formatRule(rule)}
		}
		text := format(live)
		m, err := parse(string(text))
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if changes, err := diff(m.declared, live, Options{Prune: true}); len(changes) > 0 || err != nil {
			t.Fatalf("got %+v, %v for\n%s", changes, err, text)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add("topics: {a: {partitions: 1, configs: {<<: &x {retention.ms: 1d}}}}\nacls: [{principal: a, topic: t, role: producer}]")
	f.Add("users: {a: {password: {env: A}}}\nquotas: [{ip: <default>, connection_creation_rate: 1}]\ntenants: {a: {listeners: [A]}}")
	f.Fuzz(func(t *testing.T, text string) {
		m, err := parse(text)
		if err != nil {
			return
		}
		// A user without iterations takes those of the cluster, which a file does not have.
		maps.DeleteFunc(m.declared, func(key id, _ *resource) bool { return key.kind == User })
		if changes, err := diff(m.declared, m.declared, Options{}); len(changes) > 0 || err != nil {
			t.Errorf("files differ from themselves: %+v, %v", changes, err)
		}
	})
}

// BenchmarkPlan shows that time and memory grow with the files. Each size has four ACLs for each topic.
func BenchmarkPlan(b *testing.B) {
	for _, topics := range []int{500, 5000, 50_000} {
		var declared, acls strings.Builder
		for i := range topics {
			fmt.Fprintf(&declared, "  t%d: {partitions: 6, configs: {retention.ms: 7d}}\n", i)
			fmt.Fprintf(&acls, "  - {principal: u%d, topic: t%[1]d, role: [producer, consumer]}\n", i)
		}
		b.Run(fmt.Sprint(topics), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				m, err := parse("topics:\n" + declared.String() + "acls:\n" + acls.String())
				if err != nil {
					b.Fatal(err)
				}
				if changes, err := diff(m.declared, resources{}, Options{}); len(changes) != 5*topics || err != nil {
					b.Fatalf("%d changes, %v", len(changes), err)
				}
			}
		})
	}
}

func TestPatternsLeaveOutTheQuotasOfTenants(t *testing.T) {
	all := selection{matches: matcher(Quota, []string{"*"})}
	for _, c := range []struct {
		entity kafkaadmin.QuotaEntity
		want   bool
	}{
		{kafkaadmin.QuotaEntity{"client-id": new("app")}, true},
		{kafkaadmin.QuotaEntity{"user": nil, "client-id": new("app")}, true},
		{kafkaadmin.QuotaEntity{"client-id": new("_t4k3x9q-app")}, false},
		{kafkaadmin.QuotaEntity{"user": new("_t4k3x9q-")}, false},
		{kafkaadmin.QuotaEntity{"user": new("_t4k3x9q-alice"), "client-id": nil}, false},
	} {
		if got := all.has(&resource{id: id{Quota, c.entity.String()}, entity: c.entity}); got != c.want {
			t.Errorf("%s: selected is %v, want %v", c.entity, got, c.want)
		}
	}
}

func TestEveryCutThatCanBeToldIsDoubted(t *testing.T) {
	const whole = "# Orders\nmanages: {topics: [a*]}\ntopics:\n  a1:\n    partitions: 12\n    configs:\n      retention.ms: 600\n" +
		"---\ntopics:\n  a2: {}\n"
	// These end with a whole entry.
	plausible := []string{"[a*]}\n", "partitions: 12\n", "600\n", "{}\n"}
	for n := range len(whole) + 1 {
		cut := whole[:n]
		m, err := parse(cut)
		want := !slices.ContainsFunc(plausible, func(end string) bool { return strings.HasSuffix(cut, end) })
		if got := err != nil || len(m.doubts) > 0; got != want {
			t.Errorf("%q: doubted is %v, want %v", cut, got, want)
		}
	}
	for _, text := range []string{"null\n", "~\n", "topics: null\n", "null\n---\ntopics: {a: {}}\n"} {
		if m, err := parse(text); err != nil || len(m.doubts) == 0 {
			t.Errorf("%q: got %+v, %v; want a doubt", text, m, err)
		}
	}
	for _, text := range []string{"{}", "{\n\"topics\": {\"a\": null}\n}", "manages: {topics: a}", "topics:\r\n  a: {}\r\n"} {
		if m, err := parse(text); err != nil || len(m.doubts) > 0 {
			t.Errorf("%q: got %+v, %v; want no doubt", text, m, err)
		}
	}
}

func TestRulesOnOtherTeamsResourcesStay(t *testing.T) {
	m, _ := parse("manages: {topics: [shop.*, exact], groups: shop-*, acls: shop}",
		"acls: [{principal: shop, topic: shared, operations: read}]")
	for rule, want := range map[string]bool{
		"topic: shop.a": false, "topic: shop., pattern: prefixed": false, "topic: exact": false, "group: shop-a": false, "cluster: true": false,
		"topic: shared": false, "topic: shared, permission: deny": true, "topic: pay.a": true, "topic: '*'": true, "group: pay-a": true,
		"topic: shop, pattern: prefixed": true, "topic: exact, pattern: prefixed": true,
	} {
		live, _ := parse("acls: [{principal: shop, operations: describe, " + rule + "}]")
		if got := len(m.leaveOthersACLs(live.declared)) > 0; got != want {
			t.Errorf("%s: left alone is %v, want %v", rule, got, want)
		}
	}
}

func TestOnlyRulesOfManagedPrincipalsCanBePruned(t *testing.T) {
	managed := selection{matches: matcher(ACL, []string{"shop", "cart-*"})}
	for principal, want := range map[string]bool{"shop": true, "cart-eu": true, "shopper": false, "pay": false, "'User:*'": false} {
		live, err := parse("acls: [{principal: " + principal + ", operations: read, topic: shop}]")
		if err != nil {
			t.Fatal(err)
		}
		rule := live.declared.of(ACL)[0]
		if got := managed.has(rule); got != want {
			t.Errorf("%s: got managed=%t, want %t", principal, got, want)
		}
		if new(selection).has(rule) {
			t.Errorf("%s: files that name no principal manage its rule", principal)
		}
	}
}

func TestFilesThatManageOnlyTopicsLeaveRulesOnGroups(t *testing.T) {
	m, _ := parse("manages: {topics: shop.*, acls: shop}")
	live, _ := parse("acls: [{principal: shop, operations: read, group: billing, permission: deny}]")
	if left := m.leaveOthersACLs(live.declared); len(left) != 1 {
		t.Errorf("%v is left alone, want the denial", left)
	}
}

func TestDefaultsThatKeepLessAreChangedAfterTheTopics(t *testing.T) {
	live, _ := parse("cluster: {log.retention.ms: -1, log.retention.bytes: 5}\ntopics: {a: {configs: {retention.bytes: 9}}}")
	want, _ := parse("cluster: {log.retention.ms: 7, message.max.bytes: 1}\ntopics: {a: {configs: {retention.ms: -1}}}")
	changes, err := diff(want.declared, live.declared, Options{Prune: true})
	var got []string
	for _, c := range orderDefaults(changes, func(c Change) bool { return c.Settings[0].Key == "log.retention.ms" }) {
		for _, s := range c.Settings {
			got = append(got, string(c.Action)+" "+s.Key)
		}
	}
	order := []string{"update message.max.bytes", "unset log.retention.bytes", "update retention.ms", "update log.retention.ms", "unset retention.bytes"}
	if err != nil || !slices.Equal(got, order) {
		t.Errorf("got %q (%v), want %q", got, err, order)
	}
}
