package rules

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestWhatKeepsATopic(t *testing.T) {
	for name, c := range map[string]struct {
		topic, protection string
		// Without an action on its tenant, the topic itself is deleted.
		action         tenant.Action
		disabled, kept bool
	}{
		"nothing":                    {topic: "a", protection: "false"},
		"its protection":             {topic: "a", protection: "true", kept: true},
		"a registry's protection":    {topic: configdef.SchemaTopic, protection: "true", kept: true},
		"nothing, with its tenant":   {topic: "a", protection: "false", action: tenant.DeleteWithTopics},
		"only the tenant is named":   {topic: "a", protection: "false", action: tenant.Delete, kept: true},
		"protected, with its tenant": {topic: "a", protection: "true", action: tenant.DeleteWithTopics, kept: true},
		"a registry with its tenant": {topic: configdef.SchemaTopic, protection: "true", action: tenant.DeleteWithTopics},
		"delete.topic.enable":        {topic: "a", protection: "false", action: tenant.DeleteWithTopics, disabled: true, kept: true},
	} {
		w := newWorld(t, map[string]string{"delete.topic.enable": strconv.FormatBool(!c.disabled)})
		w.up(1)
		stored := w.limitedTenant(map[string]string{}).Add(c.topic)
		w.mustCreate(newTopic(stored, 1, 1, string(configdef.DeletionProtectionEnable), c.protection))
		var req kmsg.Request = &kmsg.DeleteTopicsRequest{TopicNames: []string{stored}}
		if c.action != "" {
			req, _ = tenant.Request("acme", c.action, nil)
		}
		code := w.outcomeFor("", req)
		if kept := w.m.Image().TopicByName(stored) != nil; kept != c.kept || (code != errcode.None) != c.kept {
			t.Errorf("%s: got %s and kept=%t, want kept=%t", name, code.Name(), kept, c.kept)
		}
	}
}

func TestADeletedTenantTakesAllItsOwnAndNothingElse(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	furnish := func(p tenant.Prefix) {
		w.mustCreate(newTopic(p.Add("a"), 1, 1, "retention.ms", "5"))
		user := p.AddToPrincipal("User:alice")
		rule := acl.Binding{
			Pattern:   acl.Pattern{Type: acl.Topic, Name: "a", PatternType: acl.Literal},
			Principal: user, Host: acl.Wildcard, Operation: acl.Read, Permission: acl.Allow,
		}
		w.apply(Decision{Records: []metarecord.Record{
			&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceGroup), ResourceName: p.Add("acme"), Name: "k", Value: new("v")},
			&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceClientMetrics), ResourceName: p.Add("m"), Name: "k", Value: new("v")},
			rule.Record(uuid.Random()),
			&metarecord.UserScramCredentialRecord{Name: p.Add("alice"), Mechanism: 1},
			&metarecord.DelegationTokenRecord{TokenID: p.Add("token"), Owner: user},
			&metarecord.ClientQuotaRecord{
				Entity: metadata.QuotaEntity{User: metadata.QuotaName{Set: true, Name: p.Add("alice")}}.Parts(), Key: "producer_byte_rate", Value: 1,
			},
		}})
	}
	act := func(name string, action tenant.Action) {
		req, _ := tenant.Request(name, action, nil)
		if got := w.outcomeFor("", req); got != errcode.None {
			t.Fatalf("%s %s: got %s, want no error", action, name, got.Name())
		}
	}
	snapshot := func() map[string]bool {
		return encoded(slices.DeleteFunc(slices.Collect(w.m.Image().Records()), func(r metarecord.Record) bool {
			config, ok := r.(*metarecord.ConfigRecord)
			return ok && config.ResourceType == int8(metadata.ResourcePast)
		}))
	}
	furnish("")
	act("globex", tenant.Create)
	furnish(w.m.Image().Tenants().Named("globex").Prefix)
	want := snapshot()

	act("acme", tenant.Create)
	furnish(w.m.Image().Tenants().Named("acme").Prefix)
	act("acme", tenant.DeleteWithTopics)
	if got := snapshot(); !maps.Equal(got, want) {
		t.Errorf("got the records\n%q\nwant\n%q", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}
	for topic := range w.m.Image().Topics() {
		if w.m.Image().PastTime(metadata.DeletedTopics, topic.ID.String()) != "" {
			t.Errorf("a deletion of %s is on record, want none", topic.Name)
		}
	}
}

func TestAProtectedMirrorIsNotCopiedAgain(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1), stopped(mirror.Diverged))
	w.setTopicConfig("t", string(configdef.DeletionProtectionEnable), new("true"))
	before := w.m.Image().Offset()
	again := onTopic(mirror.Resync)
	again.Recreate = true
	w.wantRefusal(again, errcode.PolicyViolation, string(configdef.DeletionProtectionEnable))
	if got := w.m.Image().Offset() - before; got != 0 {
		t.Errorf("got %d records, want none", got)
	}
}

func TestAReplicaStaysUntilThoseThatRemainAreInSync(t *testing.T) {
	for _, target := range [][]int32{{1, 2}, {1, 2, 4}} {
		w := newWorld(t, nil)
		w.up(1, 2, 3, 4)
		w.mustCreate(assigned("t", []int32{1, 2, 3}))
		w.alterISR("t", 0, nil, append([]int32{3}, target[:len(target)-1]...)...)
		w.moveTo(target...)
		if got := w.partition("t", 0).Replicas; !slices.Contains(got, 3) {
			t.Errorf("got the replicas %v while the last of %v is behind, want node 3 among them", got, target)
		}
		w.alterISR("t", 0, nil, append([]int32{3}, target...)...)
		if got := w.partition("t", 0).Replicas; !slices.Equal(got, target) {
			t.Errorf("got the replicas %v, want %v", got, target)
		}
	}
}

// afterOutage has lost the nodes 3, 2 and 1 of partition a-0, in this order.
func afterOutage(t *testing.T) *world {
	w := newWorld(t, map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"})
	w.up(1, 2, 3)
	w.mustCreate(assigned("a", []int32{1, 2, 3}))
	w.silence(3)
	w.silence(2)
	w.silence(1)
	return w
}

func TestAnEmptyReplicaIsNotElectedWhileAnotherStarts(t *testing.T) {
	w := afterOutage(t)
	w.register(2, "")
	w.comeBack(comeback{node: 3})
	if got := w.partition("a", 0).Leader; got != metadata.NoLeader {
		t.Fatalf("got the leader %d while node 2 starts, want none", got)
	}
	w.beatWith(comeback{node: 2, end: 100})
	w.beatWith(comeback{node: 2, end: 100})
	if got := w.partition("a", 0).Leader; got != 2 {
		t.Errorf("got the leader %d, want 2, which has records", got)
	}
}

// What a replica had in one outage says nothing about the next.
func TestAnElectionUsesNothingFromAnEarlierOutage(t *testing.T) {
	w := afterOutage(t)
	w.comeBack(comeback{node: 1, end: 100})
	w.advance(time.Second)
	w.followUp()
	later := *w.partition("a", 0)
	if later.Leader != 1 || len(w.m.outages) > 0 {
		t.Fatalf("got the leader %d and the outages %v, want 1 and none", later.Leader, w.m.outages)
	}
	later.Leader = metadata.NoLeader
	later.LeaderEpoch++
	if got, reported, _ := w.m.logOf(1, kafka.TopicIDPartition{TopicID: w.m.Image().TopicByName("a").ID}, &later); reported {
		t.Errorf("got the report %+v at the leader epoch %d, want none", got, later.LeaderEpoch)
	}
}

func TestAnElectionWaitsForNoNodeThatIsUnknownOrInService(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.register(2, "")
	for node, want := range map[int32]bool{1: false, 2: true, 3: false} {
		if got := w.m.isStarting(node); got != want {
			t.Errorf("node %d: got starting=%t, want %t", node, got, want)
		}
	}
}

func TestAnEmptyTenantCanGoWhereTopicsCannot(t *testing.T) {
	w := newWorld(t, map[string]string{"delete.topic.enable": "false"})
	w.limitedTenant(map[string]string{})
	req, _ := tenant.Request("acme", tenant.Delete, nil)
	if got := w.outcomeFor("", req); got != errcode.None {
		t.Errorf("got %s, want no error", got.Name())
	}
}
