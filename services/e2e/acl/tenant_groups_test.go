package acl

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// The names that gateways do not translate: those in regular expressions, in the classic protocol's bytes and in dead letters.

func TestTenantPatternsMatchItsOwnNames(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, _ := c.tenant("acme")
	c.names("same")
	n := a.furnish("same")
	list := a.must(superUser, &kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: new("^same.*")})
	if got := list.(*kmsg.ListTransactionsResponse).TransactionStates; len(got) != 1 || got[0].TransactionalID != n.transaction {
		t.Errorf("got transactions %v, want %s", got, n.transaction)
	}
	fields := values{"SubscribedTopicNames": nil, "SubscribedTopicRegex": "^same.*", "Group": "regex"}
	wait.For(a.t, "the tenant's topic to be assigned", func() bool {
		resp := a.must(superUser, latest(kmsg.ConsumerGroupHeartbeat).with(fields).request(n))
		fields["MemberEpoch"] = numbers(reflect.ValueOf(resp), "MemberEpoch")[0]
		return bytes.Contains(resp.AppendTo(nil), n.topicID[:])
	})
}

func TestTenantClassicGroupIsUnderstoodAndConverted(t *testing.T) {
	slots.Parallel(t)
	a, _ := start(t, nil).tenant("acme")
	a.convertClassicGroup(a.names("same")[0])
}

func TestNamesThatLookLikeATenantsWorkWithoutTenants(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.convertClassicGroup(c.names("_t1abcde-x")[0])
}

func (c *secured) convertClassicGroup(n names) {
	commit := latest(kmsg.OffsetCommit).request(n)
	for _, resp := range c.pipeline(api.Broker, superUser, commit, commit, commit) {
		if got := errorsIn(resp); got != nil {
			c.t.Errorf("pipelined commit: got errors %v, want none", got)
		}
	}
	assignment := (&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: n.topic, Partitions: []int32{0}}}}).AppendTo(nil)
	fields := values{
		"ProtocolType": "consumer", "Name": "range", "Protocol": "range", "InstanceID": "static", "MemberAssignment": assignment,
		"Metadata": (&kmsg.ConsumerMemberMetadata{Topics: []string{n.topic}}).AppendTo(nil),
	}
	rejoin := func(when string) {
		joined := c.must(superUser, latest(kmsg.JoinGroup).with(fields).request(n)).(*kmsg.JoinGroupResponse)
		fields["MemberID"] = joined.MemberID
		fields["Generation"] = joined.Generation
		if got := c.must(superUser, latest(kmsg.SyncGroup).with(fields).request(n)).(*kmsg.SyncGroupResponse).MemberAssignment; !bytes.Equal(got, assignment) {
			c.t.Errorf("%s: got the assignment %q, want %q", when, got, assignment)
		}
		c.must(superUser, latest(kmsg.OffsetDelete).request(n), "GROUP_SUBSCRIBED_TO_TOPIC")
	}
	rejoin("in a classic group")
	c.must(superUser, latest(kmsg.ConsumerGroupHeartbeat).with(values{"SubscribedTopicNames": "other"}).request(n))
	rejoin("in a consumer group")
}

func TestTenantDeadLettersStayInside(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	a, prefix := c.tenant("acme")
	n := a.names("same")[0]
	dlq := a.names("dlq")[0]
	group := latest(kmsg.ShareFetch).groupFor(n).group
	for _, fields := range []values{
		{"Name": "errors.deadletterqueue.group.enable", "Value": "true"},
		{"ResourceType": 32, "ResourceName": group, "Name": "errors.deadletterqueue.topic.name", "Value": dlq.topic},
		{"ResourceType": 32, "ResourceName": group, "Name": "share.auto.offset.reset", "Value": "earliest"},
	} {
		a.must(superUser, latest(kmsg.IncrementalAlterConfigs).with(fields).request(dlq))
	}
	a.populate(n)
	wait.For(a.t, "an acquired record", func() bool {
		fetch := latest(kmsg.ShareFetch).with(values{"MaxWaitMillis": 1000, "MinBytes": 1})
		return numbers(reflect.ValueOf(a.try(fetch, superUser, n)), "DeliveryCount") != nil
	})
	a.must(superUser, latest(kmsg.ShareAcknowledge).with(values{"GroupID": group, "AcknowledgeTypes": 3}).request(n))
	wait.For(a.t, "a dead letter", func() bool {
		body := a.must(superUser, latest(kmsg.Fetch).request(dlq)).AppendTo(nil)
		c.lacks("the dead letter", body, prefix)
		return bytes.Contains(body, []byte(group)) && bytes.Contains(body, []byte(n.topic))
	})
}
