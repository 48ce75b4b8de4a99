package mirrors

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// awaitValue waits until something has a value.
func awaitValue[T comparable](t *testing.T, what string, want T, get func() T) {
	t.Helper()
	wait.Until(t, what, func() error {
		if got := get(); got != want {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

func (c *linkSide) commitOffset(group, topic string, offset int64, metadata string) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: 0, Metadata: metadata})
	must(c.t, c.AdminClient.CommitAllOffsets(wait.Context(c.t), group, offsets))
}

func (c *linkSide) awaitCommitted(group, topic string, want int64) {
	c.t.Helper()
	awaitValue(c.t, "the offset of "+group, want, func() int64 { return c.Committed(group, topic).At })
}

func (c *linkSide) awaitSkipped(link, kind, name, reason string) {
	c.t.Helper()
	c.awaitLink(link, "to skip "+name, func(l report.MirrorLink) bool {
		return slices.ContainsFunc(l.Skipped, func(s report.Skipped) bool {
			return s.Kind == kind && strings.Contains(s.Name, name) && strings.Contains(s.Reason, reason)
		})
	})
}

// awaitRounds waits until a link has read its source at least twice more.
func (c *linkSide) awaitRounds(link string) {
	c.t.Helper()
	after := time.Now().Add(500 * time.Millisecond).UnixMilli()
	c.awaitLink(link, "to go on", func(l report.MirrorLink) bool { return l.ContactMs > after })
}

func TestTopicsAndConfigsFollow(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, map[string]string{"log.retention.hours": "1000"})
	target := startOne(t, nil)
	for _, name := range []string{"kept", "deleted", "recreated", "taken"} {
		source.CreateTopic(name, 1, -1, "cleanup.policy=compact")
		source.write(name, 0, "a", "b")
	}
	source.commitOffset("g", "kept", 1, "")
	target.CreateTopic("taken", 1, -1)
	target.Runf("links create dead --source %s --topics '.*' --unchecked", testkit.FreeAddress(t))
	preview := strings.Join(strings.Fields(target.Runf("links create old --source %s --topics '.*'", source.address)), " ")
	if !strings.Contains(preview, "kept 1 2") || !strings.Contains(preview, "exists here") || strings.Contains(preview, "__consumer") {
		t.Errorf("the preview is %q, want kept with 2 records, taken left out, and no internal topic", preview)
	}
	target.awaitCopy(source, "kept", "deleted", "recreated")
	target.awaitSkipped("old", report.SkippedTopic, "taken", "exists here")
	target.awaitLink("old", "to know its source", func(l report.MirrorLink) bool { return l.SourceIsChancery && l.SourceClusterID != "" })
	target.awaitLink("dead", "to say what fails", func(l report.MirrorLink) bool { return l.Error != "" && l.ContactMs == 0 })
	if got := target.TopicConfig("kept", "cleanup.policy") + " " + target.TopicConfig("kept", "retention.ms"); got != "compact 3600000000" {
		t.Errorf("the mirror has %q, want the source's own config and its default", got)
	}

	alter := func(c *linkSide, op kadm.IncrementalOp, key, value string) {
		_, err := c.AdminClient.AlterTopicConfigs(wait.Context(t), []kadm.AlterConfig{{Op: op, Name: key, Value: &value}}, "kept")
		must(t, err)
	}
	alter(target, kadm.SetConfig, "retention.ms", "7777777777")
	alter(source, kadm.SetConfig, "retention.ms", "5555555555")
	alter(source, kadm.SetConfig, "max.message.bytes", "5000")
	_, err := source.AdminClient.UpdatePartitions(wait.Context(t), 3, "kept")
	must(t, err)
	source.CreateTopic("later", 2, -1)
	writeWith(t, source.NewClient(), "kept", 2, "c")
	target.awaitCopy(source, "kept", "later")
	awaitValue(t, "a changed config", "5000", func() string { return target.TopicConfig("kept", "max.message.bytes") })
	if got := target.TopicConfig("kept", "retention.ms"); got != "7777777777" {
		t.Errorf("retention.ms is %s, want the override", got)
	}
	alter(target, kadm.DeleteConfig, "retention.ms", "")
	awaitValue(t, "the source's value again", "5555555555", func() string { return target.TopicConfig("kept", "retention.ms") })

	_, err = source.AdminClient.DeleteTopics(wait.Context(t), "deleted", "recreated")
	must(t, err)
	source.CreateTopic("recreated", 1, -1)
	for topic, reason := range map[string]mirror.Reason{"deleted": mirror.Deleted, "recreated": mirror.Recreated} {
		target.awaitMirror(topic, "to stop", func(m report.Mirror) bool { return m.Copies[0].Stop != nil && m.Copies[0].Stop.Reason == reason })
		if ends, _ := target.EndOffsets(topic); !slices.Equal(ends, []int64{2}) {
			t.Errorf("%s ends at %v, want its records kept", topic, ends)
		}
	}
	source.commitOffset("g", "kept", 2, "")
	target.awaitCommitted("g", "kept", 2)
}

func TestMirrorsBeginWhereTheLinkSays(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	began := time.Now().Add(-time.Hour)
	for _, topic := range []string{"time", "future", "end"} {
		source.CreateTopic(topic, 1, -1)
		var records []*kgo.Record
		for i := range 6 {
			records = append(records, &kgo.Record{Topic: topic, Value: fmt.Append(nil, i), Timestamp: began.Add(time.Duration(i) * time.Minute)})
		}
		must(t, source.Client.ProduceSync(wait.Context(t), records...).FirstErr())
	}
	open := beginTransaction(t, source, "open")
	writeWith(t, open, "end", 0, "before")
	target.Runf("links create a --source %s --topics time --from @%d", source.address, began.Add(150*time.Second).UnixMilli())
	target.Runf("links create b --source %s --topics future --from @%d", source.address, began.Add(30*time.Minute).UnixMilli())
	target.Runf("links create c --source %s --topics end --from end", source.address)
	target.awaitCopy(source, "time", "future", "end")
	writeWith(t, open, "end", 0, "after")
	must(t, open.EndTransaction(wait.Context(t), kgo.TryCommit))
	for topic, want := range map[string][]string{"time": {"3", "4", "5", "last"}, "future": {"last"}, "end": {"before", "after", "last"}} {
		source.write(topic, 0, "last")
		target.awaitCopy(source, topic)
		wait.Until(t, topic+" to begin at the link's start", func() error {
			if got := target.ReadCommitted(topic); !slices.Equal(got, want) {
				return fmt.Errorf("it has %v, want %v", got, want)
			}
			return nil
		})
	}
}

func TestGroupOffsetsFollow(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	target := startOne(t, nil)
	source.CreateTopic("orders", 1, -1)
	source.write("orders", 0, "a", "b", "c", "d")
	source.commitOffset("billing", "orders", 2, "checkpoint 7")
	source.commitOffset("private", "orders", 2, "")
	source.commitOffset("beyond", "orders", 1000, "")
	source.commitOffset("moved", "orders", 1, "")
	testkit.StartShareGroupAt(t, source.Client, "queue", "orders", 3)
	target.Runf("links create old --source %s --topics orders --groups 'billing|beyond|moved|queue'", source.address)
	target.awaitCommitted("billing", "orders", 2)
	if got := target.Committed("billing", "orders"); got.Metadata != "checkpoint 7" || got.LeaderEpoch != -1 {
		t.Errorf("got %+v, want the metadata, and no leader epoch", got)
	}
	target.awaitCommitted("beyond", "orders", 4)
	awaitValue(t, "the share group's start offset", 3, func() int64 {
		resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "queue"}}}).
			RequestWith(wait.Context(t), target.Client)
		if err != nil || len(resp.Groups[0].Topics) == 0 {
			return -1
		}
		return resp.Groups[0].Topics[0].Partitions[0].StartOffset
	})
	source.commitOffset("billing", "orders", 1, "")
	target.awaitCommitted("billing", "orders", 1)

	target.awaitCommitted("moved", "orders", 1)
	member := target.NewClient(kgo.ConsumerGroup("moved"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	for read := 0; read < 3; {
		fetches := member.PollFetches(wait.Context(t))
		must(t, fetches.Err0())
		read += fetches.NumRecords()
	}
	must(t, member.CommitUncommittedOffsets(wait.Context(t)))
	source.commitOffset("moved", "orders", 2, "")
	target.awaitSkipped("old", report.SkippedGroup, "moved", "members")
	member.Close()
	target.awaitRounds("old")
	if moved, private := target.Committed("moved", "orders").At, target.Committed("private", "orders").At; moved != 4 || private != -1 {
		t.Errorf("the group that has moved is at %d, want 4; the one that is not selected at %d, want -1", moved, private)
	}

	before, err := target.EndOffsets("__consumer_offsets")
	must(t, err)
	target.awaitRounds("old")
	if after, _ := target.EndOffsets("__consumer_offsets"); !slices.Equal(after, before) {
		t.Errorf("__consumer_offsets has grown from %v to %v while nothing changed", before, after)
	}
	target.Run("mirrors promote orders --execute")
	target.commitOffset("billing", "orders", 0, "")
	target.awaitRounds("old")
	if got := target.Committed("billing", "orders").At; got != 0 {
		t.Errorf("the offset is %d after the promotion, want it left at 0", got)
	}
}

func (c *linkSide) aclNames() string {
	resp, err := (&kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny,
	}).RequestWith(wait.Context(c.t), c.Client)
	must(c.t, err)
	var names []string
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			names = append(names, a.Principal+"/"+r.ResourceName)
		}
	}
	return strings.Join(slices.Sorted(slices.Values(names)), " ")
}

func (c *linkSide) quotaValues() string {
	described, err := c.AdminClient.DescribeClientQuotas(wait.Context(c.t), false, nil)
	must(c.t, err)
	values := map[string]bool{}
	for _, q := range described {
		for _, v := range q.Values {
			values[fmt.Sprintf("%s=%.0f", q.Entity, v.Value)] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(values)), " ")
}

func (c *linkSide) setQuota(user *string, value float64) {
	_, err := c.AdminClient.AlterClientQuotas(wait.Context(c.t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: user}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: value, Remove: value == 0}},
	}})
	must(c.t, err)
}

func TestALinkToItselfMovesTopicsAndRightsIntoATenant(t *testing.T) {
	slots.Parallel(t)
	operator := testkit.FreeAddress(t)
	own := testkit.FreeAddress(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: quick(map[string]string{
		"listeners": "PLAINTEXT://" + operator + ",ACME://" + own, "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"tenant.listener.names": "ACME", "super.users": "User:ANONYMOUS",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	})})
	c := connectTo(t, operator)
	c.Run("tenants create acme listeners=ACME super.users=User:ANONYMOUS max.topics=1")
	acme := connectTo(t, own)
	read := func(principal, topic string) *kadm.ACLBuilder {
		return kadm.NewACLs().Allow(principal).AllowHosts("*").Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	}
	allow := func(at *linkSide, principal, topic string) {
		_, err := at.AdminClient.CreateACLs(wait.Context(t), read(principal, topic))
		must(t, err)
	}
	c.CreateTopic("orders", 1, -1)
	c.CreateTopic("surplus", 1, -1)
	c.write("orders", 0, "a", "b")
	c.commitOffset("billing", "orders", 1, "")
	for _, at := range []*linkSide{c, acme} {
		allow(at, "User:bob", "orders")
	}
	allow(c, "User:alice", "orders")
	allow(c, "User:*", "*")
	allow(c, "User:root", "*")
	c.setQuota(new("alice"), 2e6)
	c.setQuota(nil, 3e6)
	c.Run("configs set group workers share.isolation.level=read_committed")
	c.Run("configs set group strangers share.isolation.level=read_committed")
	preview := c.Shell().Run("chancery links create self --source " + operator + " --topics '.*' --tenant acme --acls User:alice --dry-run")
	wantOutput(t, preview, `^surplus .*max\.topics`, `^acl .*User:root.* does not select it$`, `^alice$`, `exit status 3`)

	c.Runf(`links create self --source %s --topics '.*' --groups '.*|workers' --tenant acme --acls 'User:(alice|bob|\*)' --quotas '.*'`, operator)
	acme.awaitCopy(c, "orders")
	acme.awaitCommitted("billing", "orders", 1)
	c.awaitSkipped("self", report.SkippedTopic, "surplus", "max.topics")
	awaitValue(t, "the tenant's ACLs", "User:*/* User:alice/orders User:bob/orders", acme.aclNames)
	awaitValue(t, "the tenant's quotas", "{user=<default>}=3000000 {user=alice}=2000000", acme.quotaValues)
	wait.For(t, "the group's config", func() bool { return strings.Contains(acme.Run("configs get group workers"), "read_committed") })
	wantOutput(t, acme.Shell().Run("chancery mirrors list --link self --wait"), `such as "surplus": an error that only the operator`, "exit status 1")
	c.awaitSkipped("self", report.SkippedGroupConfig, "strangers", "no offsets")
	link := c.awaitLink("self", "to name the users", func(l report.MirrorLink) bool { return slices.Equal(l.UsersWithoutLogin, []string{"alice", "bob"}) })
	if len(link.Skipped) != 2 {
		t.Errorf("the link skips %+v, want it not even to select its own mirror", link.Skipped)
	}

	for _, user := range []string{"User:alice", "User:bob"} {
		_, err := c.AdminClient.DeleteACLs(wait.Context(t), read(user, "orders"))
		must(t, err)
	}
	c.setQuota(new("alice"), 0)
	c.setQuota(nil, 4e6)
	awaitValue(t, "the revocations", "User:*/*", acme.aclNames)
	awaitValue(t, "the changed quotas", "{user=<default>}=4000000", acme.quotaValues)

	c.Run("mirrors promote @acme/orders --execute")
	acme.write("orders", 0, "c")
	c.awaitState("orders", mirror.Fenced)
	_, err := c.AdminClient.DeleteACLs(wait.Context(t), read("User:*", "*"))
	must(t, err)
	c.awaitRounds("self")
	if got := acme.aclNames(); got != "User:*/*" {
		t.Errorf("the ACLs are %s after the promotion, want them left alone", got)
	}
}
