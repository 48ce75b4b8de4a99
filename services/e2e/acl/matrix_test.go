package acl

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	topicDenied = "TOPIC_AUTHORIZATION_FAILED"
	groupDenied = "GROUP_AUTHORIZATION_FAILED"
)

// users collects a user for each set of rights.
type users map[string][]entry

func (u users) with(rights ...right) string {
	name := fmt.Sprint("with", rights)
	u[name] = entries(acl.Allow, "", rights...)
	return name
}

// without returns a user with every right but one that a call needs, and its alternatives.
func (u users) without(x call, r right) string {
	denied := []right{r}
	if x.Needs.OrCluster != 0 {
		denied = append(denied, right{x.Needs.OrCluster, acl.Cluster})
	}
	if r.op == acl.IdempotentWrite {
		denied = append(denied, right{acl.Write, acl.Topic})
	}
	name := fmt.Sprint("without", denied)
	u[name] = entries(acl.Deny, "", denied...)
	for on := acl.Topic; on <= acl.User; on++ {
		u[name] = append(u[name], entries(acl.Allow, "", right{acl.All, on})...)
	}
	return name
}

// denial returns Kafka's errors for a missing right.
func (x call) denial(r right) []string {
	switch {
	case x.is(kmsg.ListGroups, kmsg.ListTransactions):
		return nil // these leave names out
	case x.is(kmsg.DescribeLogDirs) && x.version < 3:
		return nil // no field for the error
	case x.is(kmsg.Fetch):
		return []string{topicDenied}
	case r.on == acl.User:
		return []string{"DELEGATION_TOKEN_AUTHORIZATION_FAILED"}
	}
	return []string{r.on.String() + "_AUTHORIZATION_FAILED"}
}

// groupFor returns the names with a group of the type that a call works on; populate creates those groups.
func (x call) groupFor(n names) names {
	switch {
	case x.is(kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe):
		n.group += "-consumer"
	case x.is(kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge):
		n.group += "-share"
	case x.is(kmsg.AlterShareGroupOffsets, kmsg.DescribeShareGroupOffsets, kmsg.DeleteShareGroupOffsets):
		n.group += "-idle-share"
	case x.is(kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupDescribe):
		n.group += "-streams"
	}
	return n
}

// populate puts a topic to every use: records, offsets, an open transaction, and a member in a group of each type.
func (c *secured) populate(n names) {
	do := func(key kmsg.Key, fields values) kmsg.Response {
		x := latest(key)
		x.fields = func(names) values { return fields }
		return c.must(superUser, x.request(x.groupFor(n)))
	}
	do(kmsg.Produce, nil)
	do(kmsg.OffsetCommit, nil)
	producer := do(kmsg.InitProducerID, nil).(*kmsg.InitProducerIDResponse)
	do(kmsg.AddPartitionsToTxn, values{"ProducerID": producer.ProducerID, "ProducerEpoch": producer.ProducerEpoch})
	do(kmsg.AlterShareGroupOffsets, nil)
	do(kmsg.StreamsGroupHeartbeat, nil)
	for _, key := range []kmsg.Key{kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat} {
		epoch := int64(0)
		wait.For(c.t, "an assignment", func() bool {
			resp := do(key, values{"MemberEpoch": epoch})
			epoch = numbers(reflect.ValueOf(resp), "MemberEpoch")[0]
			return bytes.Contains(resp.AppendTo(nil), n.topicID[:])
		})
	}
}

// try sends a call, in a share session if it needs one.
func (c *secured) try(x call, user string, n names) kmsg.Response {
	c.t.Helper()
	n = x.groupFor(n)
	if x.is(kmsg.ShareAcknowledge) {
		c.ask(x.on, user, latest(kmsg.ShareFetch).request(n))
	}
	return c.ask(x.on, user, x.request(n))
}

// logEnds shows every change to the cluster, since each is a record in the metadata log or in a topic.
func (c *secured) logEnds() map[string]int64 {
	// The controller is asked, because the gateway's image may still lack a record, such as the block of ids for the last producer.
	quorum := c.must(superUser, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}})
	ends := map[string]int64{"metadata": quorum.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].HighWatermark}
	for _, t := range c.must(superUser, &kmsg.MetadataRequest{Version: 1}).(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			list := latest(kmsg.ListOffsets)
			list.fields = func(names) values { return values{"Partition": p.Partition, "Timestamp": -1} }
			ends[*t.Topic] += numbers(reflect.ValueOf(c.must(superUser, list.request(names{topic: *t.Topic}))), "Offset")[0]
		}
	}
	return ends
}

func TestEveryAPIIsDeniedWithoutEachOfItsRightsInCI(t *testing.T) {
	slots.Parallel(t)
	u := users{"nobody": nil}
	for _, x := range calls() {
		for _, r := range x.needs {
			u.without(x, r)
		}
	}
	c := start(t, u)
	n := c.names("a")[0]
	c.populate(n)
	before := c.logEnds()
	for _, x := range c.served() {
		for i, r := range x.needs {
			askers := []string{u.without(x, r)}
			if i == 0 {
				askers = append(askers, "nobody")
			}
			for _, user := range askers {
				if got, want := errorsIn(c.try(x, user, n)), x.denial(r); !slices.Equal(got, want) {
					t.Errorf("%s as %s: got errors %v, want %v", x, user, got, want)
				}
			}
		}
		if after := c.logEnds(); !reflect.DeepEqual(after, before) {
			t.Errorf("%s was denied, but the logs end at %v, want %v", x, after, before)
			before = after
		}
	}
}

func TestEveryAPIWorksWithExactlyItsRightsInCI(t *testing.T) {
	slots.Parallel(t)
	u := users{}
	askers := func(x call) []string {
		list := []string{superUser, u.with(x.needs...)}
		if x.Needs.OrCluster != 0 {
			list = append(list, u.with(right{x.Needs.OrCluster, acl.Cluster}))
		}
		return list
	}
	for _, x := range calls() {
		askers(x)
	}
	c := start(t, u)
	shared := c.names("shared")[0]
	for i, x := range c.served() {
		if x.is(kmsg.SASLHandshake, kmsg.SASLAuthenticate) {
			continue // every connection has used them
		}
		var want []string
		for j, user := range askers(x) {
			n := shared
			own := fmt.Sprintf("n%d-%d", i, j)
			n.group = own
			n.transaction = own
			if x.is(kmsg.CreateTopics) {
				n.topic = own
			} else if x.is(kmsg.DeleteTopics, kmsg.CreatePartitions) {
				n = c.names(own)[0]
			} else if x.is(kmsg.UnregisterController) {
				c.ask(api.Controller, superUser, latest(kmsg.ControllerRegistration).request(n))
			}
			got := errorsIn(c.try(x, user, n))
			if user == superUser {
				want = slices.DeleteFunc(slices.Clone(got), isDenial)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s as %s: got errors %v, want %v as for a super user", x, user, got, want)
			}
		}
	}
}

// join adds to a request the items of another one that differs in one name, and reports whether that name is in a list.
func join(req, other reflect.Value) (joined bool) {
	for _, field := range []string{"Topics", "TopicNames", "Resources", "Groups", "GroupIDs", "CoordinatorKeys", "TransactionalIDs"} {
		list := req.FieldByName(field)
		more := other.FieldByName(field)
		if !list.IsValid() || reflect.DeepEqual(list.Interface(), more.Interface()) {
			continue
		}
		joined = true
		if field != "Groups" || list.Index(0).Kind() != reflect.Struct || !join(list.Index(0), more.Index(0)) {
			list.Set(reflect.AppendSlice(more, list))
		}
	}
	return joined
}

func TestDeniedItemsDoNotAffectTheOthers(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"alice": entries(acl.Allow, "own", right{acl.All, acl.Topic}, right{acl.All, acl.Group}, right{acl.All, acl.TransactionalID})})
	all := c.names("own", "foreign")
	c.populate(all[0])
	for i, x := range c.served() {
		if len(x.needs) == 0 || x.needs[0].on == acl.Cluster || x.is(kmsg.ShareAcknowledge) {
			continue
		}
		own := x.groupFor(all[0])
		if x.is(kmsg.DeleteTopics, kmsg.DeleteGroups) {
			own = c.names(fmt.Sprint("own", i))[0]
		}
		foreignTopic := own
		foreignTopic.topic = all[1].topic
		foreignTopic.topicID = all[1].topicID
		req := x.request(own)
		if !slices.ContainsFunc([]names{foreignTopic, all[1]}, func(n names) bool {
			return join(reflect.ValueOf(req).Elem(), reflect.ValueOf(x.request(n)).Elem())
		}) {
			continue
		}
		resp := c.ask(x.on, "alice", req)
		body := resp.AppendTo(nil)
		count := func(prefix string, n names) int {
			return max(bytes.Count(body, []byte(prefix)), bytes.Count(body, n.topicID[:]))
		}
		denials := 0
		for _, code := range numbers(reflect.ValueOf(resp), "ErrorCode") {
			if isDenial(errcode.Code(code).Name()) {
				denials++
			}
		}
		if x.is(kmsg.FindCoordinator) && x.version < 4 {
			continue // one key only
		}
		if denials != 1 || count("foreign", all[1]) != 1 || count("own", own) == 0 {
			t.Errorf("%s: got %+v, want one denial for the foreign item, and a result for the other", x, resp)
		}
	}
	if end, exists := c.logEnds()["foreign.topic"]; !exists || end != 0 {
		t.Errorf("the foreign topic: exists is %v and it ends at %d, want true and 0", exists, end)
	}
}

func TestNoResponseShowsAHiddenNameInCI(t *testing.T) {
	slots.Parallel(t)
	c := start(t, users{"nobody": nil, "no-topics": entries(acl.Allow, "", right{acl.Describe, acl.Group}, right{acl.Describe, acl.TransactionalID})})
	n := c.names("secret")[0]
	c.populate(n)
	token := c.must(superUser, latest(kmsg.CreateDelegationToken).request(n)).(*kmsg.CreateDelegationTokenResponse).TokenID
	secrets := map[string][]string{"nobody": {n.topic, n.group, n.transaction, token, string(n.topicID[:])}, "no-topics": {n.topic, string(n.topicID[:])}}
	leaks := func(x call, user string, secrets []string) (found []string) {
		everything := x
		everything.fields = func(names) values { return values{"Topics": nil, "Users": nil, "ResponsePartitionLimit": 6} }
		for _, req := range []kmsg.Request{x.request(x.groupFor(n)), everything.request(x.groupFor(n))} {
			sent := req.AppendTo(nil)
			got := c.ask(x.on, user, req).AppendTo(nil)
			for _, s := range secrets {
				if bytes.Contains(got, []byte(s)) && !bytes.Contains(sent, []byte(s)) {
					found = append(found, s)
				}
			}
		}
		return found
	}
	for _, x := range c.served() {
		if x.is(kmsg.SASLHandshake, kmsg.SASLAuthenticate) {
			continue
		}
		for user, hidden := range secrets {
			if got := leaks(x, user, hidden); got != nil {
				t.Errorf("%s as %s shows %q, want only what the request named", x, user, got)
			}
		}
		// The same search finds the names where they may be seen.
		shows := x.is(kmsg.Metadata, kmsg.DescribeTopicPartitions, kmsg.ListGroups, kmsg.ListTransactions, kmsg.DescribeTransactions, kmsg.DescribeLogDirs,
			kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe, kmsg.DescribeShareGroupOffsets, kmsg.DescribeDelegationToken) ||
			x.is(kmsg.OffsetFetch) && x.version >= 2
		if shows && x.on == api.Broker && leaks(x, superUser, secrets["nobody"]) == nil {
			t.Errorf("%s shows a super user no names, want some", x)
		}
	}
}
