package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	compactedTopic = "cleanup.policy=compact "
	tieredTopic    = "remote.storage.enable=true "
	table          = compactedTopic + tieredTopic
)

// pairsOf turns words such as key=value into keys and values.
func pairsOf(words string) (pairs []string) {
	for word := range strings.FieldsSeq(words) {
		key, value, _ := strings.Cut(word, "=")
		pairs = append(pairs, key, value)
	}
	return pairs
}

// newTableWorld has a store, a node of this release, and the link "old".
func newTableWorld(t *testing.T) *world {
	w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
	w.up(1)
	w.declareSetup(1, &report.Setup{Version: "1.2.0"})
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("old")})
	return w
}

func creating(topic, words string) kmsg.Request {
	return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{newTopic(topic, 1, 1, pairsOf(words)...)}}
}

func restoring(topic, words string) mirror.Change {
	c := following(topic, 1, pairsOf(words)...)
	return mirror.Change{
		Action: mirror.RestoreTopic, Topic: topic, PartitionCount: 1, SourceReplicas: 1, Configs: c.Configs,
		Restore: &mirror.Restore{Point: 1, Topic: "old"}, Partitions: []mirror.PartitionChange{{}},
	}
}

// answers sends a request, and expects a refusal with a text, or none for the empty one. It returns the refusal.
func (w *world) answers(req kmsg.Request, want string) string {
	w.t.Helper()
	req.SetVersion(req.MaxVersion())
	d, _ := w.m.Handle(req, Caller{Principal: "User:a", Trusted: true})
	var message *string
	switch r := w.apply(d).(type) {
	case *kmsg.CreateTopicsResponse:
		message = r.Topics[0].ErrorMessage
	case *kmsg.AlterConfigsResponse:
		message = r.Resources[0].ErrorMessage
	case *kmsg.IncrementalAlterConfigsResponse:
		message = r.Resources[0].ErrorMessage
	}
	got := ""
	if message != nil {
		got = *message
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		w.t.Fatalf("got the refusal %q, want %q", got, want)
	}
	return got
}

func (w *world) wantConfigs(topic, words string) {
	w.t.Helper()
	got := fmt.Sprint(w.m.image.Config(metadata.ResourceTopic, topic))
	if want := fmt.Sprint(following("", 1, pairsOf(words)...).Configs); got != want {
		w.t.Fatalf("got %s, want %s", got, want)
	}
}

func TestWhichTopicsAreCompactedAndTiered(t *testing.T) {
	const (
		byDefault = "log.remote.storage.enable=true"
		inherited = "log.cleanup.policy=compact"
		protected = "deletion.protection.enable=true "
		deleting  = "remote.storage.enable=false remote.log.delete.on.disable=true "
		localCopy = "--as NEW -c remote.storage.enable=false"
	)
	change := func(words string) kmsg.Request { return changing(topicResource, "t", words) }
	replace := func(words string) kmsg.Request { return replacing(topicResource, "t", words) }
	for name, test := range map[string]struct {
		// cluster has the defaults. A topic t is created with the configs in before, if there are any.
		cluster, before string
		req             kmsg.Request
		refusal         string
		want            bool
	}{
		"both at creation":          {req: creating("t", table), want: true},
		"a windowed changelog":      {req: creating("t", tieredTopic+"cleanup.policy=compact,delete retention.ms=9"), want: true},
		"both, where all is tiered": {cluster: byDefault, req: creating("t", table), want: true},
		"both, where all compacts":  {cluster: inherited, req: creating("t", table), want: true},
		"a compacted one is tiered": {before: compactedTopic + protected, req: change(tieredTopic), want: true},
		"a tiered one is compacted": {before: tieredTopic, req: change("cleanup.policy+=compact"), want: true},
		"both in one replacement":   {before: "segment.ms=9", req: replace(table), want: true},
		"another config":            {before: table, req: change("segment.ms=9"), want: true},
		"compaction ends":           {before: table, req: change("cleanup.policy=delete")},
		"both end":                  {before: table, req: change(deleting + "cleanup.policy=delete")},
		"a protected one":           {before: tieredTopic + protected, req: change(compactedTopic), refusal: "protected from deletion"},
		"the schemas":               {req: creating(configdef.SchemaTopic, table), refusal: "schema registry"},

		"a limit in bytes":       {req: creating("t", table+"retention.ms=-1 local.retention.bytes=9"), want: true},
		"an inherited limit":     {cluster: "log.local.retention.ms=9", req: creating("t", table+"retention.ms=-1"), want: true},
		"no limit":               {req: creating("t", table+"retention.ms=-1"), refusal: "finite local retention"},
		"the largest limit":      {req: creating("t", table+"retention.ms=9223372036854775807"), refusal: "finite local retention"},
		"the last limit goes":    {before: table, req: change("retention.ms=-1"), refusal: "finite local retention", want: true},
		"it goes by the default": {before: table, req: changing(brokerResource, "", "log.retention.ms=-1"), refusal: "of its own first", want: true},
		"it goes on one node":    {before: table, req: changing(brokerResource, "1", "log.retention.ms=-1"), refusal: "of its own first", want: true},
		"an own limit stays":     {before: table + "local.retention.ms=9", req: changing(brokerResource, "", "log.retention.ms=-1"), want: true},

		"it inherits the policy":       {cluster: inherited, req: creating("t", tieredTopic), refusal: "cannot inherit compact"},
		"it inherits and is tiered":    {cluster: inherited, before: "segment.ms=9", req: change(tieredTopic), refusal: "cannot inherit compact"},
		"its own policy goes":          {cluster: inherited, before: table, req: change("-cleanup.policy"), refusal: "cannot inherit compact", want: true},
		"the default policy changes":   {before: tieredTopic, req: changing(brokerResource, "", inherited)},
		"a new one is not tiered":      {cluster: byDefault, req: creating("t", compactedTopic)},
		"it is tiered by default":      {cluster: byDefault, before: "segment.ms=9", req: change(compactedTopic), refusal: "only by default"},
		"so, with a replacement":       {cluster: byDefault, before: "segment.ms=9", req: replace(compactedTopic), refusal: "only by default"},
		"it makes the default its own": {cluster: byDefault, before: "segment.ms=9", req: change(table), want: true},

		"it copies nothing":           {before: tieredTopic + "remote.log.copy.disable=true", req: change(compactedTopic), refusal: "copy.disable"},
		"it would copy nothing":       {before: table, req: change("remote.log.copy.disable=true"), refusal: "copy.disable", want: true},
		"untiering":                   {before: table, req: change("remote.storage.enable=false"), refusal: localCopy, want: true},
		"untiering with the deletion": {before: table, req: change(deleting), refusal: localCopy, want: true},
		"so, to an inherited policy":  {cluster: inherited, before: table, req: change(deleting + "-cleanup.policy"), refusal: localCopy, want: true},
		"a replacement omits tiering": {before: table, req: replace(compactedTopic), refusal: localCopy, want: true},
		"a replacement omits both":    {before: table, req: replace("segment.ms=9"), refusal: localCopy, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTableWorld(t)
			w.answers(changing(brokerResource, "", test.cluster), "")
			if test.before != "" {
				w.answers(creating("t", test.before), "")
			}
			if refusal := w.answers(test.req, test.refusal); test.want && strings.Contains(refusal, "delete.on.disable") {
				t.Errorf("got the advice %q, which would delete the table", refusal)
			}
			if config := w.m.topicConfig("t"); config.CompactsRemotely() != test.want {
				t.Errorf("got %v, want compaction in the store: %t", w.m.image.Config(metadata.ResourceTopic, "t"), test.want)
			}
		})
	}
}

func TestATenantsDefaultsAndCompactionInTheStore(t *testing.T) {
	w := newTableWorld(t)
	prefix := w.limitedTenant(map[string]string{tenant.TieredKey: "true", tenant.LocalRetentionMsKey: "300", tenant.RetentionMsKey: "-1"})
	topic := prefix.Add("t")
	change := func(words string) kmsg.Request { return changing(topicResource, topic, words) }
	for i, step := range []struct {
		req           kmsg.Request
		refusal, want string
	}{
		{creating(topic, ""), "", "300 true"},
		{change(compactedTopic), "only by default", "300 true"},
		{change(table), "", "300 true*"},
		{change("-remote.storage.enable"), "among its own configs", "300 true*"},
		{replacing(topicResource, topic, compactedTopic), "among its own configs", "300 true*"},
	} {
		w.answers(step.req, step.refusal)
		if got := w.tieringOf(topic); got != step.want {
			t.Fatalf("step %d: got %s, want %s", i, got, step.want)
		}
	}
	w.answers(creating(prefix.Add("new"), table), "")
	w.wantConfigs(prefix.Add("new"), table+"local.retention.ms=300 retention.ms=-1")
	w.answers(creating(prefix.Add("old"), compactedTopic), "")
	w.wantConfigs(prefix.Add("old"), compactedTopic+"retention.ms=-1")
	w.answers(changing(topicResource, prefix.Add("old"), tieredTopic), "")
	w.wantConfigs(prefix.Add("old"), table+"local.retention.ms=300 retention.ms=-1")
	w.answers(creating(prefix.Add(configdef.SchemaTopic), table), "schema registry")
}

func TestInternalTopicsAndPoliciesAndCompactionInTheStore(t *testing.T) {
	w := newTableWorld(t)
	w.answers(creating(internaltopic.ConsumerOffsets, table), "")
	w.wantConfigs(internaltopic.ConsumerOffsets, compactedTopic+"remote.storage.enable=false")
	w.answers(changing(topicResource, internaltopic.ConsumerOffsets, tieredTopic), "is internal")

	rule := topicpolicy.Rule{Subject: remoteStorageEnable, Allowed: []string{"false"}}
	w.outcomeFor("", topicpolicy.Request("", rule.Subject, rule.Encode()))
	w.answers(creating("t", table), remoteStorageEnable)
}

func TestARestoredTableIsTieredOrLocal(t *testing.T) {
	w := newTableWorld(t)
	for topic, configs := range map[string]string{"tiered": table, "local": compactedTopic + "remote.storage.enable=false local.retention.ms=9"} {
		if err := w.mirror(restoring(topic, configs))[0]; err != nil {
			t.Fatal(err)
		}
		w.wantConfigs(topic, configs)
	}
}

func TestATableKeepsItsLocalRetentionWhenAFileDropsIt(t *testing.T) {
	w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
	w.startStorageWith("log.retention.ms=900")
	w.mustCreate(newTopic("t", 1, 1, pairsOf(compactedTopic)...))
	w.setTopicConfig("t", remoteStorageEnable, new("true"))
	w.startStorageWith("log.retention.ms=-1")
	w.wantConfigs("t", table+"local.retention.ms=900")
}

func TestAKeptPolicyDoesNotCompactATieredTopic(t *testing.T) {
	t.Run("protection", func(t *testing.T) {
		const configs = tieredTopic + "deletion.protection.enable=true "
		w := newWorld(t, map[string]string{"remote.log.storage.system.enable": "true"})
		w.startStorageWith("log.cleanup.policy=delete")
		w.answers(creating("t", configs), "")
		w.startStorageWith("log.cleanup.policy=compact")
		w.startStorageWith("log.cleanup.policy=delete")
		w.wantConfigs("t", configs+"cleanup.policy=")
	})
	t.Run("reversal", func(t *testing.T) {
		w := newTableWorld(t)
		w.answers(creating("t", tieredTopic+"retention.ms=9"), "")
		w.answers(changing(brokerResource, "", "log.cleanup.policy=compact,delete"), "")
		reverse := onTopic(mirror.Reverse)
		reverse.KeepHistory = true
		reverse.KeepPolicy = true
		w.mustMirror(onTopic(mirror.Fence), reverse)
		w.wantConfigs("t", tieredTopic+"cleanup.policy=delete retention.ms=9 retention.bytes=-1")
	})
}

func TestOnlyTheOperatorTiersACompactedMirrorThatExists(t *testing.T) {
	w := newTableWorld(t)
	both := testLink("both", func(l *mirror.Link) { l.Configs = following("", 1, pairsOf(table)...).Configs })
	w.wantRefusal(mirror.Change{Action: mirror.CreateLink, Link: both}, errcode.InvalidConfig, "both compacted and tiered")
	w.mustMirror(following("t", 1, pairsOf(compactedTopic)...))
	w.mustMirror(following("t", 1, pairsOf(table+"segment.ms=9")...))
	w.wantConfigs("t", compactedTopic+"segment.ms=9")
	w.answers(changing(topicResource, "t", tieredTopic), "")
	w.wantConfigs("t", table+"segment.ms=9")
}

func TestAMirrorIsATableFromItsStartOrWithItsSource(t *testing.T) {
	for name, first := range map[string]string{"new": table, "tiered so far": tieredTopic + "cleanup.policy=delete "} {
		t.Run(name, func(t *testing.T) {
			w := newTableWorld(t)
			w.mustMirror(following("t", 1, pairsOf(first)...))
			w.mustMirror(following("t", 1, pairsOf(table)...))
			w.apply(w.m.BeginTerm(2)) // It would take back a policy that nobody has chosen.
			w.wantConfigs("t", table)
		})
	}
}

func TestATableIsMirroredOnTheDisksOfAClusterWithoutAStore(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1, pairsOf(table)...))
	w.wantConfigs("t", compactedTopic)
}

func TestATableIsMirroredOnTheDisksDuringAnUpgrade(t *testing.T) {
	w := newTableWorld(t)
	w.up(2)
	w.wantRefusal(following("t", 1, pairsOf(table)...), errcode.RequestTimedOut, "has not declared its release")
	w.declareSetup(2, &report.Setup{Version: "1.1.0"})
	w.mustMirror(following("t", 1, pairsOf(table)...))
	w.wantConfigs("t", compactedTopic)
	w.answers(changing(topicResource, "t", tieredTopic), "upgrade it first")
}

func TestAResyncKeepsATableTiered(t *testing.T) {
	w := newTableWorld(t)
	w.mustMirror(following("t", 1, pairsOf(compactedTopic)...))
	w.answers(changing(topicResource, "t", tieredTopic+"local.retention.ms=5"), "")
	recreate := onTopic(mirror.Resync)
	recreate.Recreate = true
	recreate.TopicID = w.m.image.TopicByName("t").ID.String()
	w.mustMirror(recreate)
	w.mustMirror(following("t", 1, pairsOf(compactedTopic)...))
	w.wantConfigs("t", table+"local.retention.ms=5")
}

func TestACopyWithOtherKeysRefusesReadersUntilItIsAccepted(t *testing.T) {
	w := newTableWorld(t)
	w.mustMirror(following("t", 1, pairsOf(table)...))
	expect := func(when string, want bool) {
		t.Helper()
		if got := w.mirrorState("t").RefusesReaders(0); got != want {
			t.Fatalf("%s: it refuses readers: %t, want %t", when, got, want)
		}
	}
	w.mustMirror(onTopic(mirror.Review, mirror.PartitionChange{Partition: mirror.Partition{Unproven: true}}))
	expect("while it is unproven", false)
	w.mustMirror(onTopic(mirror.StopPartitions, mirror.PartitionChange{Partition: mirror.Partition{Stop: &mirror.Stop{Reason: mirror.Compacted}}}))
	expect("once the keys differ", true)
	w.mustMirror(onTopic(mirror.FailOver))
	w.mustMirror(finished())
	expect("after a failover", true)
	w.mustMirror(onTopic(mirror.Accept))
	expect("once it is accepted", false)
}

func TestAReversedTableStaysOneAndIsNotCopiedAgain(t *testing.T) {
	w := newTableWorld(t)
	const configs = table + "local.retention.ms=5 "
	w.answers(creating("t", configs), "")
	w.mustMirror(onTopic(mirror.Fence), onTopic(mirror.Reverse), following("t", 1, pairsOf(compactedTopic+"segment.ms=9")...))
	w.answers(changing(topicResource, "t", "flush.ms=9"), "")
	w.wantConfigs("t", configs+"segment.ms=9 flush.ms=9")
	if !w.mirrorState("t").Partitions[0].Unproven {
		t.Error("got a partition that is proven, want its keys to be compared")
	}
	w.wantRefusal(onTopic(mirror.Review, cutAt(0)), errcode.PolicyViolation, "cannot be copied again in place")
}

func TestATableIsMirroredOnlyIfTheDisksHoldIt(t *testing.T) {
	w := linked(t, nil, func(l *mirror.Link) { l.ReplicationFactor = 2 })
	sized := func(topic string, partitions int32, bytes int64) mirror.Change {
		c := following(topic, partitions, pairsOf(compactedTopic)...)
		c.TableBytes = bytes
		return c
	}
	measure := func(room mirrors.Room) {
		w.apply(w.m.ApplyBalancing(&Balancing{Seen: w.m.image, Unregister: -1, Room: room}))
	}
	w.wantRefusal(sized("a", 1, 1), errcode.PolicyViolation, "yet to report")
	measure(mirrors.Room{FreeBytes: map[int32]int64{1: 800, 2: 100, 3: 100}})
	w.wantRefusal(sized("a", 10, 501), errcode.PolicyViolation, "1000 B to spare")
	w.wantRefusal(sized("a", 1, 101), errcode.PolicyViolation, "a partition of 101 B")

	errs := w.mirror(sized("a", 10, 300), sized("b", 10, 300))
	if errs[0] != nil {
		t.Fatal(errs[0])
	}
	wantText(t, errs[1], "400 B to spare")
	w.wantRefusal(sized("b", 10, 300), errcode.PolicyViolation, "400 B to spare")
	measure(mirrors.Room{FreeBytes: map[int32]int64{1: 400, 2: 200, 3: 200}, CopiedBytes: map[uuid.UUID]int64{w.m.image.TopicByName("a").ID: 200}})
	w.mustMirror(sized("b", 10, 300))
}

func TestATableIsMirroredOnlyWithinItsTenantsLimit(t *testing.T) {
	w := newTableWorld(t)
	prefix := w.limitedTenant(map[string]string{tenant.LocalBytes.Key(): "100"})
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("inside", func(l *mirror.Link) { l.Tenant = "acme" })})
	c := following(prefix.Add("t"), 1, pairsOf(compactedTopic)...)
	c.LinkName = "inside"
	c.TableBytes = 101
	w.wantRefusal(c, errcode.PolicyViolation, tenant.LocalBytes.Key())
}

func TestAnUpgradeCompactsNoTieredTopic(t *testing.T) {
	for _, requests := range [][]kmsg.Request{
		{creating("chosen", table)},
		{creating("chosen", tieredTopic), changing(topicResource, "chosen", compactedTopic)},
	} {
		w := newTableWorld(t)
		w.answers(creating("t", tieredTopic), "")
		w.setTopicConfig("t", "cleanup.policy", new("compact,delete")) // Release 1.0 has kept an inherited policy.
		w.apply(w.m.BeginTerm(2))
		w.wantConfigs("t", tieredTopic+"cleanup.policy=delete")

		for _, req := range requests {
			w.answers(req, "")
		}
		w.apply(w.m.BeginTerm(3))
		w.wantConfigs("chosen", table)
	}
}
