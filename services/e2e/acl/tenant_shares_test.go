package acl

import (
	"bytes"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func (c *secured) mustChangeTenant(pathAndQuery string) {
	c.t.Helper()
	if status, body := c.changeTenant(pathAndQuery); status != http.StatusOK {
		c.t.Fatalf("%s: got %d %s", pathAndQuery, status, body)
	}
}

// share lets acme read a topic of globex, and returns acme's names, which begin with a word.
func (c *secured) share(owners names, word string) names {
	c.t.Helper()
	n := names{topic: word + ".topic", group: word + ".group", transaction: word + ".transaction", topicID: owners.topicID}
	c.mustChangeTenant("acme/share?topic=@globex/" + owners.topic + "&as=" + n.topic)
	return n
}

// Each API that reads must answer for a shared topic as for the tenant's own, and each that would change it must fail.
func TestASharedTopicIsReadOnlyInEveryAPI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, prefixA := c.tenant("acme")
	b, prefixB := c.tenant("globex")
	owners := b.furnish("private")
	shared := c.share(owners, "shared")
	own := a.names("own")[0]
	a.must(superUser, latest(kmsg.Produce).request(own))
	state := func() (all [][]byte) {
		for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.DescribeConfigs, kmsg.Metadata, kmsg.DescribeProducers, kmsg.OffsetFetch} {
			all = append(all, b.must(superUser, latest(key).request(owners)).AppendTo(nil))
		}
		return all
	}
	before := state()
	changes := func(r right) bool {
		return r.on == acl.Topic && r.op != acl.Read && r.op != acl.Describe && r.op != acl.DescribeConfigs
	}
	for i, x := range a.tenantCalls() {
		try := func(n names) kmsg.Response {
			if x.is(kmsg.JoinGroup) {
				n.group += fmt.Sprint(i) // a second member would wait for the first
			}
			return a.try(x, superUser, n)
		}
		resp := try(shared)
		c.lacks(x, resp.AppendTo(nil), prefixA, prefixB, "private", "globex")
		switch got := errorsIn(resp); {
		case x.is(kmsg.CreateTopics, kmsg.ShareFetch, kmsg.ShareAcknowledge): // They have tests of their own.
		case slices.ContainsFunc(x.needs, changes), x.is(kmsg.WriteTxnMarkers):
			if got == nil {
				t.Errorf("%s: got no error, want a refusal", x)
			}
		case slices.ContainsFunc(x.needs, func(r right) bool { return r.on == acl.Topic || r.on == acl.Group }):
			if want := errorsIn(try(own)); !slices.Equal(got, want) {
				t.Errorf("%s: got errors %v, want %v as for the tenant's own topic", x, got, want)
			}
		}
	}
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.DeleteRecords, kmsg.CreatePartitions, kmsg.IncrementalAlterConfigs} {
		a.must(superUser, latest(key).request(shared), "TOPIC_AUTHORIZATION_FAILED")
	}
	a.must(superUser, latest(kmsg.CreateTopics).with(values{"Topic": shared.topic}).request(shared), "TOPIC_ALREADY_EXISTS")
	if after := state(); !reflect.DeepEqual(after, before) {
		t.Errorf("the owner's state is %q, want %q", after, before)
	}
}

// wantUsage looks for texts in the report on a topic's usage. One that begins with "!" must not be there.
func (c *secured) wantUsage(user, topic string, texts []string) {
	c.t.Helper()
	body, _ := report.Encode(string(report.TopicUsages), report.TopicsQuery{Topics: []string{topic}})
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(report.Tag, body)
	got := string(report.Field(&c.must(user, req).(*kmsg.DescribeClusterResponse).UnknownTags))
	for _, want := range texts {
		if text, absent := strings.CutPrefix(want, "!"); strings.Contains(got, text) == absent {
			c.t.Errorf("the usage of %s for %s: got %s, want %s", topic, user, got, want)
		}
	}
}

func TestTheLifeOfAShare(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"alice": nil})
	a, prefixA := c.tenant("acme")
	b, prefixB := c.tenant("globex")
	owners := b.furnish("private")
	own := a.names("own")[0]
	b.names("second")
	shared := c.share(owners, "shared")
	for query, want := range map[string]string{
		"acme/share?topic=@globex/second.topic&as=" + own.topic:    "under another name",
		"acme/share?topic=@globex/second.topic&as=" + shared.topic: "under another name",
		"acme/share?topic=@globex/second.topic&as=_schemas":        "reserved",
		"acme/share?topic=@globex/second.topic&as=@acme/x":         "no name for a topic",
		"acme/share?topic=@globex/private.topic&as=twice":          "unshare it first",
		"acme/share?topic=__consumer_offsets&as=offsets":           "reserved",
		"acme/share?topic=@acme/own.topic&as=again":                "belongs to tenant acme",
		"acme/share?topic=@nobody/second.topic":                    "no tenant nobody",
		"globex/share?topic=@acme/shared.topic":                    "there is no topic",
		"acme/unshare?topic=@globex/second.topic":                  "no such topic is shared",
	} {
		if status, body := c.changeTenant(query); status == http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("%s: got %d %s, want %q", query, status, body, want)
		}
	}

	b.must(superUser, latest(kmsg.CreateACLs).with(values{"Principal": "User:*", "ResourceName": "*"}).request(owners))
	a.must("alice", latest(kmsg.Fetch).request(shared), "TOPIC_AUTHORIZATION_FAILED")
	a.must(superUser, latest(kmsg.CreateACLs).with(values{"Principal": "User:alice", "Operation": int(acl.Read)}).request(shared))
	a.must("alice", latest(kmsg.Fetch).request(shared))

	byPattern := values{"SubscribedTopicNames": nil, "SubscribedTopicRegex": "^shared.*", "Group": "regex"}
	wait.For(t, "the shared topic to be assigned", func() bool {
		resp := a.must(superUser, latest(kmsg.ConsumerGroupHeartbeat).with(byPattern).request(shared))
		byPattern["MemberEpoch"] = numbers(reflect.ValueOf(resp), "MemberEpoch")[0]
		return bytes.Contains(resp.AppendTo(nil), shared.topicID[:])
	})
	a.convertClassicGroup(shared)
	a.must(superUser, latest(kmsg.AlterShareGroupOffsets).request(latest(kmsg.ShareFetch).groupFor(shared)))
	wait.For(t, "an acquired record", func() bool {
		fetch := latest(kmsg.ShareFetch).with(values{"MaxWaitMillis": 1000, "MinBytes": 1})
		return numbers(reflect.ValueOf(a.try(fetch, superUser, shared)), "DeliveryCount") != nil
	})

	for _, view := range []struct {
		in          *secured
		user, topic string
		want        []string
	}{
		{c, superUser, prefixB + owners.topic, []string{"User:" + prefixA + "alice", "User:" + prefixB, prefixA + shared.group, prefixB + owners.group, `"share"`}},
		{b, superUser, owners.topic, []string{"last_write", "last_read", "last_commit", owners.group, "!alice", "!shared", "!" + prefixA, "!" + prefixB}},
		{a, superUser, shared.topic, []string{"User:alice", shared.group, "!private", "!" + prefixA, "!" + prefixB}},
		{a, "alice", shared.topic, []string{"last_read", "clients_hidden", "!User:", "!" + shared.group}},
		{a, "alice", own.topic, []string{"!" + own.topic}},
	} {
		view.in.wantUsage(view.user, view.topic, view.want)
	}
	if configs := a.must(superUser, latest(kmsg.DescribeConfigs).with(values{"ConfigNames": nil}).request(shared)); !bytes.Contains(configs.AppendTo(nil), []byte("min.insync.replicas")) {
		t.Error("the reader does not see min.insync.replicas, without which kafka-topics.sh --under-min-isr-partitions fails")
	}

	hasOffset := func() bool {
		byName := latest(kmsg.OffsetFetch)
		byName.version = 7
		return numbers(reflect.ValueOf(a.must(superUser, byName.request(shared))), "Offset")[0] >= 0
	}
	c.Stop()
	c.Start()
	for _, in := range []*secured{a, b, c} {
		clear(in.conns)
	}
	c.awaitCoordinators()
	if !hasOffset() {
		t.Error("the reader's offset is gone after a restart")
	}
	c.mustChangeTenant("globex/alter?suspended=true")
	a.must(superUser, latest(kmsg.ListOffsets).request(shared))
	c.mustChangeTenant("globex/alter?suspended=false")

	c.mustChangeTenant("acme/unshare?as=" + shared.topic)
	a.must(superUser, latest(kmsg.Fetch).request(shared), "UNKNOWN_TOPIC_ID")
	wait.For(t, "the reader's offset to go", func() bool { return !hasOffset() })

	c.share(owners, "shared")
	b.must(superUser, latest(kmsg.DeleteTopics).request(owners))
	b.names("private")
	a.must(superUser, latest(kmsg.ListOffsets).request(shared), "UNKNOWN_TOPIC_OR_PARTITION")
	a.names("shared")
}

func TestTheOperatorNamesASharedTopicAsItsOwnerDoes(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, prefixA := c.tenant("acme")
	b, prefixB := c.tenant("globex")
	owners := b.furnish("private")
	shared := c.share(owners, "shared")
	operators := names{topic: prefixB + owners.topic, group: prefixA + shared.group}
	commit := latest(kmsg.OffsetCommit)
	fetch := latest(kmsg.OffsetFetch)
	commit.version = 7
	fetch.version = 7
	hasOffset := func(in *secured, n names) bool {
		return numbers(reflect.ValueOf(in.must(superUser, fetch.request(n))), "Offset")[0] >= 0
	}
	c.must(superUser, commit.request(operators))
	if !hasOffset(a, shared) || !hasOffset(c, operators) {
		t.Error("the reader or the operator lacks the offset that the operator has committed")
	}
	c.must(superUser, latest(kmsg.OffsetDelete).request(operators))
	if hasOffset(a, shared) {
		t.Error("the reader has the offset that the operator has deleted")
	}
}
